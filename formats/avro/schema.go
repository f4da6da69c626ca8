package avro

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/avro"
)

// kind is an Avro type name.
type kind string

const (
	null    kind = "null"
	boolean kind = "boolean"
	integer kind = "int"
	long    kind = "long"
	float   kind = "float"
	double  kind = "double"
	octets  kind = "bytes"
	str     kind = "string"
	record  kind = "record"
	enum    kind = "enum"
	list    kind = "array"
	mapping kind = "map"
	fixed   kind = "fixed"
	union   kind = "union"
)

// schema is a type with all name references resolved. Recursive types form cycles.
type schema struct {
	kind     kind
	name     string    // record, enum, fixed: the full name
	aliases  []string  // record: its former full names
	logical  string    // one of logicalTypes, or ""
	semantic string    // Kafka Connect's name for the type, if any
	timeUnit int64     // time of day: microseconds per unit; otherwise 0
	digits   int32     // decimal: the precision
	scale    int32     // decimal
	fields   []field   // record
	symbols  []string  // enum
	items    *schema   // array, map
	branches []*schema // union
	size     int       // fixed: the length in bytes
	jsonText bool      // string: it is annotated as a JSON document
	entries  bool      // array: it is annotated as a map
	empty    bool      // values take no bytes
}

type field struct {
	name string
	t    *schema
	def  avro.SchemaField // the definition, for its aliases and default
}

// laxNames accepts names such as "order-id", as some registries and producers do.
var laxNames = avro.WithLaxNames(nil)

// parse parses a schema. The schemas that it references must be listed in dependency order.
func parse(definition string, references ...string) (*schema, error) {
	var cache avro.SchemaCache
	for _, ref := range references {
		if _, err := parseLeniently(&cache, ref); err != nil {
			return nil, fmt.Errorf("parse a referenced Avro schema: %w", err)
		}
	}
	s, err := parseLeniently(&cache, definition)
	if err != nil {
		return nil, fmt.Errorf("parse the Avro schema: %w", err)
	}
	return namedTypes{}.link(s.Root(), "")
}

// namedTypes holds records, enums and fixed types by full name.
type namedTypes map[string]*schema

// link replaces name references by pointers, so that decoding needs no lookups.
func (named namedTypes) link(n *avro.SchemaNode, namespace string) (s *schema, err error) {
	s = &schema{kind: kind(n.Type), symbols: n.Symbols, size: n.Size}
	// The parser also honors a logical type on the enclosing field, which the specification ignores.
	if n.Props["logicalType"] != nil && n.OkLogicalType() && slices.Contains(logicalTypes, n.LogicalType) {
		s.logical, s.digits, s.scale = n.LogicalType, int32(n.Precision), int32(n.Scale)
	}
	// A time of day leaves logical empty, so that it remains an integer for columns of other types.
	if n.Props["logicalType"] != nil && n.OkLogicalType() {
		s.timeUnit = map[string]int64{"time-millis": 1000, "time-micros": 1}[n.LogicalType]
	}
	s.jsonText = s.kind == str && n.Props["sqlType"] == "JSON" // BigQuery's annotation
	s.entries = n.Props["logicalType"] == "map"
	s.semantic, _ = n.Props["connect.name"].(string)
	s.empty = s.kind == null
	switch {
	case slices.Contains([]kind{null, boolean, integer, long, float, double, octets, str}, s.kind):
	case s.kind == list && n.Items != nil:
		s.items, err = named.link(n.Items, namespace)
	case s.kind == mapping && n.Values != nil:
		s.items, err = named.link(n.Values, namespace)
	case s.kind == union && len(n.Branches) > 0:
		s.branches = make([]*schema, len(n.Branches))
		for i := 0; i < len(n.Branches) && err == nil; i++ {
			s.branches[i], err = named.link(&n.Branches[i], namespace)
		}
	case n.Name != "" && slices.Contains([]kind{record, "error", enum, fixed}, s.kind):
		err = named.define(s, n)
	default:
		if s = cmp.Or(named[fullName(n.Type, namespace)], named[n.Type]); s == nil {
			err = fmt.Errorf("the Avro type %q is empty, or is used before its definition", n.Type)
		}
	}
	return s, err
}

// define registers a named type before it links the fields, which may reference that type.
func (named namedTypes) define(s *schema, n *avro.SchemaNode) error {
	s.name = fullName(n.Name, n.Namespace)
	named[s.name] = s
	if s.kind == "error" {
		s.kind = record
	}
	namespace := s.name[:max(0, strings.LastIndexByte(s.name, '.'))]
	for _, alias := range n.Aliases {
		s.aliases = append(s.aliases, fullName(alias, namespace))
	}
	for _, f := range n.Fields {
		t, err := named.link(&f.Type, namespace)
		if err != nil {
			return fmt.Errorf("field %q: %w", f.Name, err)
		}
		if v, ok := f.Props[deferredDefault]; ok {
			f.Default, f.HasDefault = v, true
		}
		s.fields = append(s.fields, field{name: f.Name, t: t, def: f})
	}
	takesBytes := func(f field) bool { return !f.t.empty }
	s.empty = (s.kind == fixed && s.size == 0) || (s.kind == record && !slices.ContainsFunc(s.fields, takesBytes))
	return nil
}

func fullName(name, namespace string) string {
	if strings.Contains(name, ".") || namespace == "" {
		return name
	}
	return namespace + "." + name
}

// logicalTypes lists the supported logical types. Any other is read as its underlying type, as the
// specification requires.
var logicalTypes = []string{
	"decimal", "uuid", "date",
	"timestamp-millis", "timestamp-micros", "timestamp-nanos",
	"local-timestamp-millis", "local-timestamp-micros", "local-timestamp-nanos",
}

// field looks up a field by name, then by each alias. It returns nil if there is no match.
func (s *schema) field(name string, aliases ...string) *field {
	for _, n := range append([]string{name}, aliases...) {
		for i := range s.fields {
			if s.fields[i].name == n {
				return &s.fields[i]
			}
		}
	}
	return nil
}

// asRecord wraps any other type in a single-field record, which has the same encoding.
func (s *schema) asRecord(name string) *schema {
	if s.kind == record {
		return s
	}
	return &schema{kind: record, fields: []field{{name: name, t: s}}}
}

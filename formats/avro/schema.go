package avro

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// kind is a type of the Avro specification.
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

var primitives = []kind{null, boolean, integer, long, float, double, octets, str}

// schema is a parsed schema. Types may refer to themselves.
type schema struct {
	kind     kind
	name     string    // full name of a record, enum or fixed
	logical  string    // logical type, or ""
	digits   int32     // of a decimal
	scale    int32     // of a decimal
	fields   []field   // of a record
	symbols  []string  // of an enum
	items    *schema   // of an array or a map
	branches []*schema // of a union
	size     int       // of a fixed
}

type field struct {
	name    string
	aliases []string
	t       *schema
	initial json.RawMessage // the default; nil if there is none
}

// definition is the JSON of a type that is not just a name.
type definition struct {
	Type      json.RawMessage
	Name      string
	Namespace *string
	Fields    []struct {
		Name    string
		Aliases []string
		Type    json.RawMessage
		Default json.RawMessage
	}
	Symbols     []string
	Items       json.RawMessage
	Values      json.RawMessage
	Size        int
	LogicalType string
	Precision   int32
	Scale       int32
}

// parser knows the named types that have been defined.
type parser struct{ named map[string]*schema }

// parse parses a schema. Others are the schemas that it refers to, each after those that it needs.
func parse(text string, others ...string) (*schema, error) {
	p := parser{map[string]*schema{}}
	for _, o := range others {
		if _, err := p.parse([]byte(o), ""); err != nil {
			return nil, fmt.Errorf("parse a referenced Avro schema: %w", err)
		}
	}
	s, err := p.parse([]byte(text), "")
	if err != nil {
		return nil, fmt.Errorf("parse the Avro schema: %w", err)
	}
	return s, nil
}

func (p *parser) parse(text json.RawMessage, namespace string) (*schema, error) {
	if len(text) == 0 {
		return nil, errors.New("a type is missing")
	}
	switch text[0] {
	case '"':
		var name string
		if err := json.Unmarshal(text, &name); err != nil {
			return nil, err
		}
		return p.reference(name, namespace)
	case '[':
		return p.union(text, namespace)
	}
	var d definition
	if err := json.Unmarshal(text, &d); err != nil {
		return nil, err
	}
	var name string
	if json.Unmarshal(d.Type, &name) != nil { // {"type": {"type": "long", ...}}
		return p.parse(d.Type, namespace)
	}
	switch k := kind(name); k {
	case record, enum, fixed, "error":
		return p.define(k, d, namespace)
	case list, mapping:
		items, err := p.parse(append(d.Items, d.Values...), namespace)
		return &schema{kind: k, items: items}, err
	}
	s, err := p.reference(name, namespace)
	if err != nil || !slices.Contains(primitives, s.kind) {
		return s, err
	}
	logical := *s
	logical.setLogical(d)
	return &logical, nil
}

func (p *parser) reference(name, namespace string) (*schema, error) {
	if slices.Contains(primitives, kind(name)) {
		return &schema{kind: kind(name)}, nil
	}
	if s := p.named[fullName(name, namespace)]; s != nil {
		return s, nil
	}
	if s := p.named[name]; s != nil {
		return s, nil
	}
	return nil, fmt.Errorf("type %q is not defined", name)
}

func fullName(name, namespace string) string {
	if strings.Contains(name, ".") || namespace == "" {
		return name
	}
	return namespace + "." + name
}

func (p *parser) union(text json.RawMessage, namespace string) (*schema, error) {
	var branches []json.RawMessage
	if err := json.Unmarshal(text, &branches); err != nil {
		return nil, err
	}
	s := &schema{kind: union}
	for _, b := range branches {
		t, err := p.parse(b, namespace)
		if err != nil {
			return nil, err
		}
		if t.kind == union {
			return nil, errors.New("a union contains another union")
		}
		s.branches = append(s.branches, t)
	}
	return s, nil
}

// define adds a named type. It is known before its fields are parsed, because they may refer to it.
func (p *parser) define(k kind, d definition, namespace string) (*schema, error) {
	if d.Namespace != nil {
		namespace = *d.Namespace
	}
	name := fullName(d.Name, namespace)
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		namespace = name[:i]
	}
	if d.Name == "" || p.named[name] != nil {
		return nil, fmt.Errorf("%s %q has no name, or is defined twice", k, name)
	}
	if k == "error" {
		k = record
	}
	s := &schema{kind: k, name: name, symbols: d.Symbols, size: d.Size}
	p.named[name] = s
	if k == fixed {
		s.setLogical(d)
		if s.size < 0 {
			return nil, fmt.Errorf("fixed %q has size %d", name, s.size)
		}
	}
	for _, f := range d.Fields {
		t, err := p.parse(f.Type, namespace)
		if err != nil {
			return nil, fmt.Errorf("field %q: %w", f.Name, err)
		}
		s.fields = append(s.fields, field{f.Name, f.Aliases, t, f.Default})
	}
	return s, nil
}

// logicalTypes lists the logical types that are understood, with the types that they annotate. As
// the specification says, others are ignored.
var logicalTypes = map[string][]kind{
	"decimal":                {octets, fixed},
	"uuid":                   {str, fixed},
	"date":                   {integer},
	"timestamp-millis":       {long},
	"timestamp-micros":       {long},
	"timestamp-nanos":        {long},
	"local-timestamp-millis": {long},
	"local-timestamp-micros": {long},
	"local-timestamp-nanos":  {long},
}

func (s *schema) setLogical(d definition) {
	if !slices.Contains(logicalTypes[d.LogicalType], s.kind) ||
		d.LogicalType == "decimal" && (d.Precision < 1 || d.Scale < 0 || d.Scale > d.Precision) ||
		d.LogicalType == "uuid" && s.kind == fixed && s.size != 16 {
		return
	}
	s.logical, s.digits, s.scale = d.LogicalType, d.Precision, d.Scale
}

// field returns a field by its name or, if there is none, by one of the aliases.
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

// asRecord returns a record for messages of any type. A value that is not a record becomes its only
// field, which does not change the encoding.
func (s *schema) asRecord(name string) *schema {
	if s.kind == record {
		return s
	}
	return &schema{kind: record, fields: []field{{name: name, t: s}}}
}

package types

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
)

// Name returns the name of t in messages, which is SQL's, such as "text" for Arrow's utf8. Named
// accepts it. Unlike SQLName, it distinguishes the types that PostgreSQL lacks, such as uint32, and
// includes collations and labels. Fingerprints and stored formats must use ArrowName instead.
func Name(t arrow.DataType) string {
	if dictionary, ok := t.(*arrow.DictionaryType); ok {
		t = dictionary.ValueType
	}
	return spell(t, inSQL)
}

// NameOfStored translates a result of ArrowName for a message. It returns an unknown name unchanged.
func NameOfStored(stored string) string {
	if t := Named(stored); t != nil {
		return Name(t)
	}
	return stored
}

// spell names t, passing the table's name of each scalar type in it through rename.
func spell(t arrow.DataType, rename func(string) string) string {
	switch t := t.(type) {
	case *arrow.StructType:
		fields := make([]string, t.NumFields())
		for i, f := range t.Fields() {
			if !plainName.MatchString(f.Name) {
				f.Name = quote(f.Name)
			}
			fields[i] = f.Name + " " + spell(f.Type, rename)
		}
		return "struct(" + strings.Join(fields, ", ") + ")"
	case *arrow.MapType:
		return "map(" + spell(t.KeyType(), rename) + ", " + spell(t.ItemType(), rename) + ")"
	case *arrow.ListType:
		return spell(t.Elem(), rename) + "[]"
	case *Extension:
		return rename(t.String())
	}
	if d := Describe(t); d.Name != "" && d.instantiate == nil && t.ID() != arrow.DICTIONARY {
		return rename(d.Name)
	}
	return rename(t.String())
}

// sqlSpellings maps names in the table to the aliases that SQL prefers.
var sqlSpellings = map[string]string{
	"bool": "boolean", "int16": "smallint", "int32": "integer", "int64": "bigint", "float32": "real",
	"float64": "double precision", "decimal": "numeric", "string": "text", "binary": "bytea",
}

// inSQL translates a name in the table, which may be followed by parameters or a collation.
func inSQL(name string) string {
	end := strings.IndexAny(name, "( ")
	if end < 0 {
		end = len(name)
	}
	return cmp.Or(sqlSpellings[name[:end]], name[:end]) + name[end:]
}

var (
	plainName   = regexp.MustCompile(`^\w+$`)
	fieldName   = regexp.MustCompile(`^\s*(?:"((?:[^"]|"")*)"|([^\s:"]+))\s*:?`)
	constructor = regexp.MustCompile(`(?is)^(struct|row|map|list|array)\s*[(<](.*)[)>]$`)
)

// Names joins the names of types for a message, as in "bigint and text".
func Names(list []arrow.DataType) string {
	names := make([]string, len(list))
	for i, t := range list {
		names[i] = Name(t)
	}
	return strings.Join(names, " and ")
}

// AllNames lists the names of all column types, for messages.
func AllNames() string {
	names := make([]string, len(table))
	for i, d := range table {
		names[i] = inSQL(d.Name)
	}
	return strings.Join(names, ", ")
}

// Named returns the type with the given name, alias or Arrow name, ignoring case except in field
// names. Besides the spellings of Name, it accepts Hive's: struct<a: int>, array<int> and
// map<string, int>. It returns nil if there is no such type.
func Named(name string) arrow.DataType { return named(name, 0) }

func named(name string, depth int) arrow.DataType {
	name = strings.TrimSpace(name)
	if element, ok := strings.CutSuffix(name, "[]"); ok {
		name = "list(" + element + ")"
	}
	m := constructor.FindStringSubmatch(name)
	if m == nil || depth == MaxDepth {
		if t := scalarNamed(name); t != nil {
			return t
		}
		return extensionNamed(name)
	}
	kind := strings.ToLower(m[1])
	isStruct := kind == "struct" || kind == "row"
	var fields []arrow.Field
	for _, argument := range splitArguments(m[2]) {
		var f arrow.Field
		if n := fieldName.FindStringSubmatch(argument); isStruct && n != nil {
			f.Name, argument = strings.ReplaceAll(n[1], `""`, `"`)+n[2], argument[len(n[0]):]
		}
		f.Type = named(argument, depth+1)
		sameName := func(g arrow.Field) bool { return g.Name == f.Name }
		if f.Type == nil || (isStruct && slices.ContainsFunc(fields, sameName)) {
			return nil
		}
		fields = append(fields, f)
	}
	switch {
	case isStruct:
		return StructOf(fields...)
	case kind == "map" && len(fields) == 2:
		return MapOf(fields[0].Type, fields[1].Type)
	case kind != "map" && len(fields) == 1:
		return ListOf(fields[0].Type)
	}
	return nil
}

func scalarNamed(name string) arrow.DataType {
	name = strings.ToLower(name)
	for _, d := range table {
		if IsNested(d.Type) || IsExtension(d.Type) {
			continue
		}
		if d.instantiate != nil {
			if t := d.instantiate(name); t != nil {
				return t
			}
		} else if name == d.Name || name == ArrowName(d.Type) || slices.Contains(d.Aliases, name) {
			return d.Type
		}
	}
	return nil
}

// ArrowName returns the name under which manifests and plans store t. It is Arrow's name, except
// where that would be ambiguous: Arrow does not quote the fields of nested types, its int8 is not SQL's,
// and its timestamps have units.
func ArrowName(t arrow.DataType) string {
	if IsNested(t) || IsJSON(t) || t.ID() == arrow.INT8 || t.ID() == arrow.TIMESTAMP {
		return spell(t, func(name string) string { return name })
	}
	return t.String()
}

// FromArrowName is the inverse of ArrowName. An unknown name is an error of kind Invalid.
func FromArrowName(name string) (arrow.DataType, error) {
	if name == arrow.Null.String() {
		return arrow.Null, nil
	}
	if t := Named(name); t != nil && ArrowName(t) == name {
		return t, nil
	}
	// Arrow files may have decimals that users cannot declare, with a scale above the precision.
	d := &arrow.Decimal128Type{}
	if _, err := fmt.Sscanf(name, "decimal(%d, %d)", &d.Precision, &d.Scale); err == nil && d.String() == name {
		return d, nil
	}
	return nil, base.WithKind(base.Invalid, fmt.Errorf("this version of sabot does not know the type %q", name))
}

// Deserialize implements arrow.ExtensionType.
func (*Extension) Deserialize(storage arrow.DataType, name string) (arrow.ExtensionType, error) {
	if e, ok := Named(name).(*Extension); ok && arrow.TypeEqual(storage, e.Storage) {
		return e, nil
	}
	return nil, fmt.Errorf("this version of sabot does not know the type %.100q, stored as %s", name, storage)
}

var extensionName = regexp.MustCompile(`(?is)^([\w ]+?)\s*(?:\((.*)\))?(?:\s+collate\s+(` + quoted + `))?$`)

// extensionNamed parses the result of Extension.String. It returns nil for any other name.
func extensionNamed(name string) arrow.DataType {
	m := extensionName.FindStringSubmatch(name)
	if m == nil {
		return nil
	}
	kind, arguments, collate := strings.ToLower(m[1]), strings.TrimSpace(m[2]), m[3]
	var t arrow.DataType
	if arguments == "" && collate != "" {
		t = scalarNamed(kind)
	}
	if name, ok := strings.CutPrefix(kind, systemPrefix); ok && arguments == "" {
		t = System(name)
	}
	for _, d := range table {
		if example, ok := d.Type.(*Extension); ok && t == nil && d.hasName(kind) {
			t = d.instance(*example, arguments)
		}
	}
	switch {
	case t == nil || collate == "":
		return t
	case IsText(t):
		return WithCollation(t, unquote(collate))
	case IsEnum(t):
		return WithLabelCollation(t, unquote(collate))
	}
	return nil
}

// hasName reports whether an Extension has a name or alias, apart from its arguments.
func (d *Descriptor) hasName(name string) bool {
	own, _, _ := strings.Cut(d.Name, "(")
	return name == own || slices.Contains(d.Aliases, name)
}

// instance returns the type of an entry with the given arguments, or nil if they are invalid.
func (d *Descriptor) instance(e Extension, arguments string) arrow.DataType {
	switch {
	case d.setArguments == nil && arguments == "":
		return d.Type
	case d.setArguments != nil && d.setArguments(&e, arguments):
		return &e
	}
	return nil
}

// Arrow's IPC reader finds extension types only in its global registry.
func init() {
	_ = arrow.RegisterExtensionType(Interval.(*Extension)) // fails only for a duplicate name
}

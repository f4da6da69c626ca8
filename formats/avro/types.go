package avro

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// columnsOf returns a column for each field of a record, or the column "value" for any other type.
func columnsOf(s *schema) *arrow.Schema {
	var fields []arrow.Field
	for _, f := range s.asRecord("value").fields {
		fields = append(fields, arrow.Field{Name: f.name, Type: new(typeMapper).typeOf(f.t, 0), Nullable: true})
	}
	return arrow.NewSchema(fields, nil)
}

// typeMapper derives the type of one column.
type typeMapper struct{ visited int }

// typeOf returns the lossless column type for a schema. Values without a fixed shape become json.
func (m *typeMapper) typeOf(s *schema, depth int) arrow.DataType {
	switch m.visited++; {
	case s.kind == union:
		return m.unionType(s, depth)
	case s.jsonText:
		return types.JSON
	case !s.nested():
		return columnType(s)
	case depth >= types.MaxDepth || m.visited > schemas.MaxTypes:
		return types.JSON
	case s.kind == mapping:
		return types.MapOf(types.String, m.typeOf(s.items, depth+1))
	case s.entries && s.holdsPairs():
		return types.MapOf(m.typeOf(s.items.fields[0].t, depth+1), m.typeOf(s.items.fields[1].t, depth+1))
	case s.kind == list:
		return types.ListOf(m.typeOf(s.items, depth+1))
	case len(s.fields) == 0 || s.contains(s, map[*schema]bool{}):
		return types.JSON
	}
	fields := make([]arrow.Field, len(s.fields))
	for i, f := range s.fields {
		fields[i] = arrow.Field{Name: f.name, Type: m.typeOf(f.t, depth+1)}
	}
	return types.StructOf(fields...)
}

// unionType returns json unless all non-null branches have the same column type and need no names.
func (m *typeMapper) unionType(s *schema, depth int) arrow.DataType {
	branches := s.nonNull()
	if len(branches) == 0 {
		return types.String
	}
	t := m.typeOf(branches[0], depth)
	for _, b := range branches[1:] {
		if s.ambiguous(b, stringStyle) || !arrow.TypeEqual(t, m.typeOf(b, depth)) {
			return types.JSON
		}
	}
	return t
}

func (s *schema) nested() bool { return s.kind == record || s.kind == list || s.kind == mapping }

func (s *schema) isNull() bool { return s.kind == null }

// nonNull returns the other branches of a union.
func (s *schema) nonNull() []*schema {
	return slices.DeleteFunc(slices.Clone(s.branches), (*schema).isNull)
}

// holdsPairs reports whether s is an array of keys and values. Iceberg and Kafka Connect use this
// for maps whose keys are not strings.
func (s *schema) holdsPairs() bool {
	return s.kind == list && len(s.items.fields) == 2 &&
		s.items.fields[0].name == "key" && s.items.fields[1].name == "value"
}

// contains reports whether the target is nested in s at any depth.
func (s *schema) contains(target *schema, seen map[*schema]bool) bool {
	if seen[s] {
		return false
	}
	seen[s] = true
	reaches := func(t *schema) bool { return t == target || t != nil && t.contains(target, seen) }
	return reaches(s.items) || slices.ContainsFunc(s.branches, reaches) ||
		slices.ContainsFunc(s.fields, func(f field) bool { return reaches(f.t) })
}

// find returns the field at a path of field names, looking through arrays, maps and unions. It
// returns nil if there is none.
func (s *schema) find(path []string) *field {
	if s.items != nil {
		return s.items.find(path)
	}
	if branches := s.nonNull(); len(branches) == 1 {
		return branches[0].find(path)
	}
	f := s.field(path[0])
	if f == nil || len(path) == 1 {
		return f
	}
	return f.t.find(path[1:])
}

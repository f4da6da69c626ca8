package avro

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// valueColumn is the default name of the column that receives a whole message.
const valueColumn = "value"

// columnsOf returns a column for each field of a record, or valueColumn for any other type. A union of
// records has the fields of all its branches, and formats.TypeColumn.
func columnsOf(s *schema) *arrow.Schema {
	records := s.records()
	if records == nil {
		records = []*schema{s.asRecord(valueColumn)}
	}
	var fields []arrow.Field
	for _, r := range records {
		for _, f := range r.fields {
			t := new(typeMapper).typeOf(f.t, 0)
			i := slices.IndexFunc(fields, func(other arrow.Field) bool { return other.Name == f.name })
			if i < 0 {
				fields = append(fields, arrow.Field{Name: f.name, Type: t, Nullable: true})
			} else if !arrow.TypeEqual(fields[i].Type, t) {
				fields[i].Type = types.JSON
			}
		}
	}
	if len(records) > 1 && !arrow.NewSchema(fields, nil).HasField(formats.TypeColumn) {
		fields = append(fields, schemas.TypeField)
	}
	return arrow.NewSchema(fields, nil)
}

// columnsFor is columnsOf, except for a run that has read a union into valueColumn.
func columnsFor(s *schema, t formats.Topic) *arrow.Schema {
	if s.kind == union && t.Described != nil && t.Described.HasField(valueColumn) && !columnsOf(s).HasField(valueColumn) {
		s = s.asRecord(valueColumn)
	}
	return columnsOf(s)
}

// records returns a record, or the records of a union that has nothing else but null. It returns nil
// for any other type.
func (s *schema) records() []*schema {
	if s.kind == record {
		return []*schema{s}
	}
	branches := s.nonNull()
	if len(branches) == 0 || slices.ContainsFunc(branches, func(b *schema) bool { return b.kind != record }) {
		return nil
	}
	return branches
}

// innerRecord returns the only record inside arrays, maps and unions with null, or nil.
func (s *schema) innerRecord() *schema {
	switch branches := s.nonNull(); {
	case s.kind == record:
		return s
	case s.items != nil:
		return s.items.innerRecord()
	case len(branches) == 1:
		return branches[0].innerRecord()
	}
	return nil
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
	reaches := func(t *schema) bool { return t == target || (t != nil && t.contains(target, seen)) }
	return reaches(s.items) || slices.ContainsFunc(s.branches, reaches) ||
		slices.ContainsFunc(s.fields, func(f field) bool { return reaches(f.t) })
}

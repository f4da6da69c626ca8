package avro

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats/debezium"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// eventLevels is the number of nested records in a change event: the envelope, and its rows.
const eventLevels = 2

// maxEventParts bounds a plan, which is quadratic in its schema if many fields name the same record.
// It suffices for the old and the new row of the widest tables.
const maxEventParts = 10_000

// eventPart is the plan for reading one value of a change event, and holds that value. Scalars are
// decoded, and the outer records are split. Any other value is transcoded to JSON.
type eventPart struct {
	optional *schema // the union of null and the value's schema, if there is one
	schema   *schema
	scalar   func(*input) types.Value // nil for other values
	fields   []*eventPart             // of a record that is split
	value    debezium.Binary
}

// newEventPlan returns the plan for a whole event.
func newEventPlan(s *schema) *eventPart {
	room := maxEventParts
	return newEventPart(s, eventLevels, &room)
}

// newEventPart returns a plan that splits the given levels of records. It deducts their fields from room,
// and does not split a record for which too little is left.
func newEventPart(s *schema, levels int, room *int) *eventPart {
	p := &eventPart{schema: s}
	if others := s.nonNullBranches(); len(others) == 1 {
		p.optional, p.schema = s, others[0]
	}
	p.value.Type, p.scalar = eventScalar(p.schema)
	p.value.AppendJSON = func(dst, raw []byte) []byte {
		in := input{m: raw}
		return in.appendJSON(dst, p.schema, jsonStyle)
	}
	if p.schema.kind == record && levels > 0 && len(p.schema.fields) <= *room {
		*room -= len(p.schema.fields)
		for _, f := range p.schema.fields {
			p.fields = append(p.fields, newEventPart(f.t, levels-1, room))
			p.value.Names = append(p.value.Names, f.name)
		}
		p.value.Fields = make([]debezium.Value, len(p.fields))
	}
	return p
}

// nonNullBranches returns the branches of a union other than null, and nothing for other schemas.
func (s *schema) nonNullBranches() []*schema {
	return slices.DeleteFunc(slices.Clone(s.branches), func(b *schema) bool { return b.kind == null })
}

// eventScalar returns the type and the reader of the values that need no JSON, or nil.
func eventScalar(s *schema) (arrow.DataType, func(*input) types.Value) {
	switch {
	case s.logical == "decimal" && s.digits <= decimal.MaxDigits:
		return &arrow.Decimal128Type{Precision: decimal.MaxDigits, Scale: s.scale}, func(in *input) types.Value {
			return types.Value{Decimal: in.narrowDecimal(s)}
		}
	case s.logical == "decimal", s.logical == "uuid", s.timeUnit != 0:
		// Their JSON differs from the JSON of the underlying integer or string.
	case s.logical == "date":
		return types.Date, func(in *input) types.Value { return types.Value{Int: in.long()} }
	case s.kind == long && s.logical != "":
		return types.TimestampTZ, func(in *input) types.Value { return types.Value{Int: in.micros(s)} }
	case s.kind == integer, s.kind == long:
		return types.Int64, func(in *input) types.Value { return types.Value{Int: in.long()} }
	case s.kind == float:
		return columnType(s), func(in *input) types.Value { return types.Value{Float: in.float()} }
	case s.kind == double:
		return columnType(s), func(in *input) types.Value { return types.Value{Float: in.double()} }
	case s.kind == str:
		return types.String, func(in *input) types.Value { return types.Value{Bytes: text.UnsafeString(in.text())} }
	}
	return nil, nil
}

var jsonNull = []byte("null")

// read reads the value, and appends any JSON to the scratch space of the input.
func (p *eventPart) read(in *input) debezium.Value {
	if p.optional != nil && p.optional.branches[in.branch(p.optional)] != p.schema {
		return debezium.Value{JSON: jsonNull}
	}
	start := in.at
	switch {
	case p.scalar != nil:
		p.value.Scalar = p.scalar(in)
	case p.fields != nil:
		in.depth++
		for i, field := range p.fields {
			p.value.Fields[i] = field.read(in)
		}
		in.depth--
	default:
		return debezium.Value{JSON: in.transcode(p.schema)}
	}
	p.value.Raw = in.m[start:in.at]
	return debezium.Value{Binary: &p.value}
}

// transcode reads a value as JSON, which it appends to the scratch space.
func (in *input) transcode(s *schema) []byte {
	start := len(in.buf)
	in.buf = in.appendJSON(in.buf, s, jsonStyle)
	value := in.buf[start:]
	// The names of ambiguous branches add levels, so JSON may exceed the limit although Avro does not.
	if len(value) > maxDepth && jsontext.SkipValue(value, 0, in.depth) < 0 {
		in.checkDepth(-1)
	}
	return value
}

package avro

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// plan is a compiled decoder for one writer schema.
type plan struct {
	schemas.Usage
	steps   []step
	missing []constant // columns that the schema lacks
}

// step reads one field. Common types have an opcode, which avoids an indirect call.
type step struct {
	op       opcode
	optional bool // a union of null and one other type
	null     byte // the null branch's encoded index
	at       int  // position of the column in the builder
	s        *schema
	read     read // for opCall
}

type opcode uint8

const (
	opCall opcode = iota
	opSkip
	opInt64
	opString
)

// constant is a column with the same value in every row.
type constant struct {
	column formats.Column
	read   read // nil: null
	value  []byte
}

// newPlan resolves a writer schema against the columns. The function wanted returns the reader's
// field for a column, or nil, and supplies aliases and defaults.
func newPlan(s *schema, columns []formats.Column, known []string, wanted func(name string) (*field, error)) (
	*plan, error) {
	p := &plan{}
	// Match each column by name, then by alias. Unmatched columns become constants.
	columnOf := map[*field]formats.Column{}
	for _, c := range columns {
		if f := s.field(c.Name); f != nil {
			columnOf[f] = c
			continue
		}
		f, err := wanted(c.Name)
		if err != nil {
			return nil, err
		}
		if f != nil {
			if renamed := s.field(c.Name, f.def.Aliases...); renamed != nil {
				columnOf[renamed] = c
				continue
			}
		}
		missing, err := constantOf(c, f)
		if err != nil {
			return nil, err
		}
		p.missing = append(p.missing, missing)
	}
	// The encoding has no field tags, so every writer field needs a step, if only to skip it.
	for i := range s.fields {
		f := &s.fields[i]
		c, ok := columnOf[f]
		if !ok {
			p.steps = append(p.steps, step{op: opSkip, s: f.t})
			if known != nil && !slices.Contains(known, f.name) {
				p.Unknown = append(p.Unknown, f.name)
			}
			continue
		}
		st, err := stepOf(f.t, c)
		if err != nil {
			return nil, err
		}
		p.steps = append(p.steps, st)
	}
	return p, nil
}

func stepOf(s *schema, c formats.Column) (step, error) {
	if s.kind == union && len(s.branches) == 2 && c.Nullable {
		for i, b := range s.branches {
			if b.kind != null || s.branches[1-i].kind == null {
				continue
			}
			st, err := stepOf(s.branches[1-i], c)
			st.optional, st.null = true, byte(2*i) // zigzag encoding
			return st, err
		}
	}
	st := step{at: c.At, s: s}
	switch {
	case s.kind == long && c.Type.ID() == arrow.INT64:
		st.op = opInt64
	case s.kind == str && c.Type.ID() == arrow.STRING:
		st.op = opString
	default:
		var err error
		if st.read, err = reader(s, c); err != nil {
			return st, err
		}
	}
	return st, nil
}

func constantOf(c formats.Column, f *field) (constant, error) {
	if f == nil || !f.def.HasDefault {
		return constant{column: c}, nil
	}
	value, err := f.encodeDefault()
	if err != nil {
		return constant{}, formats.BadValue(c.Name, "column %q has an invalid default in the Avro schema: %v", c.Name, err)
	}
	r, err := reader(f.t, c)
	return constant{c, r, value}, err
}

// decode appends the values of a message.
func (p *plan) decode(to *batch.Builder, in *input) error {
	p.Messages++
	for i := range p.steps {
		st := &p.steps[i]
		if st.optional {
			branch := in.take(1)
			if branch == nil || branch[0]&^2 != 0 {
				in.invalid("a union of two types has branch %v", branch)
				break
			}
			if branch[0] == st.null {
				to.AppendNull(st.at)
				continue
			}
		}
		switch st.op {
		case opInt64:
			to.AppendInt(st.at, in.long())
		case opString:
			b := in.bytes()
			if !text.ValidUTF8(b) {
				in.invalid("the string that ends at byte %d is not valid UTF-8", in.at)
			}
			to.AppendBytes(st.at, b)
		case opSkip:
			in.skip(st.s)
		default:
			st.read(to, in)
		}
		if in.err != nil {
			return in.err
		}
	}
	// Trailing bytes usually mean that the message has a different schema.
	if in.err == nil && in.at < len(in.m) {
		in.invalid("trailing data: %d bytes remain", len(in.m)-in.at)
	}
	// Defaults are stored encoded, so they take the same conversions as real values.
	for i := range p.missing {
		m := &p.missing[i]
		if m.read == nil {
			appendNull(to, in, &m.column)
			continue
		}
		value := input{m: m.value}
		if m.read(to, &value); value.err != nil {
			in.fail(value.err)
		}
	}
	return in.err
}

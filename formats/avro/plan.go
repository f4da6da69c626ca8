package avro

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// plan is a compiled decoder for one record of a writer schema.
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
	column   *formats.Column
	s        *schema
	read     read   // for opCall
	skipped  *field // for opSkip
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
	column *formats.Column
	read   read // nil: null
	value  []byte
}

// newPlan resolves a record against columns, whose field names nameOf returns. It retains columns.
func (r resolver) newPlan(s *schema, columns []formats.Column, nameOf func(int) string) (*plan, error) {
	p := &plan{}
	// A renamed field may have a column for each of its names. Unmatched columns become constants.
	columnsOf := map[*field][]int{}
	for i := range columns {
		c := &columns[i]
		if c.Name == formats.TypeColumn && s.field(c.Name) == nil {
			name := append(binary.AppendVarint(nil, int64(len(s.name))), s.name...)
			read, err := scalarReader(&schema{kind: str}, c)
			if err != nil {
				return nil, err
			}
			p.missing = append(p.missing, constant{c, read, name})
			continue
		}
		own, definition, err := r.match(s, c, nameOf(i))
		if err != nil {
			return nil, err
		}
		if own != nil {
			columnsOf[own] = append(columnsOf[own], i)
			continue
		}
		missing, err := r.enter(nameOf(i), formats.IgnoresCase(c.Field)).constantOf(c, definition)
		if err != nil {
			return nil, err
		}
		p.missing = append(p.missing, missing)
	}
	// The encoding has no field tags, so every writer field needs a step, if only to skip it.
	for i := range s.fields {
		f := &s.fields[i]
		var steps []step
		for _, k := range columnsOf[f] {
			st, err := r.enter(nameOf(k), formats.IgnoresCase(columns[k].Field)).stepOf(f.t, &columns[k])
			if err != nil {
				return nil, err
			}
			steps = append(steps, st)
		}
		switch len(steps) {
		case 0:
			p.steps = append(p.steps, step{op: opSkip, s: f.t, skipped: f})
		case 1:
			p.steps = append(p.steps, steps[0])
		default:
			p.steps = append(p.steps, repeated(steps))
		}
	}
	return p, nil
}

// repeated returns a step that reads one field with each of several steps.
func repeated(steps []step) step {
	return step{read: func(to *batch.Builder, in *input) {
		start := in.at
		for i := 0; i < len(steps) && in.err == nil; i++ {
			in.at = start
			(&plan{steps: steps[i : i+1]}).read(to, in)
		}
	}}
}

func (r resolver) stepOf(s *schema, c *formats.Column) (step, error) {
	if s.kind == union && len(s.branches) == 2 && c.Nullable {
		for i, b := range s.branches {
			if b.kind != null || s.branches[1-i].kind == null {
				continue
			}
			st, err := r.stepOf(s.branches[1-i], c)
			st.optional, st.null = true, byte(2*i) // zigzag encoding
			return st, err
		}
	}
	st := step{column: c, s: s}
	switch {
	case s.kind == long && c.Type.ID() == arrow.INT64:
		st.op = opInt64
	case s.kind == str && c.Type.ID() == arrow.STRING:
		st.op = opString
	default:
		var err error
		if st.read, err = r.reader(s, c); err != nil {
			return st, err
		}
	}
	return st, nil
}

func (r resolver) constantOf(c *formats.Column, f *field) (constant, error) {
	if f == nil || !f.def.HasDefault {
		return constant{column: c}, nil
	}
	value, err := f.encodeDefault()
	if err != nil {
		return constant{}, formats.BadValue(c.Name, "column %q has an invalid default in the Avro schema: %v", c.Name, err)
	}
	read, err := r.reader(f.t, c)
	return constant{c, read, value}, err
}

// decode appends the values of a top-level record.
func (p *plan) decode(to *batch.Builder, in *input) error {
	p.Messages++
	in.before = to.StringBytes()
	p.read(to, in)
	return in.err
}

func (p *plan) read(to *batch.Builder, in *input) {
	for i := range p.steps {
		st := &p.steps[i]
		if st.optional {
			branch := in.take(1)
			if branch == nil || branch[0]&^2 != 0 {
				in.invalid("a union of two types has branch %v", branch)
				break
			}
			if branch[0] == st.null {
				to.AppendNull(st.column.At)
				continue
			}
		}
		switch st.op {
		case opInt64:
			to.AppendInt(st.column.At, in.long())
		case opString:
			b := in.bytes()
			if !text.ValidUTF8(b) {
				in.invalid("the string that ends at byte %d is not valid UTF-8", in.at)
			}
			to.AppendBytes(st.column.At, b)
		case opSkip:
			in.skip(st.s)
		default:
			st.read(to, in)
		}
		if in.err != nil {
			return
		}
	}
	// Defaults are stored encoded, so they take the same conversions as real values.
	for i := range p.missing {
		m := &p.missing[i]
		if m.read == nil {
			appendNull(to, in, m.column)
			continue
		}
		value := input{m: m.value, before: to.StringBytes()}
		m.read(to, &value)
		if value.err != nil {
			in.fail(value.err)
		}
	}
}

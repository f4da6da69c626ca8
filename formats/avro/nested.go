package avro

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// reader compiles the conversion from an Avro type to a column, or fails if they are incompatible.
// The result appends at c.At, which the reader of the enclosing value sets before each call.
func (r resolver) reader(s *schema, c *formats.Column) (read, error) {
	switch id := c.Type.ID(); {
	case s.kind == union:
		return r.unionReader(s, c)
	// If the user chose the type json, a string is a document. Otherwise it is a JSON string, from a
	// version that predates a union.
	case types.IsJSON(c.Type) && s.kind != null && !s.jsonText && !(s.kind == str && schemas.HasDeclaredFields(r.topic)):
		return jsonReader(&schema{}, s, c), nil
	case id == arrow.STRUCT && s.kind == record:
		return r.structReader(s, c)
	case id == arrow.LIST && s.kind == list:
		return r.listReader(s, c)
	case id == arrow.MAP && s.kind == mapping:
		return r.mapReader(&schema{kind: str}, s.items, c)
	case id == arrow.MAP && s.holdsPairs():
		return r.enter("value", false).mapReader(s.items.fields[0].t, s.items.fields[1].t, c)
	}
	return scalarReader(s, c)
}

func (r resolver) unionReader(s *schema, c *formats.Column) (read, error) {
	branches := make([]read, len(s.branches))
	for i, b := range s.branches {
		var err error
		switch {
		case types.IsJSON(c.Type) && b.kind != null && len(s.nonNull()) > 1:
			branches[i] = jsonReader(s, b, c)
		case !s.ambiguous(b, stringStyle):
			branches[i], err = r.reader(b, c)
		case c.Type.ID() == arrow.STRING:
			branches[i] = func(to *batch.Builder, in *input) {
				in.buf = in.appendBranch(in.buf[:0], s, b, stringStyle)
				to.AppendBytes(c.At, in.buf)
			}
		default:
			err = formats.BadValue(c.Name, "column %q is %s, which cannot distinguish %s from the other branches "+
				"of its Avro union; declare it as json", c.Name, types.Name(c.Type), b)
		}
		if err != nil {
			return nil, err
		}
	}
	return func(to *batch.Builder, in *input) {
		k := in.branch(s)
		if in.err == nil {
			branches[k](to, in)
		}
	}, nil
}

// jsonReader reads one branch of a union into a json column.
func jsonReader(union, branch *schema, c *formats.Column) read {
	return func(to *batch.Builder, in *input) {
		in.buf = in.appendBranch(in.buf[:0], union, branch, jsonStyle)
		if in.err != nil {
			return
		}
		if err := schemas.AppendJSON(to, c, in.buf); err != nil {
			in.fail(err)
		}
	}
}

func (r resolver) structReader(s *schema, c *formats.Column) (read, error) {
	fields := schemas.Children(*c)
	p, err := r.newPlan(s, fields, func(i int) string { return c.Type.(*arrow.StructType).Field(i).Name })
	return func(to *batch.Builder, in *input) {
		for i := range fields {
			fields[i].At = to.Child(c.At, i)
		}
		p.read(to, in)
		in.endNested(to, c)
	}, err
}

func (r resolver) listReader(s *schema, c *formats.Column) (read, error) {
	element := &schemas.Children(*c)[0]
	item, err := r.reader(s.items, element)
	return func(to *batch.Builder, in *input) {
		element.At = to.Child(c.At, 0)
		pending := 0 // the builder counts elements only when their list ends
		in.each(func() {
			item(to, in)
			pending += 8
			in.checkSize(to.StringBytes() - in.before + pending)
		})
		in.endNested(to, c)
	}, err
}

func (r resolver) mapReader(keys, values *schema, c *formats.Column) (read, error) {
	children := schemas.Children(*c)
	key, err := r.reader(keys, &children[0])
	if err != nil {
		return nil, err
	}
	value, err := r.reader(values, &children[1])
	var entries []schemas.Entry[int]
	return func(to *batch.Builder, in *input) {
		children[0].At, children[1].At = to.Child(c.At, 0), to.Child(c.At, 1)
		// Index the entries first, because the last entry of a repeated key wins.
		entries = entries[:0]
		in.each(func() {
			start := in.at
			in.skip(keys)
			entries = append(entries, schemas.Entry[int]{Key: in.m[start:in.at], Value: start})
			in.skip(values)
			in.checkSize(32 * len(entries))
		})
		end := in.at
		entries = schemas.LastByKey(entries)
		slices.SortFunc(entries, func(a, b schemas.Entry[int]) int { return a.Value - b.Value })
		for i := 0; i < len(entries) && in.err == nil; i++ {
			in.at = entries[i].Value
			key(to, in)
			value(to, in)
			in.at = end
			in.checkSize(to.StringBytes() - in.before)
		}
		clear(entries) // do not retain the message
		in.endNested(to, c)
	}, err
}

// endNested completes a nested value, unless an error has left it incomplete.
func (in *input) endNested(to *batch.Builder, c *formats.Column) {
	if in.err == nil {
		to.EndNested(c.At)
	}
}

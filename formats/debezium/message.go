package debezium

import (
	"bytes"
	"context"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// Parser validates a message, and returns its value, which is valid until the next call. Errors are as
// for formats.Decoder.
type Parser func(ctx context.Context, message []byte) (Value, *Schema, error)

// Value is a message or a part of one. At most one field is set, and the zero Value is missing.
type Value struct {
	JSON   []byte // valid, and without white space around it
	Binary *Binary
}

// Binary is a scalar other than null, or a record, that a BinaryFormat has decoded. It must mean the same as
// its JSON, which is used wherever the decoded form does not suit a column.
type Binary struct {
	// Type is the type of a scalar, and nil for a record. All integers have the type int64.
	Type   arrow.DataType
	Scalar types.Value

	Names  []string // of a record's fields; they must not change
	Fields []Value

	Raw        []byte // the value in its format
	AppendJSON func(dst, raw []byte) []byte
}

func (v Value) isMissing() bool { return v.JSON == nil && v.Binary == nil }
func (v Value) isNull() bool    { return len(v.JSON) > 0 && v.JSON[0] == 'n' }
func (v Value) isRecord() bool  { return v.Binary != nil && v.Binary.Type == nil }
func (v Value) isObject() bool  { return isObject(v.JSON) || v.isRecord() }

// text returns v as JSON, or nil if it is missing. It may overwrite the scratch space.
func (v Value) text(scratch *[]byte) []byte {
	if v.Binary == nil {
		return v.JSON
	}
	*scratch = v.Binary.AppendJSON((*scratch)[:0], v.Binary.Raw)
	return *scratch
}

// equals reports whether two values of one message have the same JSON.
func (v Value) equals(w Value) bool {
	if a, b := v.Binary, w.Binary; a != nil && b != nil && a.Scalar == b.Scalar && bytes.Equal(a.Raw, b.Raw) {
		return true
	}
	var a, b []byte
	return bytes.Equal(v.text(&a), w.text(&b))
}

// object lists the members of a JSON object or of a binary record.
type object struct {
	outline jsontext.Outline
	record  *Binary // nil if the outline has the members

	tagged *Binary // the record to which tags belong
	tags   []int   // the results of the outline's Classify
}

// split reports whether v is an object. If so, the other methods describe its members.
func (o *object) split(v Value) bool {
	o.record = nil
	if !v.isRecord() {
		return o.outline.Split(v.JSON)
	}
	o.record = v.Binary
	if o.tagged != o.record && o.outline.Classify != nil {
		o.tagged, o.tags = o.record, o.tags[:0]
		for _, name := range o.record.Names {
			o.tags = append(o.tags, o.outline.Classify([]byte(name)))
		}
	}
	return true
}

func (o *object) len() int {
	if o.record != nil {
		return len(o.record.Names)
	}
	return o.outline.Len()
}

// name returns the name of member i, which is valid until the next split.
func (o *object) name(i int) string {
	if o.record != nil {
		return o.record.Names[i]
	}
	return text.UnsafeString(o.outline.Name(i))
}

// tag returns the result of Classify, which must be set, for member i.
func (o *object) tag(i int) int {
	if o.record != nil {
		return o.tags[i]
	}
	return o.outline.Tag(i)
}

func (o *object) value(i int) Value {
	if o.record != nil {
		return o.record.Fields[i]
	}
	return Value{JSON: o.outline.Value(i)}
}

// member returns the first member with a name, or a missing value.
func (o *object) member(name string) Value {
	for i := range o.len() {
		if o.name(i) == name {
			return o.value(i)
		}
	}
	return Value{}
}

// names returns a copy of all names.
func (o *object) names() []string {
	names := make([]string, o.len())
	for i := range names {
		names[i] = strings.Clone(o.name(i))
	}
	return names
}

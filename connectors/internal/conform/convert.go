package conform

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/compute"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/formats"
)

// Batch selects the columns of schema from a file's rows, and converts them to its types. Struct
// fields are matched by name, and are null if the file lacks them. If dictionaries is set, string
// columns may stay dictionary-encoded. A value that would change is an error of kind Invalid.
//
// Batch consumes rec, and the caller must release the result.
func Batch(rec arrow.RecordBatch, schema *arrow.Schema, dictionaries bool) (arrow.RecordBatch, error) {
	defer rec.Release()
	out := make([]arrow.Array, schema.NumFields())
	defer vector.Release(out)
	for i, f := range schema.Fields() {
		at, t, err := Find(f, rec.Schema())
		if err == nil && at < 0 {
			err = errMissing
		}
		if err == nil {
			out[i], err = column(rec.Column(at), t, dictionaries)
		}
		if err == nil {
			out[i] = Rename(out[i], f.Type)
		}
		if err == nil && !f.Nullable && out[i].NullN() > 0 {
			err = errors.New("has nulls, but was a required column in the files of the job's first start")
		}
		if err != nil {
			return nil, columnError(f.Name, err)
		}
	}
	if slices.ContainsFunc(schema.Fields(), formats.IsSQL) {
		schema = batch.NormalizeSchema(schema)
	}
	return array.NewRecordBatch(batch.SchemaOf(schema, out), out, rec.NumRows()), nil
}

var errMissing = errors.New("is missing")

// column converts a top-level column. Its error continues a sentence that names the column.
func column(c arrow.Array, to arrow.DataType, dictionaries bool) (arrow.Array, error) {
	from := batch.Canonical(c.DataType())
	switch {
	case dictionaries && batch.IsStringDictionary(c) && arrow.TypeEqual(from, to) && validUTF8(c):
		c.Retain()
		return c, nil
	case types.IsJSON(to) && arrow.TypeEqual(from, types.String):
		return parseJSON(c, to)
	case types.IsNested(to):
		return batch.MapLeaves(c, to, nestedLeaf)
	}
	return leaf(c, to)
}

// nestedLeaf accepts any type for a part without values, whose type the writer could only guess.
func nestedLeaf(c arrow.Array, to arrow.DataType) (arrow.Array, error) {
	if c.NullN() == c.Len() {
		return batch.Nulls(to, c.Len()), nil
	}
	return leaf(c, to)
}

// leaf implements the callback of batch.MapLeaves.
func leaf(c arrow.Array, to arrow.DataType) (arrow.Array, error) {
	from := batch.Canonical(c.DataType())
	if from == nil {
		return nil, fmt.Errorf("has type %s, which jobs do not support", types.Name(c.DataType()))
	}
	if e, ok := c.(array.ExtensionArray); ok && types.IsJSON(from) {
		if types.IsJSON(to) {
			return parseJSON(e.Storage(), to)
		}
		return leaf(e.Storage(), to) // a string receives the text exactly as stored
	}
	c, err := batch.DecodeDictionary(c) // also normalizes all other representations
	if err != nil {
		return nil, fmt.Errorf("is damaged: %w", err)
	}
	defer c.Release()
	switch same := arrow.TypeEqual(from, to); {
	case types.IsNested(to) && from.ID() == to.ID():
		return batch.MapLeaves(c, to, nestedLeaf)
	case same && validUTF8(c):
		c.Retain()
		return c, nil
	case same:
		return repairUTF8(c.(*array.String)), nil
	case from.ID() == arrow.TIMESTAMP && to.ID() == arrow.TIMESTAMP:
		return relabel(c, to), nil
	case extensionConverts(from, to):
		if !validUTF8(c) {
			c = repairUTF8(c.(*array.String))
			defer c.Release()
		}
		return convertExtension(c, to)
	case types.IsJSON(to) || (types.IsNested(from) && types.IsText(to)):
		text := formatJSON(c)
		defer text.Release()
		return column(text, to, false)
	case from.ID() == arrow.UINT64 && to.ID() == arrow.DECIMAL128:
		return convertEach(c, to, throughText)
	case promote(from, to) == nil || to.ID() == arrow.FLOAT32:
		return nil, fmt.Errorf("is %s, not %s", types.Name(from), types.Name(to))
	}
	cast, err := compute.CastArray(context.Background(), c, compute.SafeCastOptions(to))
	if err != nil {
		return nil, fmt.Errorf("is %s, and a value does not fit the job's type %s: %w",
			types.Name(from), types.Name(to), err)
	}
	return cast, nil
}

// formatJSON returns a string column with the values of c as JSON text.
func formatJSON(c arrow.Array) arrow.Array {
	in := vector.Of(c)
	out := vector.Vector{Type: types.String, Len: in.Len, Nulls: in.Nulls, Offsets: make([]int32, in.Len+1)}
	for i := range in.Len {
		if !in.IsNull(i) {
			out.Data = types.AppendJSON(out.Data, in.Type, in.Value(i))
		}
		out.Offsets[i+1] = int32(len(out.Data))
	}
	return out.Array()
}

// parseJSON converts any representation of strings to json.
func parseJSON(c arrow.Array, to arrow.DataType) (arrow.Array, error) {
	text, err := leaf(c, types.String)
	if err != nil {
		return nil, err
	}
	defer text.Release()
	if types.IsJSONText(to) {
		return convertEach(text, to, throughText)
	}
	out, err := batch.ParseJSON(text)
	if err != nil {
		return nil, fmt.Errorf("has a malformed value: %w", err)
	}
	return out, nil
}

// validUTF8 reports whether every string is valid UTF-8. It returns true for other column types.
func validUTF8(c arrow.Array) bool {
	if d, ok := c.(*array.Dictionary); ok {
		c = d.Dictionary()
	}
	s, ok := c.(*array.String)
	if !ok || s.Len() == 0 || isASCII(s.ValueBytes()) {
		return true
	}
	// If the concatenation is valid, so is each string, unless a character spans a boundary.
	all, offsets := s.ValueBytes(), s.ValueOffsets()
	return utf8.Valid(all) && !slices.ContainsFunc(offsets, func(at int32) bool {
		return int(at-offsets[0]) < len(all) && !utf8.RuneStart(all[at-offsets[0]])
	})
}

func isASCII(b []byte) bool {
	le, seen := binary.LittleEndian, uint64(0)
	for ; len(b) >= 32; b = b[32:] {
		seen |= le.Uint64(b) | le.Uint64(b[8:]) | le.Uint64(b[16:]) | le.Uint64(b[24:])
	}
	for _, c := range b {
		seen |= uint64(c)
	}
	return seen&0x8080808080808080 == 0
}

// repairUTF8 returns a copy of c with invalid bytes replaced by U+FFFD.
func repairUTF8(c *array.String) arrow.Array {
	b := array.NewStringBuilder(memory.DefaultAllocator)
	defer b.Release()
	for i := range c.Len() {
		if c.IsNull(i) {
			b.AppendNull()
		} else {
			b.Append(strings.ToValidUTF8(c.Value(i), "\uFFFD"))
		}
	}
	return b.NewArray()
}

package batch

import (
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// Nulls returns a column of n nulls, which the caller must release.
func Nulls(t arrow.DataType, n int) arrow.Array {
	b := NewBuilder(arrow.NewSchema([]arrow.Field{{Type: t}}, nil))
	for range n {
		b.AppendNull(0)
	}
	return b.Build()[0]
}

// Project converts a canonical column to the type to, which may differ only in the fields of its
// structs, at any depth. Fields are matched by name, and a missing field is null. The result shares
// the values of c, and the caller must release it. Any other difference is an error of kind Invalid.
func Project(c arrow.Array, to arrow.DataType) (arrow.Array, error) {
	return MapLeaves(c, to, func(c arrow.Array, to arrow.DataType) (arrow.Array, error) {
		if !arrow.TypeEqual(c.DataType(), to) {
			return nil, base.WithKind(base.Invalid,
				fmt.Errorf("it has type %s instead of %s", types.Name(c.DataType()), types.Name(to)))
		}
		c.Retain()
		return c, nil
	})
}

// ProjectRecord applies Project to the nested columns of rec, which must have the columns of schema
// in the same order. The caller must release the result.
func ProjectRecord(rec arrow.RecordBatch, schema *arrow.Schema) (arrow.RecordBatch, error) {
	if int(rec.NumCols()) != schema.NumFields() {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("%d columns instead of %d", rec.NumCols(), schema.NumFields()))
	}
	cols := make([]arrow.Array, rec.NumCols())
	defer vector.Release(cols)
	for i, f := range schema.Fields() {
		var err error
		switch c := rec.Column(i); {
		case rec.ColumnName(i) != f.Name:
			err = base.WithKind(base.Invalid, fmt.Errorf("it is named %q", rec.ColumnName(i)))
		case IsStringDictionary(c) && arrow.TypeEqual(Canonical(c.DataType()), f.Type):
			c.Retain()
			cols[i] = c
		default:
			cols[i], err = Project(c, f.Type)
		}
		if err != nil {
			return nil, fmt.Errorf("column %q: %w", f.Name, err)
		}
	}
	return array.NewRecordBatch(SchemaOf(schema, cols), cols, rec.NumRows()), nil
}

// MapLeaves is like Project, but calls leaf for each part of c where the two types are not the
// same kind of nested type. leaf returns a new reference, and does not consume its argument.
func MapLeaves(
	c arrow.Array, to arrow.DataType, leaf func(arrow.Array, arrow.DataType) (arrow.Array, error),
) (arrow.Array, error) {
	if !types.IsNested(to) || c.DataType().ID() != to.ID() {
		return leaf(c, to)
	}
	offsets, in := vector.Children(c)
	defer vector.Release(in)
	var out []arrow.Array
	for i, t := range types.Children(to) {
		where := "element"
		if from, ok := c.DataType().(*arrow.StructType); ok {
			name := to.(*arrow.StructType).Field(i).Name
			if i >= len(in) || from.Field(i).Name != name {
				if i, ok = from.FieldIdx(name); !ok {
					out = append(out, Nulls(t, c.Len()))
					continue
				}
			}
			where = "field " + name
			// Under a null struct, writers leave placeholders, which must not make a conversion fail.
			if mayRejectValues(in[i].DataType(), t) {
				in[i] = vector.WithNulls(in[i], vector.Nulls(c))
			}
		}
		child, err := MapLeaves(in[i], t, leaf)
		if err != nil {
			vector.Release(out)
			return nil, fmt.Errorf("%s: %w", where, err)
		}
		out = append(out, child)
	}
	return vector.Nest(to, c.Len(), vector.Nulls(c), offsets, out), nil
}

// mayRejectValues reports whether a conversion parses values, or checks their range.
func mayRejectValues(from, to arrow.DataType) bool {
	if from.ID() == arrow.DICTIONARY { // it cannot be masked
		return false
	}
	hasExtension := types.Contains(from, types.IsExtension) || types.Contains(to, types.IsExtension)
	return types.Contains(from, isForeignJSON) || (hasExtension && !arrow.TypeEqual(from, to))
}

// canonicalNested implements Canonical for structs, maps and all kinds of list.
func canonicalNested(t arrow.DataType) arrow.DataType {
	if types.Depth(t) > types.MaxDepth {
		return nil
	}
	children := types.Children(t)
	for i := range children {
		if children[i] = Canonical(children[i]); children[i] == nil {
			return nil
		}
	}
	return types.WithChildren(t, children)
}

// isForeignJSON reports whether t is a JSON type that was not built from types.JSON, such as the
// type of a column in a file. Its values need not be canonical.
func isForeignJSON(t arrow.DataType) bool { return types.IsJSONB(t) && t != types.JSON }

// ParseJSON validates and canonicalizes a column of JSON text. The caller releases the result.
func ParseJSON(storage arrow.Array) (arrow.Array, error) {
	c, err := convert(storage, types.String)
	if err != nil {
		return nil, err
	}
	defer c.Release()
	in := vector.Of(c)
	out := vector.Vector{Type: types.JSON, Len: in.Len, Nulls: in.Nulls, Offsets: make([]int32, in.Len+1)}
	for i := range in.Len {
		if !in.IsNull(i) {
			var ok bool
			if out.Data, ok = jsontext.AppendCanonical(out.Data, in.Bytes(i)); !ok {
				return nil, base.WithKind(base.Invalid,
					fmt.Errorf("%.60q is not valid JSON: declare the column as text", in.Bytes(i)))
			}
		}
		out.Offsets[i+1] = int32(len(out.Data))
	}
	return out.Array(), nil
}

// convertList converts a large list, a list view or a fixed-size list.
func convertList(c array.ListLike, to arrow.DataType) (arrow.Array, error) {
	// A batch may be a small slice of a large array, so convert only the elements that it spans.
	first, last, count := int64(c.ListValues().Len()), int64(0), int64(0)
	for i := range c.Len() {
		if c.IsValid(i) {
			from, end := c.ValueOffsets(i)
			first, last, count = min(first, from), max(last, end), count+end-from
		}
	}
	if max(count, last-first) > math.MaxInt32 {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("one batch has %d list elements: write smaller batches", count))
	}
	span := array.NewSlice(c.ListValues(), first, max(first, last))
	defer span.Release()
	values, err := convert(span, types.Children(to)[0])
	if err != nil {
		return nil, err
	}
	defer values.Release()
	offsets, idx := make([]int32, c.Len()+1), make([]int32, 0, count)
	for i := range c.Len() {
		for j, end := c.ValueOffsets(i); j < end && c.IsValid(i); j++ {
			idx = append(idx, int32(j-first))
		}
		offsets[i+1] = int32(len(idx))
	}
	return vector.Nest(to, c.Len(), vector.Nulls(c), offsets, []arrow.Array{Take(values, idx)}), nil
}

// gatherNested implements gather for nested columns.
func gatherNested(c arrow.Array, idx []int32, m *arena) arrow.Array {
	offsets, children := vector.Children(c)
	defer vector.Release(children)
	nulls, rows := pick(vector.Nulls(c), idx, nil), idx
	var gathered []int32
	if offsets != nil {
		gathered, rows = make([]int32, len(idx)+1), make([]int32, 0, len(idx))
		for k, i := range idx {
			for j := offsets[i]; j < offsets[i+1] && (nulls == nil || !nulls[k]); j++ {
				rows = append(rows, j)
			}
			gathered[k+1] = int32(len(rows))
		}
	}
	out := make([]arrow.Array, len(children))
	for i, child := range children {
		out[i] = gather(child, rows, m)
	}
	return vector.Nest(c.DataType(), len(idx), nulls, gathered, out)
}

// nestedSizes implements PrefixSizes for nested columns.
func nestedSizes(c arrow.Array) func(rows int) int64 {
	offsets, children := vector.Children(c)
	defer vector.Release(children) // c keeps their buffers alive
	sizes := make([]func(int) int64, len(children))
	for i, child := range children {
		sizes[i] = PrefixSizes(child)
	}
	return func(rows int) (sum int64) {
		if offsets != nil {
			sum, rows = 4*int64(rows), int(offsets[rows])
		}
		for _, size := range sizes {
			sum += size(rows)
		}
		return sum
	}
}

// countNulls makes c safe to share between goroutines. Arrow computes null counts lazily, and caches
// them without synchronization.
func countNulls(c arrow.Array) {
	c.NullN()
	for _, d := range c.Data().Children() {
		child := array.MakeFromData(d)
		countNulls(child)
		child.Release()
	}
}

// ProjectByName is like ProjectRecord, but takes the columns of schema from rec by their names.
func ProjectByName(rec arrow.RecordBatch, schema *arrow.Schema) (arrow.RecordBatch, error) {
	fields, columns := schema.Fields(), make([]arrow.Array, schema.NumFields())
	for i, f := range fields {
		found := rec.Schema().FieldIndices(f.Name)
		if len(found) == 0 {
			return nil, fmt.Errorf("the rows have no column %q", f.Name)
		}
		columns[i] = rec.Column(found[0])
		fields[i].Type = columns[i].DataType()
	}
	selected := array.NewRecordBatch(arrow.NewSchema(fields, nil), columns, rec.NumRows())
	defer selected.Release()
	return ProjectRecord(selected, schema)
}

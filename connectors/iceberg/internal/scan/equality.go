package scan

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// keyBytes estimates the memory of an entry in a set of keys, besides the key.
const keyBytes = 48

// addEqualRows adds the positions of the rows of a data file that equality deletes remove. It reads the file's
// key once for each set of equality fields, or more often if their keys exceed the memory.
func (s *Scanner) addEqualRows(ctx context.Context, data lake.File, deletes []lake.File, to *roaring64.Bitmap) error {
	byFields := map[string][]lake.File{}
	for _, d := range deletes {
		ids := fmt.Sprint(slices.Sorted(slices.Values(d.EqualityFieldIDs())))
		byFields[ids] = append(byFields[ids], d)
	}
	for _, files := range byFields {
		fields, err := s.equalityFields(files[0])
		if err != nil {
			return err
		}
		set, room := map[string]struct{}{}, memoryShare()
		for i, d := range files {
			batches, err := s.cachedKeys(ctx, d, fields)
			if err != nil {
				return err
			}
			for _, keys := range batches {
				all := string(keys.Bytes) // one allocation
				for k := range keys.Len() {
					set[all[keys.Offsets[k]:keys.Offsets[k+1]]] = struct{}{}
				}
				room -= int64(len(all) + keyBytes*keys.Len())
			}
			if room > 0 && i < len(files)-1 {
				continue
			}
			if err := s.probe(ctx, data, fields, set, to); err != nil {
				return err
			}
			set, room = map[string]struct{}{}, memoryShare()
		}
	}
	return nil
}

func (s *Scanner) probe(ctx context.Context, data lake.File, fields []ice.NestedField, set map[string]struct{},
	hits *roaring64.Bitmap) error {
	position := uint64(0)
	return s.eachKey(ctx, data, fields, func(keys rowkey.Column) {
		for i := range keys.Len() {
			if _, found := set[string(keys.At(i))]; found {
				hits.Add(position + uint64(i))
			}
		}
		position += uint64(keys.Len())
	})
}

func (s *Scanner) cachedKeys(ctx context.Context, deletes lake.File, fields []ice.NestedField) ([]rowkey.Column, error) {
	key := keysKey{deletes.FilePath(), fmt.Sprint(fields)} // a promotion may change their encoding
	return cached(s.cache, key, func() (batches []rowkey.Column, bytes int64, err error) {
		err = s.eachKey(ctx, deletes, fields, func(keys rowkey.Column) {
			batches = append(batches, keys)
			bytes += int64(cap(keys.Bytes) + 4*cap(keys.Offsets))
		})
		return batches, bytes, err
	})
}

// eachKey passes the encoded keys of all rows of a data or delete file to use, which may keep them. Both kinds
// of files are converted to the current types, so a key matches whatever type it was written with.
func (s *Scanner) eachKey(ctx context.Context, f lake.File, fields []ice.NestedField, use func(rowkey.Column)) error {
	return s.Each(ctx, Whole(f.DataFile), Options{Fields: fields}, func(rows arrow.RecordBatch) error {
		leaves, types := make([]arrow.Array, len(fields)), make([]arrow.Field, len(fields))
		defer vector.Release(leaves)
		for i, c := range rows.Columns() {
			leaves[i] = onlyLeaf(c)
			types[i].Type = leaves[i].DataType()
		}
		encoder, err := rowkey.NewEncoder(types)
		if err != nil {
			return err
		}
		var keys rowkey.Column
		encoder.Encode(leaves, int(rows.NumRows()), &keys)
		use(keys)
		return nil
	})
}

// onlyLeaf descends through structs with one field each. The caller releases the result.
func onlyLeaf(c arrow.Array) arrow.Array {
	if c.DataType().ID() != arrow.STRUCT {
		c.Retain()
		return c
	}
	child := vector.Field(c, 0)
	defer child.Release()
	return onlyLeaf(child)
}

// equalityFields returns a column for each equality field of a delete file, in the order of their IDs. A field
// within structs comes with these structs, but without their other fields.
func (s *Scanner) equalityFields(deletes lake.File) (columns []ice.NestedField, err error) {
	// A delete still applies after its column has been dropped. The latest schema has the widest type.
	schemas := slices.SortedFunc(slices.Values(s.table.Schemas()), func(a, b *ice.Schema) int { return b.ID - a.ID })
	schemas = slices.Insert(schemas, 0, s.table.CurrentSchema())
	for _, id := range slices.Sorted(slices.Values(deletes.EqualityFieldIDs())) {
		var column, leaf ice.NestedField
		found := slices.ContainsFunc(schemas, func(schema *ice.Schema) (ok bool) {
			leaf, _ = schema.FindFieldByID(id)
			column, ok = pathTo(id, schema.Fields())
			return ok
		})
		if !found || hasNanoseconds(leaf.Type) { // a scan returns only microseconds
			return nil, invalidf("the equality deletes in %s compare the field %d, which is unknown or has an "+
				"unsupported type: compact the table with another engine", deletes.FilePath(), id)
		}
		column.Name = strconv.Itoa(id)
		columns = append(columns, column)
	}
	if columns == nil {
		return nil, invalidf("the manifest has no equality fields for %s", deletes.FilePath())
	}
	return columns, nil
}

// pathTo returns the field that is, or whose structs lead to, a scalar field. It lacks all other fields.
func pathTo(id int, fields []ice.NestedField) (ice.NestedField, bool) {
	for _, f := range fields {
		if _, isNested := f.Type.(ice.NestedType); f.ID == id && !isNested {
			return f, true
		}
		if s, isStruct := f.Type.(*ice.StructType); isStruct {
			if child, ok := pathTo(id, s.FieldList); ok {
				f.Type = &ice.StructType{FieldList: []ice.NestedField{child}}
				return f, true
			}
		}
	}
	return ice.NestedField{}, false
}

package merge

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// Bounds on the rows that one Filter sees. They must not depend on the worker's memory, and must
// not change while outputs wait, or a retry could publish other rows.
const (
	windowBytes = 48 << 20
	windowRows  = 1 << 20
)

// Window returns how many leading sections one Filter may take. It is at least 1.
func Window(sections []*pb.Section) int {
	var rows, size int64
	for i, s := range sections {
		rows, size = rows+s.Rows, size+s.Length
		if i > 0 && (rows > windowRows || size > windowBytes) {
			return i
		}
	}
	return len(sections)
}

// change is the kind of a row, as far as it matters for its key.
type change uint8

const (
	dropped change = iota // a later row supersedes it
	other                 // it is kept as it is, such as a delete
	insert
	update
)

// Filter drops the rows of an upsert sink that a later row or truncate supersedes. Pass all records
// to Add, and then the same records in the same order to Apply.
type Filter struct {
	key       []string
	keys      rowkey.Column // by row
	keyed     []uint32      // the rows since the last truncate that may supersede each other
	truncated int           // number of rows before the last truncate
	fates
}

// fates holds the decision for each row between the two passes.
type fates struct {
	changes  []change // by row
	resolved bool
	applied  int // rows that apply has seen
}

// NewFilter returns a filter for a sink with the given key columns.
func NewFilter(key []string) *Filter {
	return &Filter{key: key, keys: rowkey.Column{Offsets: []int32{0}}}
}

// Add records the keys of a record, which it does not retain.
func (f *Filter) Add(rec arrow.RecordBatch) error {
	columns, keys, err := f.encodeKeys(rec)
	if err != nil {
		return err
	}
	op := columnOf(rec.Schema(), connectors.OpColumn)
	for i := range int(rec.NumRows()) {
		row, kind := len(f.changes), connectors.OpAt(rec, op, i)
		f.keys.Bytes = append(f.keys.Bytes, keys.At(i)...)
		f.keys.Offsets = append(f.keys.Offsets, int32(len(f.keys.Bytes)))
		f.changes = append(f.changes, changeOf(kind))
		switch {
		case kind == connectors.OpTruncate:
			f.truncated, f.keyed = row, f.keyed[:0]
		case slices.ContainsFunc(columns, func(c arrow.Array) bool { return c.IsNull(i) }):
			// A table may refuse a null in its key, and then each of these rows is a dead letter.
		default:
			f.keyed = append(f.keyed, uint32(row))
		}
	}
	return nil
}

// encodeKeys returns the key columns of a record, and the key of each row.
func (f *Filter) encodeKeys(rec arrow.RecordBatch) (columns []arrow.Array, keys rowkey.Column, err error) {
	var fields []arrow.Field
	for _, name := range f.key {
		at := rec.Schema().FieldIndices(name)
		if len(at) == 0 {
			return nil, keys, base.WithKind(base.Invalid, fmt.Errorf("the rows have no column %q for the key", name))
		}
		field := rec.Schema().Field(at[0])
		// A sink that stores keys as text distinguishes 1 mon from 30 days, and needs both changes.
		if types.HasKeyForm(field.Type) {
			field.Type = arrow.BinaryTypes.Binary
		}
		fields, columns = append(fields, field), append(columns, rec.Column(at[0]))
	}
	encoder, err := rowkey.NewEncoder(fields)
	if err != nil {
		return nil, keys, err
	}
	encoder.Encode(columns, int(rec.NumRows()), &keys)
	return columns, keys, nil
}

// columnOf returns the index of a column, or -1.
func columnOf(schema *arrow.Schema, name string) int {
	if at := schema.FieldIndices(name); len(at) > 0 {
		return at[0]
	}
	return -1
}

func changeOf(op string) change {
	switch op {
	case connectors.OpInsert:
		return insert
	case connectors.OpUpdate:
		return update
	}
	return other
}

// resolve decides the fate of every row, and frees the keys.
func (f *Filter) resolve() {
	clear(f.changes[:f.truncated])
	compare := func(a, b uint32) int { return bytes.Compare(f.keys.At(int(a)), f.keys.At(int(b))) }
	slices.SortFunc(f.keyed, func(a, b uint32) int { return cmp.Or(compare(a, b), cmp.Compare(a, b)) })
	for rows := f.keyed; len(rows) > 0; {
		first, n := f.changes[rows[0]], 1
		for ; n < len(rows) && compare(rows[0], rows[n]) == 0; n++ {
			f.changes[rows[n-1]] = dropped
		}
		// The first change says whether the key had a row before. A final delete is kept even after
		// an insert, because a restore may have left the row in the destination.
		if last := &f.changes[rows[n-1]]; *last != other {
			*last = update
			if first == insert {
				*last = insert
			}
		}
		rows = rows[n:]
	}
	f.keys, f.keyed, f.resolved = rowkey.Column{}, nil, true
}

// Apply returns the remaining rows of the next records, without empty records. It takes ownership
// of recs, and the caller releases the result.
func (f *Filter) Apply(recs []arrow.RecordBatch) []arrow.RecordBatch {
	if !f.resolved {
		f.resolve()
	}
	return f.apply(recs)
}

func (f *fates) apply(recs []arrow.RecordBatch) (kept []arrow.RecordBatch) {
	defer pack.Release(recs)
	for _, rec := range recs {
		changes := f.changes[f.applied:][:rec.NumRows()]
		f.applied += len(changes)
		var rows []int32
		for i, c := range changes {
			if c != dropped {
				rows = append(rows, int32(i))
			}
		}
		if len(rows) > 0 {
			kept = append(kept, take(rec, rows, changes))
		}
	}
	return kept
}

// take copies some rows of a record, with their net kinds of change.
func take(rec arrow.RecordBatch, rows []int32, changes []change) arrow.RecordBatch {
	columns, op := make([]arrow.Array, rec.NumCols()), columnOf(rec.Schema(), connectors.OpColumn)
	defer pack.Release(columns)
	for i, c := range rec.Columns() {
		if ops, ok := c.(*array.String); ok && i == op {
			columns[i] = takeOps(ops, rows, changes)
		} else {
			columns[i] = batch.Take(c, rows)
		}
	}
	return array.NewRecordBatch(rec.Schema(), columns, int64(len(rows)))
}

func takeOps(ops *array.String, rows []int32, changes []change) arrow.Array {
	b := array.NewStringBuilder(memory.DefaultAllocator)
	defer b.Release()
	for _, row := range rows {
		switch {
		case changes[row] == insert:
			b.Append(connectors.OpInsert)
		case changes[row] == update:
			b.Append(connectors.OpUpdate)
		case ops.IsNull(int(row)):
			b.AppendNull()
		default:
			b.Append(ops.Value(int(row)))
		}
	}
	return b.NewArray()
}

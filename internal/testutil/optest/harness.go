package optest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// Row is a row of plain values: nil, bool, int64 (all signed integers, timestamps and dates),
// uint64, float64 or string.
type Row struct {
	Time int64
	Vals []any
}

func (r Row) String() string { return fmt.Sprint(base.Time(r.Time), r.Vals) }

// Feed builds batches of rows with one schema, keyed by some of its columns, and counts the batches
// that have not been released.
type Feed struct {
	T       testing.TB
	Schema  *arrow.Schema
	key     []int
	encoder *rowkey.Encoder
	Open    int
}

func NewFeed(t testing.TB, schema *arrow.Schema, key ...int) *Feed {
	t.Helper()
	f := &Feed{T: t, Schema: schema, key: key}
	var err error
	if f.encoder, err = rowkey.NewEncoder(f.KeyFields()); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *Feed) KeyFields() []arrow.Field {
	fields := make([]arrow.Field, len(f.key))
	for i, k := range f.key {
		fields[i] = f.Schema.Field(k)
	}
	return fields
}

// Batch returns the rows as a batch with selection sel; nil selects all rows.
func (f *Feed) Batch(rows []Row, sel []int32) *batch.Batch {
	b := batch.NewBuilder(f.Schema)
	times := make([]int64, len(rows))
	for i, r := range rows {
		times[i] = r.Time
		for c, v := range r.Vals {
			AppendPlain(b, c, v)
		}
	}
	f.Open++
	var out *batch.Batch
	out = batch.New(f.Schema, b.Build(), len(rows), func() {
		f.Open--
		// Poison the released memory, so that a use after release fails the test.
		rand.Shuffle(len(out.Hashes), func(i, j int) { out.Hashes[i], out.Hashes[j] = out.Hashes[j], out.Hashes[i] })
		clear(out.Keys.Bytes)
		clear(out.Times)
	})
	out.Times, out.Sel = times, sel
	cols := make([]arrow.Array, len(f.key))
	for i, k := range f.key {
		cols[i] = out.Cols[k]
	}
	f.encoder.Encode(cols, out.N, &out.Keys)
	out.Hashes = rowkey.Hash(out.Keys, nil)
	return out
}

// RandomSelection returns a random subset of n rows, or nil (all rows) with probability 1/2.
func RandomSelection(r *rand.Rand, n int) []int32 {
	if r.IntN(2) == 0 {
		return nil
	}
	sel := make([]int32, 0, n)
	for i := range n {
		if r.IntN(5) > 0 {
			sel = append(sel, int32(i))
		}
	}
	return sel
}

// Selected returns the selected rows.
func Selected(rows []Row, sel []int32) []Row {
	if sel == nil {
		return rows
	}
	out := make([]Row, len(sel))
	for k, i := range sel {
		out[k] = rows[i]
	}
	return out
}

func AppendPlain(b *batch.Builder, c int, v any) {
	switch v := v.(type) {
	case nil:
		b.AppendNull(c)
	case bool:
		b.AppendBool(c, v)
	case int64:
		b.AppendInt(c, v)
	case uint64:
		b.AppendInt(c, int64(v))
	case float64:
		b.AppendFloat(c, v)
	case string:
		b.AppendString(c, v)
	case decimal128.Num:
		b.AppendDecimal(c, v)
	default:
		panic(fmt.Sprintf("no column type for a %T", v))
	}
}

// PlainValue returns row i of a column as a plain value. A Numeric becomes its text.
func PlainValue(c arrow.Array, i int) any {
	if c.IsNull(i) {
		return nil
	}
	if ints, ok := c.(*array.Int64); ok { // the most common type, without an allocation
		return ints.Value(i)
	}
	if types.IsBigNumeric(c.DataType()) {
		return types.Format(c.DataType(), vector.ValueAt(c, i))
	}
	return vector.ValueAt(c, i).Physical(types.LayoutOf(c.DataType()))
}

// Recorder is a Collector that keeps the output of an operator.
type Recorder struct {
	T             testing.TB
	Rows          []Row
	LateRows      []Row
	DeadRows      []Row
	Reasons       []string
	DeadKeys      []string // key bytes, time and reason
	DroppedTimers int
	LateCount     int64
}

func (r *Recorder) read(b *batch.Batch) (out []Row) {
	defer b.Release()
	r.T.Helper()
	for c, col := range b.Cols {
		if col.Len() != b.N || !arrow.TypeEqual(col.DataType(), b.Schema.Field(c).Type) {
			r.T.Fatalf("column %d has %d rows of %s, want %d of %s", c, col.Len(), col.DataType(), b.N,
				b.Schema.Field(c).Type)
		}
	}
	operator.Each(b, func(i int32) error {
		if got, want := b.Hashes[i], rowkey.HashOf(b.Keys.At(int(i))); got != want {
			r.T.Fatalf("row %d has hash %x, but its key has %x", i, got, want)
		}
		out = append(out, r.Row(b, int(i)))
		return nil
	})
	return out
}

func (r *Recorder) Row(b *batch.Batch, i int) Row {
	p := Row{Vals: make([]any, len(b.Cols))}
	if b.Times != nil {
		p.Time = b.Times[i]
	}
	for c, col := range b.Cols {
		p.Vals[c] = PlainValue(col, i)
	}
	return p
}

func (r *Recorder) Emit(b *batch.Batch) error {
	r.Rows = append(r.Rows, r.read(b)...)
	return nil
}

func (r *Recorder) Late(b *batch.Batch) error {
	r.LateRows = append(r.LateRows, r.read(b)...)
	return nil
}

func (r *Recorder) Dead(b *batch.Batch, i int, reason error) error {
	r.DeadRows = append(r.DeadRows, r.Row(b, i))
	r.Reasons = append(r.Reasons, reason.Error())
	return nil
}

func (r *Recorder) DeadKey(key []byte, at base.Time, reason error) error {
	r.DeadKeys = append(r.DeadKeys, fmt.Sprintf("%x %d %s", key, at, reason))
	return nil
}

func (r *Recorder) Missed(*batch.Batch, int, bool) error {
	r.LateCount++
	return nil
}

// CountStale implements operator.Collector.
func (r *Recorder) CountStale(int64) {}

func (r *Recorder) Dropped(timers int) { r.DroppedTimers += timers }

// Lines returns rows as text for comparison, sorted if their order is not defined.
func Lines(rows []Row, sorted bool) []string {
	out := make([]string, len(rows))
	for i, r := range rows {
		out[i] = r.String()
	}
	if sorted {
		slices.Sort(out)
	}
	return out
}

// Same fails the test if got and want differ.
func Same(t testing.TB, what string, got, want []string) {
	t.Helper()
	if len(got) == 0 && len(want) == 0 {
		return
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Fatalf("%s (-want +got):\n%s", what, d)
	}
}

// Sizes is a Collector that also records the sizes of the batches.
type Sizes struct {
	Recorder
	MaxBytes int64
	N        int
}

func (s *Sizes) Emit(b *batch.Batch) error {
	s.MaxBytes = max(s.MaxBytes, b.Bytes())
	s.N++
	return s.Recorder.Emit(b)
}

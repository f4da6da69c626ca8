package optest

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// Discard is a Collector that counts rows.
type Discard struct{ Rows int }

func (d *Discard) Emit(b *batch.Batch) error {
	d.Rows += b.Len()
	b.Release()
	return nil
}

func (d *Discard) Late(b *batch.Batch) error { return d.Emit(b) }

func (d *Discard) Dead(*batch.Batch, int, error) error { panic("unexpected dead letter") }

func (d *Discard) DeadKey([]byte, base.Time, error) error { panic("unexpected dead timer") }

func (d *Discard) Missed(*batch.Batch, int, bool) error { return nil }

// CountStale implements operator.Collector.
func (d *Discard) CountStale(int64) {}

func (d *Discard) Dropped(int) {}

// PerRow reports the benchmark's time per input row.
func PerRow(b *testing.B) {
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/BenchRows, "ns/row")
}

// BenchInput holds rows with a key, an integer and a time, as batches and as slices for a baseline
// loop.
type BenchInput struct {
	Feed    *Feed
	jitter  time.Duration
	span    int64 // microseconds
	Batches []*batch.Batch
	Strings []string
	Keys    []int64
	Values  []int64
	Times   []int64
}

// Run passes the batches to an operator, each followed by its watermark, and then ends the input.
func (in *BenchInput) Run(b *testing.B, op operator.Operator, out operator.Collector) {
	for k, x := range in.Batches {
		x.Retain()
		if err := op.Batch(0, x, out); err != nil {
			b.Fatal(err)
		}
		if err := op.Watermark(in.Watermark(k), out); err != nil {
			b.Fatal(err)
		}
	}
	if err := op.Watermark(base.EndOfTime, out); err != nil {
		b.Fatal(err)
	}
}

// Watermark returns the watermark after batch k: no later row is before it.
func (in *BenchInput) Watermark(k int) base.Time {
	return base.Time(int64(k+1)*BenchBatch*in.span/BenchRows - in.jitter.Microseconds())
}

// NewBenchInput returns rows spread evenly over span, each up to jitter out of order.
func NewBenchInput(b *testing.B, keyType arrow.DataType, keys int, span, jitter time.Duration) *BenchInput {
	r := rand.New(rand.NewPCG(1, 9))
	schema := arrow.NewSchema([]arrow.Field{{Name: "key", Type: keyType, Nullable: true},
		{Name: "v", Type: types.Int64, Nullable: true}}, nil)
	in := &BenchInput{Feed: NewFeed(b, schema, 0), jitter: jitter, span: span.Microseconds()}
	for k := range BenchBatches {
		rows := make([]Row, BenchBatch)
		for i := range rows {
			key, v := r.IntN(keys), r.Int64N(1_000_000)
			at := int64(k*BenchBatch+i) * span.Microseconds() / BenchRows
			if jitter > 0 {
				at -= r.Int64N(jitter.Microseconds())
			}
			rows[i] = Row{at, []any{int64(key), v}}
			in.Keys, in.Strings = append(in.Keys, int64(key)), append(in.Strings, fmt.Sprintf("key-%d", key))
			if keyType.ID() == arrow.STRING {
				rows[i].Vals[0] = in.Strings[len(in.Strings)-1]
			}
			in.Values, in.Times = append(in.Values, v), append(in.Times, at)
		}
		in.Batches = append(in.Batches, in.Feed.Batch(rows, nil))
	}
	return in
}

const (
	BenchBatch   = 4096
	BenchBatches = 64
	BenchRows    = BenchBatch * BenchBatches
)

package views_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/file"
	"github.com/sabot-stream/sabot/run"
	. "github.com/sabot-stream/sabot/view"
)

// numbers is a source of the rows 0, 1, 2, ...
type numbers struct{ n int64 }

type number struct{ K int64 }

func (numbers) Capabilities() connectors.SourceCapabilities { return connectors.SourceCapabilities{} }

func (s numbers) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	schema, err := structs.Schema(reflect.TypeFor[number]())
	return schema, []connectors.Split{{ID: "all", Bounded: true}}, err
}

func (s numbers) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	e, err := structs.NewEncoder[number]()
	return &numbersReader{n: s.n, schema: req.Schema, e: e}, err
}

type numbersReader struct {
	next, n int64
	schema  *arrow.Schema
	e       *structs.Encoder[number]
}

func (r *numbersReader) Read(ctx context.Context) (connectors.Chunk, error) {
	n := min(8192, r.n-r.next)
	for range n {
		r.e.Append(&number{r.next})
		r.next++
	}
	c := connectors.Chunk{After: connectors.Position(fmt.Sprint(r.next)), Done: float64(r.next) / float64(r.n)}
	if n > 0 {
		c.Rows = array.NewRecordBatch(r.schema, r.e.Flush(), n)
	}
	return c, nil // the source never ends, so that the state stays
}

func (r *numbersReader) Close() error { return nil }

// million returns a bucket with a job that keeps one value for each of a million keys.
func million(b *testing.B) objstore.Bucket {
	b.Helper()
	bucket, err := file.Open(b.TempDir(), file.Options{NoSync: true})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { bucket.Close() })
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	var seen atomic.Int64
	job := sabot.NewJob("seen")
	sabot.Process(job.Source("in", numbers{1 << 20}).KeyBy("k"), "all", func(p *sabot.Proc[int64, number, nothing]) {
		v := sabot.NewValue[int64](p, "v")
		w := sabot.NewValue[string](p, "w")
		p.OnRow(func(n number) error {
			v.Put(n.K * 3)
			w.Put(fmt.Sprint("the word of ", n.K))
			if seen.Add(1) == 1<<20 {
				cancel() // the final checkpoint contains all rows
			}
			return nil
		})
	}).Sink("none", callback.Committed(func(context.Context, connectors.OutputID, []nothing) error { return nil }))
	_, err = run.Run(ctx, job, run.Options{Store: bucket, Checkpoint: 200 * time.Millisecond})
	if ctx.Err() == nil {
		b.Fatal(err)
	}
	return bucket
}

// BenchmarkGet reads the values of some of a million keys from a folder, through a view that has
// already read the indexes and through one that is opened for each call.
func BenchmarkGet(b *testing.B) {
	bucket := million(b)
	open := func(b *testing.B) *View {
		v, err := Open(b.Context(), bucket, "seen")
		if err != nil {
			b.Fatal(err)
		}
		return v
	}
	r := rand.New(rand.NewPCG(1, 1))
	get := func(b *testing.B, v *View, n int) {
		keys := make([][]any, n)
		for i := range keys {
			keys[i] = []any{r.Int64N(1 << 20)}
		}
		rows, err := v.GetAll(b.Context(), "all", keys...)
		if err != nil {
			b.Fatal(err)
		}
		for i, of := range rows {
			if len(of) != 1 || of[0].Value("v") != keys[i][0].(int64)*3 {
				b.Fatalf("key %v has rows %v", keys[i], of)
			}
		}
	}
	for _, n := range []int{1, 100, 4096} {
		b.Run(fmt.Sprintf("keys=%d/open", n), func(b *testing.B) {
			for b.Loop() {
				v := open(b)
				get(b, v, n)
				v.Close()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/key")
		})
		b.Run(fmt.Sprintf("keys=%d", n), func(b *testing.B) {
			v := open(b)
			defer v.Close()
			get(b, v, 4096)
			for b.Loop() {
				get(b, v, n)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/key")
		})
	}
	b.Run("scan", func(b *testing.B) {
		v := open(b)
		defer v.Close()
		for b.Loop() {
			rows := int64(0)
			for rec, err := range v.Batches(b.Context(), "all") {
				if err != nil {
					b.Fatal(err)
				}
				rows += rec.NumRows()
			}
			if rows != 1<<20 {
				b.Fatalf("%d rows", rows)
			}
		}
		b.ReportMetric(float64(b.N)*(1<<20)/b.Elapsed().Seconds()/1e6, "Mrows/s")
	})
}

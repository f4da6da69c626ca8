package micro

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

type dueRow struct {
	Value   int64
	Created time.Time
}

type keyTotal struct {
	Key, Sum int64
	Created  time.Time
}

const (
	peakRows   = 4_000_000
	loaded     = 4 * time.Second // length of a round; the first quarter is warm-up
	quickLoad  = 600 * time.Millisecond
	checkpoint = time.Second
)

// benchLatency measures the source-to-sink latency of a running sum, at half of the job's peak rate
// and with one checkpoint per second. The baseline reads the same source into a Go map.
func benchLatency(quick bool, sink func(*sabot.Stream, *samples)) (*Comparison, error) {
	rows, long := int64(peakRows), loaded
	if quick {
		rows, long = quickRows, quickLoad
	}
	// Calibrate with an unthrottled run.
	full := &samples{}
	source := datagen.Source{Rows: rows, Splits: 2, Keys: jobKeys, Rate: 1e9}
	d, err := RunJob(context.Background(), sumJob(source, sink, full), checkpoint)
	if err := errors.Join(err, expect("rows", full.rows, int(rows))); err != nil {
		return nil, err
	}
	source.Rate = float64(rows) / d.Seconds() / 2
	source.Rows = int64(source.Rate * long.Seconds())
	return &Comparison{
		Sabot: func(ctx context.Context) ([]float64, error) {
			s := &samples{from: time.Now().Add(long / 4).UnixMicro()}
			_, err := RunJob(ctx, sumJob(source, sink, s), checkpoint)
			return s.quantiles(), errors.Join(err, expect("rows", s.rows, int(source.Rows)))
		},
		Baseline: func(ctx context.Context) ([]float64, error) {
			s := &samples{from: time.Now().Add(long / 4).UnixMicro()}
			err := sumByHand(ctx, source, s)
			return s.quantiles(), errors.Join(err, expect("rows", s.rows, int(source.Rows)))
		},
	}, nil
}

func sumJob(source datagen.Source, sink func(*sabot.Stream, *samples), to *samples) *sabot.Job {
	job := sabot.NewJob("sums")
	sink(sabot.Process(job.Source("rows", source).KeyBy("key"), "sums", func(p *sabot.Proc[int64, dueRow, keyTotal]) {
		sum := sabot.NewValue[int64](p, "sum")
		p.OnRow(func(r dueRow) error {
			s, _ := sum.Get()
			sum.Put(s + r.Value)
			p.Emit(keyTotal{p.Key(), s + r.Value, r.Created})
			return nil
		})
	}), to)
	return job
}

// sumByHand reads the splits round-robin and sums the values of each key.
func sumByHand(ctx context.Context, source datagen.Source, s *samples) error {
	env := connectors.Env{Now: clock.Real().Now}
	schema, splits, err := source.Describe(ctx, connectors.DescribeRequest{Env: env})
	if err != nil {
		return err
	}
	var readers []connectors.Reader
	for _, split := range splits {
		r, err := source.Open(ctx, connectors.OpenRequest{Env: env, Schema: schema, Split: split})
		if err != nil {
			return err
		}
		readers = append(readers, r)
	}
	key, value := schema.FieldIndices("key")[0], schema.FieldIndices("value")[0]
	totals := map[int64]int64{}
	for len(readers) > 0 {
		r := readers[0]
		readers = readers[1:]
		chunk, err := r.Read(ctx)
		switch {
		case errors.Is(err, io.EOF):
			if err := r.Close(); err != nil {
				return err
			}
			continue
		case err != nil:
			return err
		}
		readers = append(readers, r)
		if chunk.Rows == nil {
			continue
		}
		keys, values := ints(chunk.Rows, key), ints(chunk.Rows, value)
		for i, k := range keys {
			totals[k] += values[i]
		}
		s.record(chunk.Rows)
		chunk.Rows.Release()
	}
	return nil
}

// ints returns the values of an integer or timestamp column.
func ints(b arrow.RecordBatch, col int) []int64 {
	return arrow.GetValues[int64](b.Column(col).Data(), 1)
}

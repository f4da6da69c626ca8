package inputs

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// remark is a row of a Parquet file. Some have no event time, and for some the filter fails.
type remark struct {
	At   *time.Time
	N    int64
	Text string
}

func (r remark) String() string { return fmt.Sprint(r.At.UTC(), r.N, r.Text) }

// outputsOf collects rows by output, so that an output that is published again counts once.
type outputsOf[T any] struct {
	mu  sync.Mutex
	all map[string][]string
}

func (o *outputsOf[T]) sink() connectors.Sink {
	o.all = map[string][]string{}
	return callback.Committed(func(_ context.Context, id connectors.OutputID, rows []T) error {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.all[id.String()] = nil
		for _, r := range rows {
			o.all[id.String()] = append(o.all[id.String()], fmt.Sprintf("%+v", r))
		}
		return nil
	})
}

func (o *outputsOf[T]) rows() (out []string) {
	for _, rows := range o.all {
		out = append(out, rows...)
	}
	return out
}

// A filter that decides which rows of a Parquet file are read changes neither the results nor the dead letters, with their
// columns and row numbers, wherever the job resumes.
func TestFilterOfParquetKeepsDeadLetters(t *testing.T) {
	dir := t.TempDir()
	write := sabot.NewJob("write")
	sabot.Map(write.Source("measures", runtest.Metering{Rows: 3000}), "remark", func(m runtest.Measure) (remark, error) {
		r := remark{At: &m.At, N: m.Value % 97, Text: strings.Repeat(m.Meter, int(m.Value))}
		if m.Value%50 == 0 {
			r.At = nil
		}
		return r, nil
	}).Sink("out", file.Sink{URL: dir, Format: file.Parquet})
	if _, err := run.Run(t.Context(), write, run.Options{Store: mem.New(), Lanes: 1}); err != nil {
		t.Fatal(err)
	}

	results := map[bool][]string{}
	for _, whole := range []bool{false, true} {
		var disabled []string
		if whole {
			disabled = []string{"predicate-pushdown"}
		}
		var kept outputsOf[remark]
		var dead outputsOf[struct{ Letter string }]
		keptSink, deadSink, bucket := kept.sink(), dead.sink(), mem.New()
		for life := 0; ; life++ {
			job := sabot.NewJob("filter")
			job.DeadLetters(deadSink)
			rows := job.Source("readings", file.Source{URL: filepath.Join(dir, "*.parquet"), Like: remark{}}, sabot.EventTime("at"))
			rows.Filter(sabot.Lit(100).Div(sabot.Col("n")).Gt(20)).Sink("out", keptSink)
			abort := make(chan struct{})
			if life < 4 {
				time.AfterFunc(60*time.Millisecond, func() { close(abort) })
			}
			_, err := run.Run(t.Context(), job, run.Options{Store: bucket, Checkpoint: time.Millisecond, Rate: 40_000, MaxBad: 1,
				Abort: abort, DisableRules: disabled})
			if err == nil {
				break
			}
			if !errors.Is(err, run.ErrAborted) {
				t.Fatal(err)
			}
		}
		results[whole] = append(kept.rows(), dead.rows()...)
		slices.Sort(results[whole])
		if len(kept.rows()) < 100 || len(dead.rows()) < 100 {
			t.Errorf("%d rows and %d dead letters prove little", len(kept.rows()), len(dead.rows()))
		}
	}
	runtest.SameRows(t, "results and dead letters", results[true], results[false])
}

// A reader of Parquet leaves out rows that the filter behind it would drop. They count as rows that the
// filter has seen.
func TestFilterCountsAllRows(t *testing.T) {
	type flight struct {
		Origin string
		Delay  *int64
	}
	rows := 0
	job := sabot.NewJob("late")
	job.Source("flights", file.Source{URL: "../../../testdata/flights.parquet"}, sabot.EventTime("date")).
		Filter(sabot.Col("delay").Gt(600)).
		Sink("out", callback.Committed(func(_ context.Context, _ connectors.OutputID, fs []flight) error {
			for _, f := range fs {
				rows++
				if f.Delay == nil || *f.Delay <= 600 || f.Origin == "" {
					t.Errorf("the filter has let %+v pass", f)
				}
			}
			return nil
		}))
	bucket := mem.New()
	if _, err := run.Run(t.Context(), job, run.Options{Store: bucket, Lanes: 1, Checkpoint: time.Second}); err != nil {
		t.Fatal(err)
	}
	manifest, _, err := (checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("late")}).Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range manifest.Operators {
		want := [2]int64{150_000, 150_000} // the source's counts
		switch o.Name {
		case "out":
			want = [2]int64{int64(rows), 0}
		case "flights":
		default:
			want[1] = int64(rows)
		}
		if rows == 0 || o.RowsIn != want[0] || o.RowsOut != want[1] {
			t.Errorf("%s counts %d rows in and %d out, want %d", o.Name, o.RowsIn, o.RowsOut, want)
		}
	}
}

package alltypes

import (
	"slices"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

// A view returns exactly its input, with a scan, with a lookup of all keys, and from its history.
func TestViewsOfEveryType(t *testing.T) {
	tier.Integration(t)
	for _, d := range types.All() {
		t.Run(d.Name, func(t *testing.T) {
			t.Parallel()
			in, job, bucket := input(d, false), sabot.NewJob(jobName), mem.New()
			rows := job.Source("in", source{rows: in})
			rows.View("keyed", "k").History(time.Hour)
			rows.View("whole").History(time.Hour)
			if _, err := run.Run(t.Context(), job, run.Options{Store: bucket, Lanes: 2, Partitions: 2}); err != nil {
				t.Fatal(err)
			}
			state, err := view.Open(t.Context(), bucket, jobName)
			if err != nil {
				t.Fatal(err)
			}
			defer state.Close()
			views, err := state.Materialized()
			if err != nil || len(views) != 2 {
				t.Fatalf("the job has %d views: %v", len(views), err)
			}
			for _, m := range views {
				checkView(t, m, in)
				checkHistory(t, state, m, in)
			}
		})
	}
}

func checkView(t *testing.T, m *view.Materialized, in arrow.RecordBatch) {
	var columns []string
	for i, f := range m.Schema.Fields() {
		columns = append(columns, f.Name)
		if !arrow.TypeEqual(f.Type, in.Column(i).DataType()) {
			t.Errorf("view %s: column %s has the type %s, want %s", m.Name, f.Name, f.Type, in.Column(i).DataType())
		}
	}
	scan, lookup := m.Scan(t.Context(), columns...), m.Lookup(t.Context(), in.Columns()[:len(m.Key)], columns...)
	for i, read := range []func(func(arrow.RecordBatch, error) bool){scan, lookup} {
		var got []string
		for rows, err := range read {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, rowsOf(rows)...)
		}
		if want := slices.Sorted(slices.Values(rowsOf(in))); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
			t.Errorf("view %s, read %d: got %q, want %q", m.Name, i, got, want)
		}
	}
}

func checkHistory(t *testing.T, state *view.View, m *view.Materialized, in arrow.RecordBatch) {
	followed := []view.Followed{{Name: m.Name, Columns: m.Schema.Fields()}}
	read := func() (got []string, end view.Cursor) {
		f := view.NewFollower(state, followed, 100)
		defer f.Close()
		for {
			step, err := f.Next(t.Context())
			switch {
			case err != nil:
				t.Fatal(err)
			case step == nil:
				return slices.Sorted(slices.Values(got)), f.Cursor(0)
			case step.Rows != nil:
				got = append(got, rowsOf(step.Rows)...)
			}
		}
	}
	copied, end := read()
	followed[0].From = view.Cursor{Log: end.Log} // before the first checkpoint
	logged, _ := read()
	if want := slices.Sorted(slices.Values(rowsOf(in))); !slices.Equal(copied, want) || !slices.Equal(logged, want) {
		t.Errorf("view %s: the copy has %q and the log %q, want %q", m.Name, copied, logged, want)
	}
}

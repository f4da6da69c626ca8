package alltypes

import (
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

// A view returns exactly its input, with a scan and with a lookup of all keys.
func TestViewsOfEveryType(t *testing.T) {
	tier.Integration(t)
	for _, d := range types.All() {
		t.Run(d.Name, func(t *testing.T) {
			t.Parallel()
			in, job, bucket := input(d, false), sabot.NewJob(jobName), mem.New()
			rows := job.Source("in", source{rows: in})
			rows.View("keyed", "k")
			rows.View("whole")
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

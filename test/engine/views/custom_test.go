package views_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

// The accumulators of custom aggregates are readable without the program.
func TestCustomAggregates(t *testing.T) {
	type mean struct {
		Sum float64
		N   int64
	}
	in := filepath.Join(t.TempDir(), "in.csv")
	if err := os.WriteFile(in, []byte("shop,cents\na,3\na,4\nb,\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	job := sabot.NewJob("sales")
	job.Source("sales", file.Source{URL: in, Like: struct {
		Shop  string
		Cents *int64
	}{}}).KeyBy("shop").Aggregate("totals",
		sabot.Custom("cents", sabot.Aggregator[int64, mean, float64]{
			Add:    func(m mean, v int64) mean { return mean{m.Sum + float64(v), m.N + 1} },
			Result: func(m mean) float64 { return m.Sum / float64(m.N) },
		}).As("mean"),
		sabot.Custom("cents", sabot.Aggregator[int64, float64, float64]{
			Add:    func(sum float64, v int64) float64 { return sum + float64(v) },
			Result: func(sum float64) float64 { return sum },
		}).As("sum"),
		sabot.Custom("cents", sabot.Aggregator[int64, int64, int64]{
			Add:    func(most, v int64) int64 { return max(most, v) },
			Result: func(most int64) int64 { return most },
		}).As("most")).
		Final("final").Sink("out", file.Sink{URL: t.TempDir(), Format: file.CSV})
	bucket := mem.New()
	if _, err := run.Run(t.Context(), job, run.Options{Store: bucket}); err != nil {
		t.Fatal(err)
	}
	v, err := view.Open(t.Context(), bucket, "sales")
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	var got []string
	for rec, err := range v.Batches(t.Context(), "totals") {
		if err != nil {
			t.Fatal(err)
		}
		rows, err := view.ReadableRows(rec)
		if err != nil {
			t.Fatal(err)
		}
		for i := range int(rows.NumRows()) {
			var line []string
			for _, c := range rows.Columns() {
				line = append(line, c.ValueStr(i))
			}
			got = append(got, strings.Join(line, " "))
		}
	}
	slices.Sort(got)
	if want := []string{`a {"N":2,"Sum":7} 7 4`, "b (null) (null) (null)"}; !slices.Equal(got, want) {
		t.Errorf("the table has %q, want %q", got, want)
	}
}

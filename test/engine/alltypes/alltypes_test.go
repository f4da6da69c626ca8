package alltypes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

// A new entry in the type table is covered without a change to this package.
func TestEveryType(t *testing.T) {
	tier.Integration(t)
	references := map[int]results{} // by the number of samples
	for _, d := range types.All() {
		n := len(d.Samples)
		if references[n] == nil {
			references[n] = runWithRestart(t, standIn(n), true)
		}
		reference, ordered := references[n], types.Orderable(d.Type)
		if !ordered {
			reference = runWithRestart(t, standIn(n), false)
		}
		t.Run(d.Name, func(t *testing.T) {
			t.Parallel()
			t.Run("parsers", func(t *testing.T) { testParsersAgree(t, d) })
			t.Run("messages", func(t *testing.T) { testMessageFormats(t, d) })
			t.Run("files", func(t *testing.T) { testFileFormats(t, d) })
			if types.CheckComparable(d.Type) != nil {
				return // the job groups and joins by the type; TestViewsOfEveryType stores it
			}
			t.Run("operators", func(t *testing.T) {
				d := inKeyForm(d)
				got := runWithRestart(t, d, ordered)
				for name, rows := range reference {
					wantRows(t, name, got[name], substitute(rows, d))
				}
			})
		})
	}
}

// inKeyForm returns d with the spellings of its samples that keys have.
func inKeyForm(d *types.Descriptor) *types.Descriptor {
	if !types.HasKeyForm(d.Type) {
		return d
	}
	keys := *d
	keys.Samples = nil
	for _, s := range d.Samples {
		key := types.AppendKeyForm(nil, d.Type, vector.ValueAt(parsed(d.Type, s), 0).Bytes)
		keys.Samples = append(keys.Samples, types.Format(d.Type, types.Value{Bytes: string(key)}))
	}
	return &keys
}

// Nested types of any shape behave like integers in the same order.
func TestRandomNestedTypes(t *testing.T) {
	tier.Integration(t)
	const samples = 5
	reference, seeds := runWithRestart(t, standIn(samples), true), uint64(3)
	if tier.IsFull() {
		seeds = 60
	}
	for seed := range seeds {
		g := nestedtest.New(seed)
		g.Leaves = slices.DeleteFunc(g.Leaves, func(t arrow.DataType) bool {
			return types.HasKeyForm(t) || types.CheckComparable(t) != nil
		})
		g.Samples = func(t arrow.DataType) []string { // collect would write these as null
			return slices.DeleteFunc(slices.Clone(types.Describe(t).Samples), func(s string) bool {
				return strings.HasSuffix(s, "Inf") || s == "NaN"
			})
		}
		var d types.Descriptor
		for len(d.Samples) < samples {
			v, distinct := vector.Of(g.Batch(g.Schema(1), samples).Column(0)), map[string]bool{}
			for i := range v.Len {
				distinct[v.String(i)] = true
			}
			d = types.Descriptor{Name: types.Name(v.Type), Type: v.Type}
			for _, s := range slices.Sorted(maps.Keys(distinct)) {
				if v.Nulls == nil {
					d.Samples = append(d.Samples, types.Format(v.Type, types.Value{Bytes: s}))
				}
			}
		}
		got := runWithRestart(t, &d, true)
		for name, rows := range reference {
			wantRows(t, d.Name+": "+name, got[name], substitute(rows, &d))
		}
	}
}

// results holds the rows of each sink and state table, with cells joined by "|".
type results map[string][]string

// standIn returns int64 with n ascending samples that occur nowhere else in the results.
func standIn(n int) *types.Descriptor {
	d := *types.Describe(types.Int64)
	d.Samples = nil
	for i := range n {
		d.Samples = append(d.Samples, fmt.Sprint(777_000+i))
	}
	return &d
}

// substitute replaces the samples of the stand-in with the samples of d.
func substitute(rows []string, d *types.Descriptor) []string {
	var pairs []string
	for i, old := range standIn(len(d.Samples)).Samples {
		c := parsed(d.Type, d.Samples[i])
		element, _ := text.Format(c, 0) // collect returns a JSON list
		pairs = append(pairs, "["+old, "["+element, ","+old, ","+element, old, cell(c, 0))
	}
	replacer, out := strings.NewReplacer(pairs...), make([]string, len(rows))
	for i, row := range rows {
		out[i] = replacer.Replace(row)
	}
	return out
}

func wantRows(t *testing.T, name string, got, want []string) {
	t.Helper()
	if diff := cmp.Diff(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(got))); diff != "" {
		t.Errorf("%s (-want +got):\n%.1500s", name, diff)
	}
}

// runWithRestart runs the job over half of the input, reads its state, and resumes it from the
// bucket for the other half.
func runWithRestart(t *testing.T, d *types.Descriptor, ordered bool) results {
	out, sinks := results{}, map[string]*sink{}
	options := run.Options{Store: mem.New(), Lanes: 2, Partitions: 2, Checkpoint: 20 * time.Millisecond}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	if _, err := run.Run(ctx, everyOperator(t, d, ordered, sinks, stop), options); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	readState(t, options.Store, out)
	if _, err := run.Run(t.Context(), everyOperator(t, d, ordered, sinks, nil), options); err != nil {
		t.Fatal(err)
	}
	for name, s := range sinks {
		out["sink "+name] = s.rows()
		if len(s.rows()) == 0 {
			t.Errorf("sink %s is empty", name)
		}
	}
	return out
}

// readState scans every table, and looks each key up again by its printed form.
func readState(t *testing.T, bucket objstore.Bucket, out results) {
	v, err := view.Open(t.Context(), bucket, jobName)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	for _, table := range v.Tables() {
		var keys [][]any
		for rec, err := range v.Batches(t.Context(), table.Name) {
			if err != nil {
				t.Fatal(err)
			}
			out["table "+table.Name] = append(out["table "+table.Name], rowsOf(sortColumns(rec))...)
			for i := range int(rec.NumRows()) {
				printed := make([]string, len(table.Key))
				for k := range printed {
					printed[k] = view.Text(rec.Column(k), i)
				}
				key, err := table.ParseKey(printed...)
				if err != nil {
					t.Fatal(err)
				}
				keys = append(keys, key)
			}
		}
		found, err := v.GetAll(t.Context(), table.Name, keys...)
		if i := slices.IndexFunc(found, func(rows []view.Row) bool { return len(rows) == 0 }); err != nil || i >= 0 {
			t.Errorf("table %s: key %d of %v was not found: %v", table.Name, i, keys, err)
		}
	}
	if len(out) == 0 {
		t.Error("the job has no state at the restart")
	}
}

// sortColumns orders the columns by name. A table lists them in storage order, which depends on
// their layouts.
func sortColumns(rec arrow.RecordBatch) arrow.RecordBatch {
	order := make([]int, rec.NumCols())
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return strings.Compare(rec.ColumnName(a), rec.ColumnName(b)) })
	var fields []arrow.Field
	var cols []arrow.Array
	for _, i := range order {
		fields, cols = append(fields, rec.Schema().Field(i)), append(cols, rec.Column(i))
	}
	return array.NewRecordBatch(arrow.NewSchema(fields, nil), cols, rec.NumRows())
}

package edits

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/view"
)

const editedSources = `sources:
  in: {file: {url: DIR/in, columns: {k: string, n: int64, m: int64}, watch: 1s}}
  kinds: {file: {url: DIR/kinds, columns: {k: string, size: int64, weight: int64}, watch: 1s}}
views: {kinds: {from: kinds}, v: {from: last}}
operators:
`

// newViewEdit runs a YAML job whose view v shows the operator last, and then adds input.
func newViewEdit(t *testing.T, operators string) *runtest.Workspace {
	w := runtest.NewWorkspace(t, editedSources+operators, map[string]string{
		"in/1.csv":    "k,n,m\na,1,10\na,2,20\nb,3,30\nc,0,5\n",
		"kinds/1.csv": "k,size,weight\na,1,7\nb,2,8\n",
		"more/1.csv":  "k,n,m\na,9,90\n",
	})
	w.Expect("run --until-idle", 0)
	w.Put("in/2.csv", "k,n,m\na,4,40\nb,1,50\n")
	return w
}

// rowsOfView returns the sorted rows of the view v.
func rowsOfView(w *runtest.Workspace) (rows []string) {
	w.Helper()
	state, err := view.Open(w.Context(), w.Store(), "j")
	w.Check(err)
	defer state.Close()
	views, err := state.Materialized()
	w.Check(err)
	v := views[slices.IndexFunc(views, func(v *view.Materialized) bool { return v.Name == "v" })]
	var columns []string
	for _, f := range v.Schema.Fields() {
		columns = append(columns, f.Name)
	}
	copies := map[string]int{}
	for batch, err := range v.Scan(w.Context(), columns...) {
		w.Check(err)
		runtest.ApplyStep(copies, &view.Step{Rows: batch})
	}
	for row, n := range copies {
		rows = append(rows, slices.Repeat([]string{row}, n)...)
	}
	slices.Sort(rows)
	return rows
}

// rowsOfFreshRun returns the rows that the view v has if the job starts in an empty bucket.
func rowsOfFreshRun(w *runtest.Workspace) []string {
	w.Helper()
	fresh := *w
	fresh.Remote = w.TempDir()
	fresh.Expect("run --until-idle --existing-output=adopt", 0)
	return rowsOfView(&fresh)
}

func wantView(w *runtest.Workspace, want []string) {
	w.Helper()
	if got := rowsOfView(w); !slices.Equal(got, want) || len(want) == 0 {
		w.Errorf("the view has %q, want %q", got, want)
	}
}

func editAll(w *runtest.Workspace, pairs []string) {
	w.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(w.Text, pair[0]) {
			w.Fatalf("the job has no %q", pair[0])
		}
		w.Edit(pair[0], pair[1])
	}
}

const (
	summed = `  a: {from: in, filter: n > 0, add: {x: n * 2}}
  b: {from: a, filter: m < 45}
  last: {from: b, key_by: [k], aggregate: {total: sum(x), most: max(m)}}`
	joined = `  j: {join: [in, kinds], on: k, where: n >= size, select: {k: k, n: n, size: size}}
  last: {from: j, key_by: [k], aggregate: {total: sum(n * size)}}`
	ranked = `  top: {from: in, key_by: [k], top: {n: 2, by: [n desc]}}
  last: {from: top, select: [k, n]}`
	selected = `  a: {from: in, filter: n > 0}
  last: {from: a, filter: m < 45, select: [k, n]}`
	windowed = `  a: {from: in, filter: n > 0, add: {at: "to_timestamp(m * 90)"}, event_time: {column: at, max_delay: 1m}}
  hourly: {from: a, key_by: [k], window: {tumbling: 10m}, aggregate: {total: sum(n), most: max(m)}}
  last: {from: hourly, key_by: [k], aggregate: {all: sum(total)}}`
	chained = `  sums: {from: in, key_by: [k], aggregate: {total: sum(n), most: max(m)}}
  last: {from: sums, aggregate: {all: sum(total)}}`
)

// After an edit, a view has the rows of a fresh run of the new job. If its input is gone, the edit
// needs consent once, unless it computes the same rows.
func TestEditedViewsEqualAFreshRun(t *testing.T) {
	tier.Integration(t)
	for _, c := range []struct {
		name, operators string
		edits           []string // pairs of old and new text
		rereads         bool     // no state has the rows that the view needs
	}{
		{"filter", summed, []string{"n > 0", "n > 1"}, true},
		{"removed filter", summed, []string{"filter: n > 0, ", ""}, true},
		{"map", summed, []string{"n * 2", "n * 3"}, true},
		{"added aggregate", summed, []string{"max(m)", "max(m), c: count()"}, true},
		{"type of a source", summed, []string{"n: int64", "n: float64"}, true},
		{"narrower maximum", strings.Replace(summed, "sum(x)", "count()", 1), []string{"m: int64", "m: int32"}, true},
		{"new operator", summed, []string{"  a: {from: in,", "  d: {from: in, dedupe: {by: [k, n]}}\n  a: {from: d,"}, true},
		{"join condition", joined, []string{"n >= size", "n > size"}, true},
		{"selection of a join", joined, []string{"size: size}", "size: weight}"}, true},
		{"column after top", ranked, []string{"[k, n]", "[k, n, m]"}, true},
		{"two aggregations", chained, []string{"sums: {from: in,", "sums: {from: in, filter: n > 1,"}, true},
		{"windows", windowed, []string{"n > 0", "n <> 2"}, true},
		{"view without rows", strings.Replace(selected, "n > 0", "n > 3", 1), []string{"n > 3", "n > 2"}, true},

		{"reordered filters", summed, []string{"m < 45", "n > 0", "n > 0", "m < 45"}, false},
		{"merged filters", selected, []string{"filter: m < 45, ", "", "n > 0", "m < 45 and n > 0"}, false},
		{"renamed step", summed, []string{"  a:", "  z:", "from: a,", "from: z,"}, false},
		{"dropped aggregate", summed, []string{", most: max(m)", ""}, false},
		{"renamed aggregate", summed, []string{"total:", "twice:"}, false},
		{"dropped aggregate of a window", windowed, []string{", most: max(m)", ""}, false},
		{"unused column", summed, []string{"x: n * 2", "x: n * 2, y: n + m"}, false},
		{"unused aggregate", chained, []string{"max(m)", "max(m), c: count()"}, false},
		{"aggregate of a changelog", chained, []string{"sum(total)", "sum(total), top: max(most)"}, false},
		{"filter after the state", ranked, []string{"from: top,", "from: top, filter: n > 1,"}, false},
		{"new branch of a union", summed, []string{"a: {from: in,", "a: {from: [in, more],", "sources:",
			"sources:\n  more: {file: {url: DIR/more, columns: {k: string, n: int64, m: int64}, watch: 1s}}"}, true},
	} {
		t.Run(c.name+"/input exists", func(t *testing.T) {
			w := newViewEdit(t, c.operators)
			editAll(w, c.edits)
			said := w.Expect("run --until-idle", 0)
			if rebuilds := strings.Contains(said, "it is read again"); rebuilds != c.rereads {
				t.Errorf("rebuilt: %t, want the opposite:\n%s", rebuilds, said)
			}
			wantView(w, rowsOfFreshRun(w))
		})
		t.Run(c.name+"/input is gone", func(t *testing.T) {
			w := newViewEdit(t, c.operators)
			editAll(w, c.edits)
			want := rowsOfFreshRun(w)
			w.Check(os.Remove(w.Dir + "/in/1.csv"))
			if !c.rereads {
				w.Expect("run --until-idle", 0)
				wantView(w, want)
				return
			}
			w.Expect("run --until-idle", 2, "it is built again, and may lack", "--allow-state-loss")
			w.Expect("run --until-idle --allow-state-loss", 0)
			w.Edit("watch: 1s}}\nviews", "watch: 1s}}\nsinks: {out: {from: kinds, "+runtest.JSONSink+"}}\nviews")
			w.Expect("run --until-idle", 0, `new: "out"`)
			wantView(w, rowsOfFreshRun(w))
		})
	}
}

// An edit applies to new rows only while no view depends on it. A later view must not start from
// that state.
func TestAViewDoesNotStartFromInexactState(t *testing.T) {
	w := newViewEdit(t, summed+"\n  sums: {from: b, key_by: [k], aggregate: {s: sum(n)}}\n"+
		"sinks: {log: {from: sums, file: {url: DIR/log, format: jsonl, changes: true}}}")
	for _, edit := range [][]string{
		{"s: sum(n)", "s: sum(n), c: count()"},
		{"c: count()", "number: count()"},
		{"sinks:", "  exact: {from: sums, select: [k, s]}\nsinks:", "v: {", "exact: {from: exact}, v: {"},
	} {
		editAll(w, edit)
		if said := w.Expect("run --until-idle --allow-state-loss", 0); strings.Contains(said, "it is read again") {
			t.Fatalf("the edit %q has caused a rebuild:\n%s", edit, said)
		}
	}
	w.Edit("v: {from: last}", "old: {from: last}, v: {from: sums}")
	w.Text, _, _ = strings.Cut(w.Text, "sinks:") // a log cannot be rebuilt
	w.Expect("run --until-idle", 0, "it is read again")
	wantView(w, rowsOfFreshRun(w))
}

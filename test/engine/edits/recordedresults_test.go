package edits

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/view"
)

// results is what a user can see of a job. Each map is indexed by the names that the user has
// chosen.
type results struct {
	views    map[string]wholeResult
	tables   map[string]wholeResult // the destinations of sinks with a key
	appended map[string][]string    // the sorted lines in each folder under DIR/out
}

// wholeResult is the content of a view or of a table with a key.
type wholeResult struct {
	// identity changes whenever the rows are replaced as a whole. For a view, it is the log in the
	// cursor of a follower. For a table, it is the number of truncations.
	identity string
	columns  []string // of a view
	rows     []string // sorted
	indexes  []string
}

func (j *recordedJob) results() results {
	r := results{views: j.views(), tables: map[string]wholeResult{}, appended: map[string][]string{}}
	for name, table := range j.keyed.all() {
		r.tables[name] = table.content()
	}
	compact := strings.NewReplacer(`"`, "", ":", "=", ",", " ", "{", "", "}", "")
	for _, path := range j.glob(j.dir + "/out/*/*.jsonl") {
		content, err := os.ReadFile(path)
		j.check(err)
		name := filepath.Base(filepath.Dir(path))
		for line := range strings.Lines(string(content)) {
			r.appended[name] = append(r.appended[name], compact.Replace(strings.TrimSpace(line)))
		}
		slices.Sort(r.appended[name])
	}
	return r
}

func (j *recordedJob) views() map[string]wholeResult {
	state, err := view.Open(j.t.Context(), j.options.Store, "shop")
	j.check(err)
	defer state.Close()
	materialized, err := state.Materialized()
	j.check(err)
	views := map[string]wholeResult{}
	for _, v := range materialized {
		cursor, _, err := v.LastChange()
		j.check(err)
		var columns []string
		for _, field := range v.Schema.Fields() {
			columns = append(columns, field.Name)
		}
		result := wholeResult{identity: cursor.Log, columns: columns}
		for batch, err := range v.Scan(j.t.Context(), columns...) {
			j.check(err)
			for row := range int(batch.NumRows()) {
				result.rows = append(result.rows, formatRow(batch, row, columns))
			}
		}
		slices.Sort(result.rows)
		for _, index := range v.Indexes() {
			result.indexes = append(result.indexes, j.describeIndex(index, columns))
		}
		views[v.Name] = result
	}
	return views
}

// describeIndex returns the name of an index, and its rows in order.
func (j *recordedJob) describeIndex(index *view.Index, columns []string) string {
	var rows []string
	for batch, err := range index.Read(j.t.Context(), []view.IndexRange{{}}, columns...) {
		j.check(err)
		for row := range int(batch.NumRows()) {
			rows = append(rows, formatRow(batch, row, columns))
		}
	}
	return index.Name + ": " + formatRows(rows)
}

func formatRow(batch arrow.RecordBatch, row int, columns []string) string {
	var values []string
	for _, name := range columns {
		column := batch.Column(batch.Schema().FieldIndices(name)[0])
		values = append(values, name+"="+view.Text(column, row))
	}
	return strings.Join(values, " ")
}

func formatRows(rows []string) string { return cmp.Or(strings.Join(rows, " | "), "no rows") }

// describeResults says what has become of each result. fresh has the results of a job that has
// always had the new text, and has read all input.
func describeResults(before, after, fresh results) string {
	var out strings.Builder
	describe := func(title, fate string, rows, want []string) {
		fmt.Fprintf(&out, "  %s, %s: %s\n", title, fate, formatRows(rows))
		if !slices.Equal(rows, want) {
			fmt.Fprintf(&out, "    DIFFERS from its query: %s\n", formatRows(want))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after.views)) {
		v := after.views[name]
		describe("view "+name, fateOfView(before, name, v), v.rows, fresh.views[name].rows)
		for _, index := range v.indexes {
			fmt.Fprintf(&out, "    index %s\n", index)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before.views)) {
		if _, exists := after.views[name]; !exists {
			fmt.Fprintf(&out, "  view %s, gone\n", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after.tables)) {
		table := after.tables[name]
		want, isWritten := fresh.tables[name]
		if isWritten {
			describe("table "+name, fateOfTable(before, name, table), table.rows, want.rows)
		} else {
			fmt.Fprintf(&out, "  table %s, no longer written: %s\n", name, formatRows(table.rows))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after.appended)) {
		gained := without(after.appended[name], before.appended[name])
		fmt.Fprintf(&out, "  folder %s, gains: %s\n", name, formatRows(gained))
	}
	for _, name := range slices.Sorted(maps.Keys(before.appended)) {
		if lost := without(before.appended[name], after.appended[name]); len(lost) > 0 {
			fmt.Fprintf(&out, "  folder %s, LOSES: %s\n", name, formatRows(lost))
		}
	}
	return out.String()
}

func fateOfView(before results, name string, v wholeResult) string {
	earlier, existed := before.views[name]
	if existed && earlier.identity == v.identity {
		return "kept"
	}
	for _, other := range slices.Sorted(maps.Keys(before.views)) {
		if before.views[other].identity == v.identity {
			return "kept from " + other
		}
	}
	switch {
	case !existed:
		return "new"
	case !slices.Equal(earlier.columns, v.columns):
		// Other columns begin another log, even if the state is kept. Expired input reveals whether
		// it is.
		return "has other columns"
	}
	return "built again"
}

func fateOfTable(before results, name string, table wholeResult) string {
	earlier, existed := before.tables[name]
	switch {
	case !existed:
		return "new"
	case earlier.identity == table.identity:
		return "kept"
	}
	return "built again"
}

// without returns the difference of two multisets.
func without(rows, removed []string) []string {
	rows = slices.Clone(rows)
	for _, row := range removed {
		if i := slices.Index(rows, row); i >= 0 {
			rows = slices.Delete(rows, i, i+1)
		}
	}
	return rows
}

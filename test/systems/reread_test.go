package systems

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/view"
)

// newTotals runs a YAML job whose view and table aggregate a folder.
func newTotals(t *testing.T) *runtest.Workspace {
	w := newWorkspace(t, `sources: {in: {file: {url: DIR/in, columns: {k: string, n: int64}, watch: 1s}}}
operators: {sums: {from: in, key_by: [k], aggregate: {total: max(n)}}}
views: {totals: {from: sums}}
sinks: {lake: {from: sums, iceberg: {url: DIR/lake, key: [k]}}}`, map[string]string{"in/1.csv": "k,n\na,1\na,2\nb,3\n"})
	w.Expect("run --until-idle", 0)
	return w
}

// wantRows compares a column of a view, in sorted order.
func wantRows(c *runtest.Workspace, name, column, want string) {
	c.Helper()
	state, err := view.Open(c.Context(), c.Store(), "j")
	c.Check(err)
	defer state.Close()
	views, err := state.Materialized()
	c.Check(err)
	var got []string
	i := slices.IndexFunc(views, func(v *view.Materialized) bool { return v.Name == name })
	for rows, err := range views[i].Scan(c.Context(), column) {
		c.Check(err)
		for row := range int(rows.NumRows()) {
			got = append(got, view.Text(rows.Column(0), row))
		}
	}
	slices.Sort(got)
	if strings.Join(got, " ") != want {
		c.Errorf("the view %s has %q, want %q", name, got, want)
	}
}

func TestAJobFileIsRebuiltFromInputThatStillExists(t *testing.T) {
	c := newTotals(t)
	c.Edit("max(n)", "min(n)")
	c.Expect("plan --diff", 0, "it is built again", "are replaced")
	c.Expect("run --until-idle", 0, "it is read again")
	wantRows(c, "totals", "total", "1 3")

	c.Edit("views: {", "views: {all: {from: in}, ")
	c.Put("in/2.csv", "k,n\nc,4\n")
	c.Expect("run --until-idle", 0)
	wantRows(c, "all", "n", "1 2 3 4")
	wantRows(c, "totals", "total", "1 3 4")
}

func TestAJobFileIsNotRebuiltAtALoss(t *testing.T) {
	for name, prepare := range map[string]func(*runtest.Workspace){
		"a file is gone": func(c *runtest.Workspace) {
			c.Put("in/2.csv", "k,n\nb,4\n")
			c.Check(os.Remove(c.Dir + "/in/1.csv"))
		},
		"all files are gone": func(c *runtest.Workspace) { c.Check(os.Remove(c.Dir + "/in/1.csv")) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newTotals(t)
			prepare(c)
			c.Edit("max(n)", "min(n)")
			c.Expect("run --until-idle", 2, "--allow-state-loss")
			wantRows(c, "totals", "total", "2 3")
		})
	}
}

func TestAKeyedSinkOfAJobFileGetsTheRowsOfItsNewQuery(t *testing.T) {
	tier.Integration(t)
	server := servertest.StartPostgres(t)
	for name, c := range map[string]struct {
		expires   bool
		said, sum string
	}{
		"the input exists":  {false, "in its destination are replaced", "5"},
		"the input is gone": {true, "will not have exactly the rows of the new query", "6"},
	} {
		t.Run(name, func(t *testing.T) {
			db := server.Database(t)
			w := newWorkspace(t, `sources: {in: {file: {url: DIR/in, columns: {k: string, n: int64}, watch: 1s}}}
operators: {sums: {from: in, filter: n > 0, key_by: [k], aggregate: {total: sum(n)}}}
sinks: {t: {from: sums, postgres: {url: '`+db.URL+`', table: t, key: [k], create: true}}}`,
				map[string]string{"in/1.csv": "k,n\na,1\nb,2\nb,3\n"})
			w.Expect("run --until-idle", 0)
			if c.expires {
				w.Check(os.Remove(w.Dir + "/in/1.csv"))
			}
			w.Edit("n > 0", "n > 1")
			w.Expect("run --until-idle", 0, c.said)
			if got := db.Rows("select sum(total) from t")[0]; got != c.sum {
				t.Errorf("the totals add up to %s, want %s", got, c.sum)
			}
		})
	}
}

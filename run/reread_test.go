package run

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/view"
)

// newTotals runs a job file whose view and table aggregate a folder.
func newTotals(t *testing.T) *changing {
	w := newWorkspace(t, `sources: {in: {file: {url: DIR/in, columns: {k: string, n: int64}, watch: 1s}}}
operators: {sums: {from: in, key_by: [k], aggregate: {total: max(n)}}}
views: {totals: {from: sums}}
sinks: {lake: {from: sums, iceberg: {url: DIR/lake, key: [k]}}}`, map[string]string{"in/1.csv": "k,n\na,1\na,2\nb,3\n"})
	w.expect("run --until-idle", 0)
	return &changing{workspace: w}
}

// wantRows compares a column of a view, in sorted order.
func (c *changing) wantRows(name, column, want string) {
	c.Helper()
	state, err := view.Open(c.Context(), c.bucket(), "j")
	c.check(err)
	defer state.Close()
	views, err := state.Materialized()
	c.check(err)
	var got []string
	i := slices.IndexFunc(views, func(v *view.Materialized) bool { return v.Name == name })
	for rows, err := range views[i].Scan(c.Context(), column) {
		c.check(err)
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
	c.edit("max(n)", "min(n)")
	c.expect("plan --diff", 0, "it is built again", "rows are replaced")
	c.expect("run --until-idle", 0, "it is read again")
	c.wantRows("totals", "total", "1 3")

	c.edit("views: {", "views: {all: {from: in}, ")
	c.put("in/2.csv", "k,n\nc,4\n")
	c.expect("run --until-idle", 0)
	c.wantRows("all", "n", "1 2 3 4")
	c.wantRows("totals", "total", "1 3 4")
}

func TestAJobFileIsNotRebuiltAtALoss(t *testing.T) {
	for name, prepare := range map[string]func(*changing){
		"a file is gone": func(c *changing) {
			c.put("in/2.csv", "k,n\nb,4\n")
			c.check(os.Remove(c.dir + "/in/1.csv"))
		},
		"all files are gone": func(c *changing) { c.check(os.Remove(c.dir + "/in/1.csv")) },
		"a sink would repeat its rows": func(c *changing) {
			c.edit("sinks: {", "sinks: {out: {from: in, "+jsonSink+"}, ")
			c.expect("run --until-idle", 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTotals(t)
			prepare(c)
			c.edit("max(n)", "min(n)")
			c.expect("run --until-idle", 2, "--allow-state-loss")
			c.wantRows("totals", "total", "2 3")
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
		"the input exists":  {false, "its rows are replaced", "5"},
		"the input is gone": {true, "will not have exactly the rows of the new query", "6"},
	} {
		t.Run(name, func(t *testing.T) {
			db := server.Database(t)
			w := newWorkspace(t, `sources: {in: {file: {url: DIR/in, columns: {k: string, n: int64}, watch: 1s}}}
operators: {sums: {from: in, filter: n > 0, key_by: [k], aggregate: {total: sum(n)}}}
sinks: {t: {from: sums, postgres: {url: '`+db.URL+`', table: t, key: [k], create: true}}}`,
				map[string]string{"in/1.csv": "k,n\na,1\nb,2\nb,3\n"})
			w.expect("run --until-idle", 0)
			if c.expires {
				w.check(os.Remove(w.dir + "/in/1.csv"))
			}
			w.edit("n > 0", "n > 1")
			w.expect("run --until-idle", 0, c.said)
			if got := db.Rows("select sum(total) from t")[0]; got != c.sum {
				t.Errorf("the totals add up to %s, want %s", got, c.sum)
			}
		})
	}
}

package jobs_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/sqljob"
)

// scaled is a job whose statements read a stream of the Go program. Its function multiplies v.
type scaled struct {
	function   string
	factor     int64
	statements string
}

func (s scaled) job() *sabot.Job {
	type sale struct {
		K string
		V int64
	}
	job := sabot.NewJob("shop")
	rows := sabot.Map(job.Source("in", file.Source{URL: "t*.csv", Watch: time.Second}), s.function,
		func(x sale) (sale, error) { return sale{x.K, x.V * s.factor}, nil })
	script := sqljob.New(job)
	script.Table("t", rows)
	script.Exec("views.sql", s.statements)
	return job
}

func TestAViewOverAGoStreamEqualsItsQuery(t *testing.T) {
	tier.Integration(t)
	const totals = "create materialized view totals as select k, sum(v) s from t group by k;"
	for name, c := range map[string]struct {
		edited     scaled
		view, loss string
		rebuilt    string
		accepted   string // the rows after the input has expired
	}{
		"added view": {scaled{"scale", 1, totals + "create materialized view most as select k, max(v) s from t group by k"},
			"most", "", "a,100 b,50", "a,1"},
		"renamed function": {scaled{"double", 2, totals},
			"totals", "may lack", "a,202 b,100", "a,2"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, expires := range []bool{false, true} {
				t.Chdir(t.TempDir())
				write(t, "t1.csv", "k,v\na,100\nb,50\n")
				if err := start(t, scaled{"scale", 1, totals}.job(), false); err != nil {
					t.Fatal(err)
				}
				write(t, "t2.csv", "k,v\na,1\n")
				want := c.rebuilt
				if expires {
					want = c.accepted
					if err := os.Remove("t1.csv"); err != nil {
						t.Fatal(err)
					}
				}
				isLoss := expires && c.loss != ""
				if isLoss {
					if err := start(t, c.edited.job(), false); err == nil || !strings.Contains(err.Error(), c.loss) {
						t.Fatalf("got %v, want a refusal because it %s rows", err, c.loss)
					}
				}
				for _, allowLoss := range []bool{isLoss, false} {
					if err := start(t, c.edited.job(), allowLoss); err != nil {
						t.Fatal(err)
					}
					expect(t, c.view, "k s", want)
				}
			}
		})
	}
}

package jobs_test

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// SQL renames the columns of a window before it ranks them. Many of these counts are tied.
func TestLimitPushdownPreservesRanks(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ticks.csv")
	writeTicks(t, path, rand.New(rand.NewPCG(5, 6)))
	const counts = "(select k, window_end e, count(*) n, max(v) m from hop(a, '30 seconds', '1 minute') group by 1, 2)"
	for _, c := range []struct {
		timeType, query string
		applies         bool
	}{
		{"timestamptz", "select k, n from " + counts + " qualify rank() over (partition by e order by n desc) = 1", true},
		{"timestamp", "select *, rank() over (partition by e order by n) r from " + counts + " qualify r <= 2", true},
		{"timestamp", "select * from " + counts + " qualify row_number() over (partition by e order by n desc, m) = 1", true},
		{"timestamp", "select * from " + counts + " qualify dense_rank() over (partition by e order by n desc) <= 2", false},
		{"timestamp", "select * from " + counts + " qualify rank() over (partition by e order by -n) = 1", false},
	} {
		source := fmt.Sprintf(`create table a (k int, at %s, v int, watermark for at as at - interval '20 seconds')
			with (connector = 'file', url = '%s');`, c.timeType, path)
		var results [][]string
		for _, disabled := range [][]string{nil, {"limit-pushdown"}} {
			out := t.TempDir()
			script := fmt.Sprintf("%s create table o with (connector = 'file', url = '%s', format = 'parquet'); insert into o %s",
				source, out, c.query)
			if disabled == nil && strings.Contains(operatorsOf(t, script), "rule limit-pushdown") != c.applies {
				t.Errorf("%s: want the rule to apply: %t\n%s", c.query, c.applies, operatorsOf(t, script))
			}
			options := run.Options{Store: mem.New(), Lanes: 1, DisableRules: disabled}
			if _, err := run.Run(t.Context(), sqljob.Parse("j.sql", script, nil), options); err != nil {
				t.Fatalf("%s: %v", c.query, err)
			}
			results = append(results, answer(t, "select * from '"+out+"/*.parquet'"))
		}
		if !slices.Equal(results[0], results[1]) || len(results[0]) < 50 {
			t.Errorf("%s\nwith the rule: %q\nwithout it:    %q", c.query, results[0], results[1])
		}
	}
}

// operatorsOf returns what sabot plan --operators prints for a script.
func operatorsOf(t *testing.T, script string) string {
	t.Helper()
	var out strings.Builder
	build := func(struct{}) *sabot.Job { return sqljob.Parse("j.sql", script, nil) }
	if code := run.Command(t.Context(), []string{"j", "plan", "--operators"}, &out, &out, build); code != 0 {
		t.Fatalf("plan has exited with code %d: %s", code, &out)
	}
	return out.String()
}

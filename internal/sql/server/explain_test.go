package server

import (
	"strings"
	"testing"
)

func TestExplainEstimates(t *testing.T) {
	c := connect(t, start(t, "create table t as select n, n::text as s from generate_series(1, 50) n", Options{}))
	var plans []struct{ Plan map[string]any }
	err := c.QueryRow(t.Context(), "explain (format json, analyze false, verbose) table t").Scan(&plans)
	if err != nil || plans[0].Plan["Plan Rows"] != 50.0 || plans[0].Plan["Plan Width"] != 36.0 {
		t.Errorf("%v, %v", plans, err)
	}
	for query, hasCosts := range map[string]bool{"explain (select * from t)": true, "explain (costs off) table t": false} {
		if got := answer(t, c.PgConn(), query); strings.Contains(got, " rows=50 width=36)") != hasCosts {
			t.Errorf("%s: %s", query, got)
		}
	}
	expect(t, c.PgConn(), "explain (analyze) table t", "0A000")
}

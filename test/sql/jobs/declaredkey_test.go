package jobs_test

import (
	"slices"
	"strings"
	"testing"
)

func TestGroupByADeclaredKey(t *testing.T) {
	const table = "create table p (k text primary key, v int) with (connector = 'file', url = 'DIR/e/*.csv');"
	const query = "select k, v, count(*) from p group by k"
	j := newTTLJob(t, table+"create materialized view v as "+query)
	j.play(0, "a,1", "b,2")
	j.wantRows("table j.v", "a,1,1", "b,2,1")
	if got := answer(t, strings.ReplaceAll(table, "DIR", j.Dir)+query); !slices.Contains(got, "b,2,1\n") {
		t.Errorf("a query that runs once has the rows %q", got)
	}
}

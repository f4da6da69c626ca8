package server

import (
	"fmt"
	"strings"
	"testing"
)

func TestRemediesOfClients(t *testing.T) {
	c := connect(t, start(t, "create table declared as select 1 as n", Options{})).PgConn()
	// Each branch takes several operators.
	part := "select n from declared" + strings.Repeat(" union all select n + 1 from declared", 49)
	eightTimes := func(query string) string {
		return "select count(*) from (" + query + strings.Repeat(" union all "+query, 7) + ") t"
	}
	for _, step := range []struct{ wrong, advice, remedy, want string }{
		{
			"declare c cursor for select 7", "needs a transaction, or WITH HOLD",
			"declare c cursor with hold for select 7; fetch c", "7",
		},
		{
			"declare d cursor for select 7", "needs a transaction",
			"begin; declare d cursor for select 7; fetch d; commit", "7",
		},
		{
			eightTimes(part), "store a part of it with CREATE TEMPORARY TABLE AS",
			"create temp table part as " + part + "; " + eightTimes("table part"), "400",
		},
		{
			"create view v as select 3", "write CREATE TEMPORARY VIEW",
			"create temporary view v as select 3; table v", "3",
		},
		{
			"update declared set n = 2", "Copy its rows with CREATE TEMPORARY TABLE AS, under another name",
			"create temp table own as table declared; update own set n = 2; table own", "2",
		},
	} {
		if _, err := c.Exec(t.Context(), step.wrong).ReadAll(); !strings.Contains(fmt.Sprint(err), step.advice) {
			t.Fatalf("%.80s: got %v, want %q", step.wrong, err, step.advice)
		}
		results, err := c.Exec(t.Context(), step.remedy).ReadAll()
		got := ""
		for _, result := range results {
			for _, row := range result.Rows {
				got += string(row[0])
			}
		}
		if err != nil || got != step.want {
			t.Errorf("%.80s: got %q and %v, want %s", step.remedy, got, err, step.want)
		}
	}
}

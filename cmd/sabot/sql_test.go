package main

import (
	"strings"
	"testing"
)

func TestSQLRunsEachCommandOnTheLocalBucket(t *testing.T) {
	p := newProject(t, nil)
	p.script(folder, countSales)
	p.turn("")
	var out strings.Builder
	args := []string{"sql", "--csv", "-c", "select 7 as a, 8 as b; -- first", "-c", "table j.w"}
	if code := run(t.Context(), args, &out, &out); code != 0 || !strings.Contains(out.String(), "a,b\n7,8\n") ||
		!strings.HasSuffix(out.String(), "n\n1\n") {
		t.Errorf("exit %d, want the results of both commands:\n%s", code, &out)
	}
}

func TestRunRefusesAnUnprotectedServer(t *testing.T) {
	t.Chdir(t.TempDir())
	says(t, 2, []string{"run", "job.sql", "--sql=:0", "--tls-cert=self-signed"}, "needs --password-file, and TLS")
	says(t, 2, []string{"run", "job.sql", "--sql=:0", "--password-file=users"}, "needs --password-file, and TLS")
	says(t, 2, []string{"run", "job.sql", "--tls-cert=self-signed"}, "no effect without --sql")
}

func TestRemedyForTheServersTimeout(t *testing.T) {
	t.Chdir(t.TempDir())
	const query = "select count(*) from generate_series(1, 54321)"
	says(t, 1, []string{"sql", "--timeout=1ns", "-c", query}, "use sabot sql with a longer --timeout")
	says(t, 0, []string{"sql", "--timeout=1h", "--csv", "-c", query}, "count 54321")
}

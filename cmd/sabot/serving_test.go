package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// With --no-self-healing, a bad record stops this job.
const sumJob = `SET job = 'shop';
	SET client_views = true;
	CREATE TABLE t (n int) WITH (connector = 'file', url = '*.csv', watch = '50ms');
	CREATE MATERIALIZED VIEW v AS SELECT sum(n) FROM t;`

// served is a process of sabot run --sql.
type served struct {
	t         *testing.T
	sql, page string
	ended     chan struct{}
	code      int // valid once ended is closed
	out       lockedText
}

// lockedText is a buffer that is safe for concurrent use.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *lockedText) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedText) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func serve(t *testing.T, flags string) *served {
	s := &served{t: t, sql: freeport.Must(t), page: freeport.Must(t), ended: make(chan struct{})}
	line := fmt.Sprintf("run job.sql --sql %s --http %s --checkpoint 10ms --on-bad-record fail --no-self-healing %s",
		s.sql, s.page, flags)
	go func() {
		defer close(s.ended)
		s.code = run(t.Context(), strings.Fields(line), &s.out, &s.out)
	}()
	t.Cleanup(func() {
		<-s.ended
		if t.Failed() {
			t.Logf("sabot %s:\n%s", line, &s.out)
		}
	})
	return s
}

// ask writes the rows, the warnings and the error of some statements to out.
func (s *served) ask(ctx context.Context, query string, out io.Writer) {
	config, err := pgconn.ParseConfig("postgres://me@" + s.sql + "/shop?sslmode=disable")
	if err != nil {
		s.t.Error(err)
		return
	}
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { fmt.Fprintln(out, n.Severity, n.Message) }
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		fmt.Fprintln(out, err)
		return
	}
	defer conn.Close(ctx)
	if strings.HasPrefix(query, "copy") {
		_, err = conn.CopyTo(ctx, out, query)
	} else {
		var results []*pgconn.Result
		results, err = conn.Exec(ctx, query).ReadAll()
		for _, r := range results {
			fmt.Fprintf(out, "%s\n", r.Rows)
		}
	}
	fmt.Fprintln(out, "error:", err)
}

// awaitAnswer repeats a query until its answer has all wanted parts, and returns that answer.
func (s *served) awaitAnswer(query string, want ...string) string {
	s.t.Helper()
	var out strings.Builder
	tier.Wait(s.t, fmt.Sprintf("%q to return %q", query, want), func() bool {
		out.Reset()
		ctx, cancel := context.WithTimeout(s.t.Context(), tier.Timeout)
		defer cancel()
		s.ask(ctx, query, &out)
		for _, part := range want {
			if !strings.Contains(out.String(), part) {
				return false
			}
		}
		return true
	})
	return out.String()
}

func (s *served) wantPage(path, want string) {
	s.t.Helper()
	response, err := http.Get("http://" + s.page + path)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK || !strings.Contains(string(body), want) {
		s.t.Errorf("%s: status %d, %v, want %q:\n%s", path, response.StatusCode, err, want, body)
	}
}

func (s *served) awaitOutput(of *lockedText, want string) {
	s.t.Helper()
	tier.Wait(s.t, want, func() bool { return strings.Contains(of.String(), want) })
}

func (s *served) wantExit(code int, want string) {
	s.t.Helper()
	s.awaitOutput(&s.out, want)
	<-s.ended
	if s.code != code {
		s.t.Errorf("exit %d, want %d", s.code, code)
	}
}

const (
	freshSum   = "set max_staleness = 0; table v"
	hasFailed  = "Warning: the job has failed"
	theFailure = "on-bad-record fail"
)

// serveOneRow starts a job whose view has the sum 1.
func serveOneRow(t *testing.T, flags string) *served {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	t.Setenv("GOMEMLIMIT", "off") // or the job would tune the runtime of the tests
	writeText(t, "job.sql", sumJob)
	addFile(t, "1.csv", "1")
	s := serve(t, flags)
	s.awaitAnswer(freshSum, "[[1]]")
	return s
}

func addFile(t *testing.T, name, value string) {
	writeText(t, "next", "n\n"+value+"\n")
	if err := os.Rename("next", name); err != nil {
		t.Fatal(err)
	}
}

func (s *served) failJob() {
	addFile(s.t, "2.csv", "x")
	s.awaitOutput(&s.out, hasFailed)
}

func TestServerOutlivesTheFailureOfItsJob(t *testing.T) {
	s := serveOneRow(t, "--fresh")
	var changes lockedText
	var subscriber sync.WaitGroup
	t.Cleanup(subscriber.Wait)
	subscriber.Go(func() { s.ask(t.Context(), "copy (subscribe v) to stdout (format csv)", &changes) })
	s.awaitOutput(&changes, "commit")

	s.failJob()
	s.awaitAnswer("table v", "[[1]]", "WARNING view shop.v may be out of date", theFailure)
	s.awaitAnswer(freshSum, "has failed", "55000")
	s.awaitOutput(&changes, "are delayed, because it has failed")
	s.awaitAnswer("create or replace view shop.plain as table v", "error: <nil>")
	s.wantPage("/readyz", "ok")
	s.wantPage("/metrics", `sabot_failed{job_name="shop"} 1`)
	s.wantPage("/v1/jobs/shop", theFailure)
	expect(t, "healthcheck --http "+s.page, 0, "")

	// If a retry repeated --fresh, the sum would lack the first file.
	if err := os.Remove("1.csv"); err != nil {
		t.Fatal(err)
	}
	addFile(t, "2.csv", "2")
	s.awaitOutput(&s.out, "has recovered")
	if answer := s.awaitAnswer("table plain", "[[3]]"); strings.Contains(answer, "WARNING") {
		t.Errorf("after the recovery: %s", answer)
	}
	s.awaitOutput(&changes, "insert,3")
	expect(t, "status", 0, "The job failed")
	expect(t, "stop", 0, "has stopped")
	s.wantExit(0, "Stopped")
}

func TestOnlyTheUnchangedJobServesAfterAFailedStart(t *testing.T) {
	s := serveOneRow(t, "")
	s.failJob()
	expect(t, "stop", 0, "")
	s.wantExit(0, "Stopped")

	serve(t, "--resnapshot nothing").wantExit(2, "--resnapshot nothing")
	serve(t, "--partitions 3").wantExit(2, "--partitions is 3")
	writeText(t, "job.sql", sumJob+"nonsense")
	serve(t, "").wantExit(2, "error:")
	writeText(t, "job.sql", sumJob)
	serve(t, "--until-idle").wantExit(2, theFailure)

	s = serve(t, "")
	s.awaitOutput(&s.out, hasFailed)
	s.awaitAnswer("table v", "[[1]]", theFailure)
}

func TestFailedProcessYields(t *testing.T) {
	t.Run("to a repair", func(t *testing.T) {
		s := serveOneRow(t, "")
		writeText(t, ".sabot/shop/CURRENT", "damaged")
		addFile(t, "2.csv", "2")
		s.awaitOutput(&s.out, hasFailed)
		tier.Wait(t, "a recovery between two retries", func() bool {
			_, code := callProgram(t, "recover job.sql --yes")
			return code == 0
		})
		s.awaitAnswer(freshSum, "[[3]]")
	})
	t.Run("to a drop of the view that fails", func(t *testing.T) {
		s := serveOneRow(t, "")
		s.awaitAnswer("create materialized view shop.w as select sum(10 / (n - 2)) from t", "error: <nil>")
		addFile(t, "2.csv", "2")
		s.awaitOutput(&s.out, hasFailed)
		s.awaitAnswer("drop materialized view if exists shop.w", "error: <nil>")
		s.awaitAnswer(freshSum, "[[3]]")
	})
	t.Run("to another version", func(t *testing.T) {
		s := serveOneRow(t, "")
		s.failJob()
		writeText(t, "job.sql", sumJob+"CREATE MATERIALIZED VIEW w AS SELECT count(*) FROM t;")
		expect(t, "run job.sql --until-idle --wait --max-bad 100%", 0, "")
		s.wantExit(1, "another version of the job")
	})
	t.Run("to a removal", func(t *testing.T) {
		s := serveOneRow(t, "")
		s.failJob()
		expect(t, "rm job.sql --yes", 0, "Removed")
		s.wantExit(2, "has been removed")
		if _, err := os.Stat(".sabot/shop/CURRENT"); err == nil {
			t.Error("a retry has created the job again")
		}
	})
}

package systems

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const (
	replay    = "dead-letters replay"
	jsonTable = "create table o with (connector = 'file', url = 'DIR/out', format = 'jsonl');\n"
)

func wantAnswer(w *runtest.Workspace, query, want string) {
	w.Helper()
	got, err := askOnce(w.T, w.Store(), query)
	if _, rows, _ := strings.Cut(got, " "); rows != want || err != nil {
		w.Fatalf("%s: got %q (%v), want %q", query, rows, err, want)
	}
}

// echoJob returns a job with the function echo, which rejects negative numbers until it is fixed.
func echoJob(t *testing.T, options string) (w *runtest.Workspace, isFixed *atomic.Bool) {
	w, isFixed = numbersJob(t), new(atomic.Bool)
	server := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if body[0] == '-' && !isFixed.Load() {
			out.WriteHeader(http.StatusBadRequest)
		}
		_, _ = out.Write(body)
	}))
	t.Cleanup(server.Close)
	w.Text += fmt.Sprintf("create function echo(r jsonb) returns jsonb language http with (url = '%s'%s);\n",
		server.URL, options)
	return w, isFixed
}

func TestFailedCallsReachOnlyTheResultsThatLackThem(t *testing.T) {
	for name, query := range map[string]string{
		"in a source lane":   "select echo(to_jsonb(n))::int as n from numbers",
		"after a shuffle":    "select echo(to_jsonb(n))::int as n from (select distinct n from numbers)",
		"beside a sibling":   "select echo(to_jsonb(x))::int as n from numbers, unnest(array[n, 0]) as u (x)",
		"before another one": "select echo(to_jsonb(echo(to_jsonb(n))::int))::int as n from numbers",
	} {
		t.Run(name, func(t *testing.T) {
			w, isFixed := echoJob(t, "")
			w.Text += "create materialized view v as " + query + `;
				create materialized view total as select sum(n) as n from v;
				create materialized view other as select count(*) from numbers`
			putNumbers(w, 1, -2, 4)
			w.Expect(untilIdle+" --lanes 2", 0)
			w.Expect(replay, 0, "Replayed 0 records", "1 dead letter that failed again")
			isFixed.Store(true)
			w.Expect(replay+" --lanes 3", 0, "Replayed 1 record")
			w.Expect(replay, 0, "Replayed 0 records")
			w.Expect("dead-letters ls", 0, "There are no dead letters")
			wantAnswer(w, "select n from j.v where n <> 0 order by n", "-2 1 4")
			wantAnswer(w, "table j.total", "3")
			wantAnswer(w, "table j.other", "3")
		})
	}
}

func TestFailedCallsAfterAnEdit(t *testing.T) {
	const query = "select echo(to_jsonb(n))::int as n from numbers"
	start := func(t *testing.T, statement string) *runtest.Workspace {
		w, isFixed := echoJob(t, ", version = '1'")
		w.Text += statement + query
		putNumbers(w, 1, -2)
		w.Expect(untilIdle, 0)
		isFixed.Store(true)
		return w
	}
	t.Run("a sink continues with a new version", func(t *testing.T) {
		w := start(t, jsonTable+"insert into o ")
		w.Edit("version = '1'", "version = '2'")
		w.Text += "; create materialized view added as " + query
		w.Expect(replay, 0, "Replayed 1 record")
		w.WantOutput(`{"n":-2}`, `{"n":1}`)
		wantAnswer(w, "table j.added order by n", "-2 1")
	})
	t.Run("the arguments change", func(t *testing.T) {
		w := start(t, jsonTable+"insert into o ")
		w.Edit("to_jsonb(n)", "to_jsonb(10 * n)")
		w.Expect(replay, 0, "Replayed 0 records", "undo that edit")
		w.Edit("to_jsonb(10 * n)", "to_jsonb(n)")
		w.Expect(replay, 0, "Replayed 1 record")
		w.WantOutput(`{"n":-2}`, `{"n":1}`)
	})
	t.Run("a view is built again", func(t *testing.T) {
		w := start(t, "create materialized view v as ")
		for range 2 { // the second build may reuse the names of the first operators
			w.Expect(untilIdle+" --rebuild v", 0)
			w.Expect(replay, 0, "Replayed 0 records", "built again")
			wantAnswer(w, "table j.v order by n", "-2 1")
		}
	})
}

func TestFailedCallsOfAProcessFunction(t *testing.T) {
	tier.Integration(t)
	w := newWorkspace(t, "", nil)
	w.Text = `create table t (k text, at timestamp, v text, watermark for at as at)
			with (connector = 'file', url = 'DIR/in', watch = '1s');
		create function f(table) returns table (v text, at timestamp, calls int)
			language python with (keep_state = true) as $$
from datetime import timedelta
def f(key, row):
    v = row.v if row else "timer"
    if v in ("bad", "timer"): raise ValueError("no, thanks")
    if v == "remind": key.timer = row.at + timedelta(seconds=2)
    key.state["calls"] = key.state.get("calls", 0) + 1
    yield (v, row and row.at, key.state["calls"])
$$;
		create materialized view v as select * from f(table t partition by k order by at);
		create materialized view other as select count(*) from t`
	const rows = "k,at,v\na,T01,bad\na,T02,good\nb,T03,remind\nc,T04,remind\nc,T19,remind\nd,T20,good\n"
	w.Put("in/1.csv", strings.ReplaceAll(rows, "T", "2001-01-01 00:00:"))
	w.Expect(untilIdle+" --lanes 2", 0)
	// The new timer of c takes the place of its failed one.
	w.Expect(replay, 0, "Replayed 1 record", "2 dead letters that failed again")
	w.Edit(`raise ValueError("no, thanks")`, "pass")
	w.Expect(replay+" --lanes 3", 0, "Replayed 2 records")
	w.Expect("dead-letters ls", 0, "There are no dead letters")
	// The calls have the time of the watermark.
	wantAnswer(w, "select k, v, extract(second from at)::int, calls from j.v order by k, calls",
		"a,good,2,1 a,bad,20,2 b,remind,3,1 b,timer,20,2 c,remind,4,1 c,remind,19,2")
	wantAnswer(w, "table j.other", "6")
}

// The job has finished, and runs again for the replay.
func TestFailedCallsAfterTheEndOfTheInput(t *testing.T) {
	tier.Integration(t)
	for name, c := range map[string]struct{ watermark, order string }{
		"by arrival":        {},
		"by event time":     {", watermark for at as at", "order by at"},
		"by another column": {"", "order by at"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorkspace(t, "", nil)
			w.Text = `create table t (k int, at timestamp, v int` + c.watermark + `)
					with (connector = 'file', url = 'DIR/t.csv');
				create function f(table) returns table (total int) language python with (keep_state = true) as $$
def f(key, row):
    assert row.v > 0
    key.state["total"] = key.state.get("total", 0) + row.v
    yield (key.state["total"],)
$$;
				create materialized view v as select * from f(table t partition by k ` + c.order + `)`
			w.Put("t.csv", "k,at,v\n1,2001-01-01,-2\n1,2001-01-02,5\n")
			w.Expect("run", 0)
			w.Edit("assert row.v > 0", "pass")
			w.Expect(replay, 0, "Replayed 1 record")
			wantAnswer(w, "select total from j.v order by 1", "3 5")
		})
	}
}

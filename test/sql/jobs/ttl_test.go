package jobs_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/view"
)

// ttlJob is a job over the stream e, which it reads from a folder.
type ttlJob struct{ *runtest.Workspace }

func newTTLJob(t *testing.T, statements string) *ttlJob {
	j := &ttlJob{Workspace: runtest.NewWorkspace(t, "", nil)}
	j.Text = `create table e (at timestamp, k text, v int, watermark for at as at - interval '1 minute')
		with (connector = 'file', url = 'DIR/e/*.csv');` + statements
	j.put(0)
	return j
}

// appendTo returns the statements that append the rows of a query to a folder.
func appendTo(name, options, query string) string {
	return fmt.Sprintf("create table %s with (connector = 'file', url = 'DIR/%[1]s', format = 'jsonl'%s);"+
		"insert into %[1]s %[3]s;", name, options, query)
}

// put adds a file with rows of the form k,v at the start of a day.
func (j *ttlJob) put(day int, rows ...string) {
	text := "at,k,v\n"
	for i, row := range rows {
		text += time.Date(2026, 1, 1+day, 0, 0, i, 0, time.UTC).Format(time.DateTime) + "," + row + "\n"
	}
	j.PutNext("e/%03d.csv", text)
}

// play is put, followed by a run. It returns the output of that.
func (j *ttlJob) play(day int, rows ...string) string {
	j.Helper()
	j.put(day, rows...)
	return j.Expect("run --until-idle", 0)
}

func (j *ttlJob) wantRows(query string, want ...string) {
	j.Helper()
	bucket := j.Store()
	var out strings.Builder
	j.Check(session.Open(session.Options{Bucket: bucket}).Session().Run(j.Context(), "query", query, session.CSV(&out)))
	if got := slices.Sorted(slices.Values(strings.Fields(out.String())[1:])); !slices.Equal(got, want) {
		j.Fatalf("%s: got %q, want %q", query, got, want)
	}
}

// stateBytes returns the stored size of each statement's state.
func (j *ttlJob) stateBytes() map[string]int64 {
	v, err := view.Open(j.Context(), j.Store(), "j")
	j.Check(err)
	sizes := map[string]int64{}
	for table, size := range checkpoint.TableSizes(v.Manifest()) {
		statement, _, _ := strings.Cut(table, ".")
		sizes[statement] += size.Bytes
	}
	return sizes
}

const firstOfKey = "select k, v from e qualify row_number() over (partition by k order by at) = 1"

func TestATTLKeepsStateFlat(t *testing.T) {
	tier.Integration(t)
	const days, keys = 60, 200
	queries := map[string]string{
		"firsts":   firstOfKey,
		"uniques":  "select distinct k from e",
		"joined":   "select a.k, b.v from e a join e b on a.k = b.k and a.v < b.v",
		"totals":   "select k, sum(v) over (partition by k order by at) from e where v = 1",
		"patterns": "select * from e match_recognize (partition by k order by at measures count(*) as n pattern (a+) define a as v > 0)",
	}
	script := "set state_ttl = '2 days';"
	for name, query := range queries {
		script += appendTo(name, "", query)
	}
	j := newTTLJob(t, script)
	// Tombstones wait for a compaction, so the size goes up and down.
	var early, late []map[string]int64
	for day := 0; day < days; day += 2 {
		var rows []string
		for i := range 2 * keys {
			rows = append(rows, fmt.Sprintf("key-%d-%d,%d", day, i/2, 1+i%2))
		}
		if said := j.play(day, rows...); strings.Contains(said, "forever") {
			t.Fatalf("the job warns despite its TTL:\n%s", said)
		}
		if day < days/4 {
			early = append(early, j.stateBytes())
		} else if day >= days-days/4 {
			late = append(late, j.stateBytes())
		}
	}
	j.play(days+10, "last,0", "last,0")
	peak := func(sizes []map[string]int64, name string) (most int64) {
		for _, s := range sizes {
			most = max(most, s[name])
		}
		return most
	}
	for name := range queries {
		if was, is := peak(early, name), peak(late, name); was == 0 || is > 2*was {
			t.Errorf("the state of %s has grown from %d to %d bytes", name, was, is)
		}
		rows := slices.DeleteFunc(j.Lines(name), func(line string) bool { return strings.Contains(line, "last") })
		if len(rows) != days/2*keys {
			t.Errorf("%s has %d rows, want one for each of %d keys", name, len(rows), days/2*keys)
		}
	}
}

func TestAKeyThatReturnsReplacesItsRow(t *testing.T) {
	j := newTTLJob(t, `create materialized view whole as select k, sum(v) from e group by k;
		set state_ttl = '2 days';
		create materialized view sums as select k, sum(v), count(distinct v) from e group by k;
		create materialized view firsts as `+firstOfKey+`;
		create materialized view best as select distinct on (k) k, v from e order by k, v desc;
		create materialized view names as select distinct k from e;
		create materialized view longer with (state_ttl = '30d') as select k, sum(v) from e group by k;
		create materialized view exempt with (state_ttl = 'off') as select k, sum(v) from e group by k;`+
		appendTo("out", "", firstOfKey))
	j.play(0, "a,5", "a,7", "b,1")
	j.play(1, "b,1")
	j.play(3, "b,1") // the watermark passes the TTL of a
	j.play(4, "a,2", "b,1")
	j.play(5, "b,1")
	j.wantRows("table j.sums", "a,2,1", "b,5,1")
	j.wantRows("table j.firsts", "a,2", "b,1")
	j.wantRows("table j.best", "a,2", "b,1")
	j.wantRows("table j.names", "a", "b")
	for _, name := range []string{"whole", "longer", "exempt"} {
		j.wantRows("table j."+name, "a,14", "b,5")
	}
	j.WantOutput(`{"k":"a","v":2}`, `{"k":"a","v":5}`, `{"k":"b","v":1}`)
	j.wantRows("select name from sabot_views where unbounded_state like '%GROUP BY in the view%'", "exempt", "whole")
}

func TestAnEditOfTheTTLKeepsTheState(t *testing.T) {
	j := newTTLJob(t, "set state_ttl = '2 days'; create materialized view sums as select k, sum(v) from e group by k;"+
		appendTo("out", "", "select a.v, b.v w from e a join e b on a.k = b.k and a.v = 1 and b.v > 1"))
	j.play(0, "a,1")
	j.Edit("2 days", "10 days")
	if said := j.play(1, "a,2", "c,1"); strings.Contains(said, "built") {
		t.Errorf("a longer TTL builds the view again:\n%s", said)
	}
	j.play(5, "b,0")
	j.play(6, "a,0", "c,3")
	j.wantRows("table j.sums", "a,3", "b,0", "c,4")
	j.WantOutput(`{"v":1,"w":2}`, `{"v":1,"w":3}`)
}

func TestATTLCanBeAddedAndRemoved(t *testing.T) {
	j := newTTLJob(t, appendTo("out", "/**/", "select distinct k from e"))
	if said := j.play(0, "a,1"); strings.Contains(said, "Warning") {
		t.Errorf("a run with little state warns:\n%s", said)
	}
	j.Edit("/**/", ", state_ttl = '1 day'")
	j.play(1, "a,1", "b,1")
	j.play(4, "c,1")
	j.Edit("'1 day'", "'off'")
	j.play(5, "a,1", "c,1")
	j.WantOutput(`{"k":"a"}`, `{"k":"a"}`, `{"k":"b"}`, `{"k":"c"}`)
}

func TestATTLWithoutEventTimeFollowsTheClock(t *testing.T) {
	j := newTTLJob(t, "set state_ttl = '1ms';"+appendTo("out", "", "select distinct k from e"))
	j.Edit(", watermark for at as at - interval '1 minute'", "")
	tier.Wait(t, "the key to appear again", func() bool {
		j.play(0, "a,1")
		return len(j.Lines("out")) > 1
	})
}

func TestPlansWarnOfUnboundedState(t *testing.T) {
	const sums = "select k, sum(v) from e group by k"
	const view, ttl = "create materialized view v as ", "set state_ttl = '1 day';"
	const small = "create table small (k text, n int) with (connector = 'file', url = 'DIR/e/001.csv');"
	const changing = `create table c (k text primary key, n int)
		with (connector = 'file', url = 'DIR/c/*.jsonl', debezium = true);`
	log := func(query string) string { return appendTo("out", ", changes = true", query) }
	for i, c := range []struct {
		script string
		code   int
		says   string // empty: there is no warning
	}{
		{log(firstOfKey), 0, `warning: the state of the deduplication in the INSERT into "out" can grow forever`},
		{log(sums), 0, "put SET state_ttl = '30 days' before the statement"},
		{log(sums) + ttl, 0, "GROUP BY in"},
		{ttl + log(sums), 0, ""},
		{view + "select at::date, count(*) from e group by 1", 0, "group by window_start of tumble(TABLE, '1 day')"},
		{log("select window_start, count(*) from tumble(e, '1 day') group by 1"), 0, ""},
		{log("select a.v from e a asof join e b on a.k = b.k and a.at >= b.at"), 0, "the latest version of each key"},
		{ttl + log("select a.v from e a asof join e b on a.k = b.k and a.at >= b.at"), 0, ""},
		{view + "select count(*) from e", 0, ""},
		{view + "select count(distinct v) from e", 0, "the values of its aggregates"},
		{ttl + view + "select k from e order by v limit 3", 0, ""},
		{view + "select k, count(*) from e where at > now() - interval '1 day' group by k", 0, ""},
		{ttl + view + sums, 0, `the state of the view "v" can grow forever`},
		{small + view + "select k, sum(n) from small group by k", 0, ""},
		{small + ttl + log("select n, v from e join small using (k)"), 0, ""},
		{changing + view + "select n, count(*) from c group by n", 0, ""},
		{changing + ttl + view + "select n, count(*) from c group by n", 3, "state_ttl cannot apply to GROUP BY"},
		{changing + ttl + view + "select n, v from e join c using (k)", 3, "state_ttl cannot apply to the join"},
		{ttl + view + "select sum(sum) from (" + sums + ")", 3, "would count a key twice"},
		{ttl + view + sums + "; create materialized view w as select sum(sum) from v", 3, "would count a key twice"},
		{ttl + view + "select sum(v) from e group by k", 3, "must replace the old one"},
		{ttl + view + "select k, v from e qualify rank() over (partition by k order by v) < 3", 3, "must replace the old one"},
		{ttl + view + firstOfKey + "; create index on v (v)", 3, "remove the index"},
		{ttl + "create materialized view v with (history = '1h') as " + sums, 3, "remove the option history"},
		{"create materialized view v with (history = '-1h') as " + sums, 3, "history cannot be negative"},
		{"set state_ttl = '1 month';" + view + sums, 3, "a positive interval without months"},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			j := newTTLJob(t, c.script)
			j.Put("c/1.jsonl", "")
			if said := j.Expect("plan", c.code, c.says); c.says == "" && strings.Contains(said, "warning") {
				t.Errorf("%s\n%s", c.script, said)
			}
		})
	}
}

// These queries need no TTL, because the watermark proves which state they no longer need.
func TestTheWatermarkKeepsStateFlat(t *testing.T) {
	tier.Integration(t)
	const days, keys = 64, 200
	j := newTTLJob(t, appendTo("corrected", ", changes = true",
		"select k, window_end, sum(v) from tumble(e, '1 hour', lateness => '3 hours') group by k, window_end")+
		appendTo("paired", "", "select a.k, b.v from e a join e b on a.k = b.k and a.at::date = b.at::date")+
		"create materialized view daily as select window_end, count(distinct k) n from tumble(e, '1 day') group by 1")
	names := []string{"corrected", "paired", "daily"}
	early, late := map[string]int64{}, map[string]int64{} // peaks, because compactions come and go
	for day := range days {
		var rows []string
		for i := range keys {
			rows = append(rows, fmt.Sprintf("key-%d-%d,1", day, i))
		}
		j.play(day, rows...)
		peaks := late
		if day < days/4 {
			peaks = early
		}
		for name, size := range j.stateBytes() {
			peaks[name] = max(peaks[name], size)
		}
	}
	for _, name := range names {
		if early[name] == 0 || late[name] > 2*early[name] {
			t.Errorf("the state of %s has grown from %d to %d bytes", name, early[name], late[name])
		}
	}
	j.wantRows("select sum(n) from j.daily", fmt.Sprint(days*keys)) // including the open window
}

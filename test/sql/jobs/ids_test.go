package jobs_test

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// newIDJob is newTTLJob for a stream whose ids are in the column k.
func newIDJob(t *testing.T, retention, statements string) *ttlJob {
	j := newTTLJob(t, statements)
	j.Edit("*.csv'", "*.csv', id_column = 'k', id_retention = '"+retention+"'")
	return j
}

// The retention follows the clock, so a jump of the event time forgets nothing.
func TestOnlyTheFirstRowOfAnIDTakesEffect(t *testing.T) {
	j := newIDJob(t, "1 hour", `create materialized view total as select count(*), sum(v) from e;
		create materialized view large as select k, v from e where v > 5;
		create materialized view days as select extract(day from window_start), count(*)
			from tumble(e, interval '1 day') group by window_start;
		create materialized view pairs as select count(*) from e a join e b on a.v = b.v;`+
		appendTo("out", "", "select k, v from e"))
	j.play(0, "a,1", "b,2", "a,10", ",3", ",4")
	j.wantRows("table j.total", "2,3")
	j.WantOutput(`{"k":"a","v":1}`, `{"k":"b","v":2}`)
	j.Expect("dead-letters ls", 0, "cannot be null")

	j.play(20, "c,6")
	j.Edit("1 hour", "2h")
	j.play(21, "b,20", "c,60", "d,1")
	j.wantRows("table j.total", "4,10")
	j.wantRows("table j.large", "c,6")
	j.wantRows("table j.days", "1,2", "21,1", "22,1")
	j.wantRows("table j.pairs", "6")

	j.Text += "create materialized view added as select count(*) from e;"
	j.put(22, "d,70", "e,2")
	j.Expect("run --until-idle --allow-state-loss", 0)
	j.wantRows("table j.added", "5")
	j.wantRows("table j.total", "5,12")
}

// Unlike a key that state_ttl has forgotten, the row is added to the earlier one.
func TestAnIDCountsAgainAfterItsRetention(t *testing.T) {
	j := newIDJob(t, "1ms", `create materialized view kept as select k, v from e;
		create materialized view counts as select k, count(*) from e group by k`)
	j.play(0, "a,1")
	j.play(0, "a,2")
	j.wantRows("table j.kept", "a,1", "a,2")
	j.wantRows("table j.counts", "a,2")
}

func TestARetryMayReadTheIDsAgain(t *testing.T) {
	tier.Integration(t)
	j := newIDJob(t, "1h", "create materialized view total as select sum(v) from e;")
	j.Edit("*.csv'", "*.csv', watch = '1s'")
	j.play(0, "a,0")
	j.Text += "create materialized view faulty as select 1 / v from e;"
	j.Expect("run --until-idle --on-bad-record fail --allow-state-loss", 2, "has failed")
	j.put(1, "b,1")
	j.Expect("run --until-idle", 0, "may keep other rows of an id")
	j.wantRows("table j.faulty", "1")

	j.put(1, "c,0")
	j.Expect("run --until-idle --on-bad-record fail", 2, "division by zero", "savepoint")
	j.Expect("run --until-idle", 2, "--rebuild faulty --allow-state-loss")
}

// The next build of a view that has been set aside would choose among the rows of an id again.
func TestAViewThatSharesIDsKeepsItsState(t *testing.T) {
	tier.Integration(t)
	j := newIDJob(t, "1h", `create materialized view total as select sum(v) from e;
		create materialized view faulty as select 1 / v from e;`)
	j.Edit("*.csv'", "*.csv', watch = '1s'")
	j.put(0, "a,0", "b,1")
	j.Expect("run --until-idle --on-bad-record fail --no-self-healing", 2, "division by zero")
	if said := j.Expect("run --until-idle", 0); strings.Contains(said, "other rows of an id") {
		t.Errorf("the views no longer share their ids:\n%s", said)
	}
	j.wantRows("table j.faulty", "1")
}

func TestAnIDMayBeComputed(t *testing.T) {
	tier.Integration(t)
	j := newIDJob(t, "1h", "create materialized view total as select sum(v) from e")
	j.Edit("v int,", "v int, id as lower(k),")
	j.Edit("id_column = 'k'", "id_column = 'ID'")
	j.play(0, "a,1", "A,2", "b,4")
	j.wantRows("table j.total", "5")
}

func TestMistakesInIDOptions(t *testing.T) {
	j := newIDJob(t, "1h", "create materialized view total as select sum(v) from e")
	valid := j.Text
	j.Put("e/1.jsonl", `{"op": "c", "after": {"k": "a"}}`)
	for _, c := range [][3]string{
		{", id_retention = '1h'", "", "add id_retention"},
		{"'1h'", "'1 month'", "without months"},
		{"id_column = 'k'", "id_column = 'kk'", `no column "kk"`},
		{"*.csv'", "*.jsonl', debezium = true, key = 'k'", "can change"},
	} {
		j.Text = valid
		j.Edit(c[0], c[1])
		j.Expect("plan", 3, c[2])
	}
	j.Text = valid
	j.Expect("plan --operators", 0, "keeps each key that it has seen, until the key has been idle for 1h")
}

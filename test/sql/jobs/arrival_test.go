package jobs_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestOrderOfArrival(t *testing.T) {
	t.Chdir(t.TempDir())
	const ticks = `create table t (at timestamptz, id int, k as id / 100, seen as proctime(), watermark for at as at)
		with (connector = 'file', url = 'e*.csv', watch = '20ms');`
	views := map[string]struct{ query, want string }{
		"earliest":  {"select distinct on (k) id x from t order by k, at", "5"},
		"latest":    {"select id x from t where id < 9 qualify row_number() over (partition by k order by at desc) = 1", "3"},
		"two":       {"select id x from t qualify row_number() over (partition by k order by at) <= 2", "5 8"},
		"tied":      {"select id x from t qualify rank() over (partition by k order by at) = 1", "2 5 8"},
		"last":      {"select distinct on (k) id x from t where id < 9 order by k, seen desc", "3"},
		"first_two": {"select id x from t qualify rank() over (order by proctime()) <= 2", "5 8"},
		"sums":      {"select sum(id) over (order by proctime()) x from t where id < 9", "13 15 22 25 5"},
		"lags":      {"select id * 10 + lag(id, 1, 0) over (order by at) x from t where id < 9", "28 37 50 72 85"},
		"peers":     {"select sum(id) over (order by at) x from t where id < 9", "15 15 15 25 25"},
		"falls": {"select x from t match_recognize (order by at measures a.id * 10 + b.id as x pattern (a b) " +
			"define b as b.id < a.id)", "73 82"},
		"agree": {"select count(*) x from t where seen = proctime() and proctime() > '2020-01-01'", "6"},
	}
	script := ticks + outTable +
		"insert into out select distinct on (k) id from t order by k, proctime();"
	for name, v := range views {
		script += "create materialized view " + name + " as " + v.query + ";"
	}
	writeEvents(t, 1, "10:00,5", "10:00,8", "10:00,2", "10:01,7")
	play(t, script)
	expectOut(t, "id", "5")
	writeEvents(t, 2, "10:01,3", "11:00,9")
	play(t, script)
	expectOut(t, "id", "5")
	for name, v := range views {
		if got, err := read(t, name, "x"); got != v.want || err != nil {
			t.Errorf("%s: got %q and the error %v, want %q", v.query, got, err, v.want)
		}
	}
}

func TestARetractionHasTheProcessingTimeOfItsInsert(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = changingTable + `create materialized view stamped as select id, note, proctime() seen from t;
		create materialized view newest as select id from stamped order by seen desc limit 1`
	write(t, "t-1.jsonl", upsertEvent(1, 0, 1)+upsertEvent(2, 0, 1))
	play(t, script)
	write(t, "t-2.jsonl", upsertEvent(2, 0, 2))
	play(t, script)
	expect(t, "stamped", "id note", "1,1 2,2")
	expect(t, "newest", "id", "2")
}

func TestAnInsertCanSortByEventTime(t *testing.T) {
	tier.Integration(t)
	j := newTTLJob(t, appendTo("out", "", "select v from e order by at"))
	j.Put("e/unsorted.csv", `at,k,v
2026-01-01 00:00:40,a,5
2026-01-01 00:00:10,b,7
2026-01-01 00:00:30,c,9
2026-01-01 00:00:20,d,2
2026-01-02 00:00:00,e,0
`)
	j.Expect("run --until-idle", 0)
	paths, err := filepath.Glob(j.Dir + "/out/*.jsonl")
	j.Check(err)
	var got []string
	for _, path := range paths {
		text, err := os.ReadFile(path)
		j.Check(err)
		got = append(got, strings.Fields(string(text))...)
	}
	// The last row still waits for the watermark.
	if want := `{"v":7} {"v":2} {"v":9} {"v":5}`; strings.Join(got, " ") != want {
		t.Errorf("the sink has %s, want %s", got, want)
	}
}

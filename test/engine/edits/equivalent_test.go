package edits

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var equivalentEdits = flag.Int("equivalent-edits", 4, "the histories for each query of TestEquivalentEdits")

// statefulQueries read ROWS (at, k, x), and return k and a value v that is linear in x.
var statefulQueries = map[string]string{
	"tumble":   "select k, sum(x) v from tumble(ROWS, at, '1 hour') group by k, window_end HAVING",
	"hop":      "select k, sum(x) v from hop(ROWS, at, '30 minutes', '1 hour') group by k, window_end HAVING",
	"session":  "select k, sum(x) v from session(ROWS partition by k, at, '20 minutes') group by k, window_end HAVING",
	"distinct": "select k, sum(distinct x) v from ROWS r group by k, date_trunc('hour', at) HAVING",
	"nested": `select k, sum(s) v from (select k, window_start, sum(x) s from tumble(ROWS, at, '20 minutes')
		group by k, window_start HAVING) w group by k, date_trunc('hour', window_start)`,
	"join": `select a.k, a.x + b.x v from ROWS a join ROWS b
		on a.k = b.k and b.at between a.at and a.at + interval '30 minutes'`,
	"as of": "select a.k, a.x + b.x v from ROWS a asof join ROWS b on a.k = b.k and a.at >= b.at",
	"top": `select k, x v from tumble(ROWS, at, '1 hour')
		qualify row_number() over (partition by k, window_end order by at desc) <= 2`,
	"lag":     "select k, x - lag(x) over (partition by k order by at) v from ROWS r",
	"running": "select k, sum(x) over (partition by k order by at) v from ROWS r",
	"pattern": `select k, v from ROWS r match_recognize (partition by k order by at measures a.x + b.x as v
		pattern (a b) define b as b.x <> a.x)`,
}

// spellings lists the choices that do not change the result. Each alternative has a part before
// the stateful operator, and a part after it that makes up for the first.
var spellings = [...][][2]string{
	{{"n", "v"}, {"abs(n)", "v"}, {"n * 100", "v / 100"}, {"n * 3", "v / 3"}, {"-n", "-v"}, {"n", "v + 0"}},
	{{"k", "k"}, {"upper(k)", "lower(k)"}, {"k", "k || ''"}},
	// The optimizer cannot push the second form down.
	{{"k <> 'c'", "true"}, {"true", "(lower(k) <> 'c' or v + 1 = v)"}, {"k in ('a', 'b', 'z')", "true"}},
	{{"true", ""}, {"n > 0", ""}, {"n < 100", ""}},
	{{"", ""}, {"", "having count(*) > 0"}, {"", "having max(x) is not null"}},
}

// spell returns a query with one alternative for each of the spellings.
func spell(query string, choices [len(spellings)]int) string {
	var before, after [len(spellings)]string
	for i, choice := range choices {
		before[i], after[i] = spellings[i][choice][0], spellings[i][choice][1]
	}
	rows := fmt.Sprintf("(select at, %s as x, %s as k from t where %s and %s)", before[0], before[1], before[2], before[3])
	query = strings.NewReplacer("ROWS", rows, "HAVING", after[4]).Replace(query)
	return fmt.Sprintf("select (%s)::bigint as v, %s as k from (%s) q where %s", after[0], after[1], query, after[2])
}

// TestEquivalentEdits edits an appending query into equivalent ones while it has state. Unless an
// edit is refused, the sink must get the rows of the query over all input.
func TestEquivalentEdits(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for name, query := range statefulQueries {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			accepted := 0
			for seed := range uint64(*equivalentEdits) {
				accepted += playEquivalentEdits(t, query, seed)
			}
			if accepted == 0 {
				t.Error("each edit was refused")
			}
		})
	}
}

// playEquivalentEdits returns the number of edits that have needed no flag.
func playEquivalentEdits(t *testing.T, query string, seed uint64) (accepted int) {
	const table = `create table t (at timestamptz, k text, n bigint, watermark for at as at - interval '10 minutes')
		with (connector = 'file', url = 'DIR/*.csv', watch = '50ms', order = 'name');`
	const insert = table + "create table o with (connector = 'file', url = 'DIR/out/o', format = 'jsonl'); insert into o "
	random := rand.New(rand.NewPCG(seed, uint64(len(query))))
	job := newRecordedJob(t, fmt.Sprint("seed ", seed), "sql", nil)
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	addRows := func(keys string) {
		lines := "at,k,n\n"
		for range 12 {
			at = at.Add(time.Duration(1+random.IntN(7)) * time.Minute)
			lines += fmt.Sprintf("%s,%c,%d\n", at.Format(time.RFC3339), keys[random.IntN(len(keys))], 1+random.IntN(9))
		}
		job.check(os.WriteFile(filepath.Join(job.dir, fmt.Sprint(at.Unix(), ".csv")), []byte(lines), 0o600))
	}

	var choices [len(spellings)]int
	for i := range choices {
		choices[i] = random.IntN(len(spellings[i]))
	}
	history := []string{spell(query, choices)}
	addRows("abc")
	job.mustStart(insert + history[0])
	for range 4 {
		edited := choices
		for spell(query, edited) == spell(query, choices) || random.IntN(4) == 0 {
			i := random.IntN(len(edited))
			edited[i] = random.IntN(len(spellings[i]))
		}
		addRows("abc")
		if job.accepts(insert+spell(query, edited), false) {
			choices = edited
			history = append(history, spell(query, choices))
		}
	}
	at = at.Add(24 * time.Hour)
	addRows("z") // these rows close all earlier windows
	job.mustStart(job.deployed)

	const sorted = "select k, v from %s r where k <> 'z' order by k, v"
	got := job.query(fmt.Sprintf(sorted, "'DIR/out/o/*.jsonl'"))
	want := job.query(table + fmt.Sprintf(sorted, "("+history[0]+")"))
	if got != want {
		t.Errorf("seed %d:\n%s\n got: %s\nwant: %s", seed, strings.Join(history, "\n"), got, want)
	}
	return len(history) - 1
}

// query returns the rows of a one-off query, on one line.
func (j *recordedJob) query(script string) string {
	db := session.Open(session.Options{})
	defer db.Close()
	var out strings.Builder
	j.check(db.Session().Run(j.t.Context(), "query", strings.ReplaceAll(script, "DIR", j.dir), session.CSV(&out)))
	return strings.Join(strings.Fields(out.String()), " ")
}

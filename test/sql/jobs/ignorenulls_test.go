package jobs_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// expectAnswer compares the lines of a result, in sorted order and without the heading.
func expectAnswer(t *testing.T, script, want string) {
	t.Helper()
	lines := slices.DeleteFunc(answer(t, script), func(line string) bool { return line == "x\n" })
	if got := strings.ReplaceAll(strings.TrimSpace(strings.Join(lines, "")), "\n", " "); got != want {
		t.Errorf("%s\ngot  %s\nwant %s", script, got, want)
	}
}

// Each function must equal a subscript of the values that a subquery collects.
func TestIgnoreNullsEqualsItsDefinition(t *testing.T) {
	const table = `create table t as select i, i % 2 k, i / 6 o, case when i * i % 7 < 2 then i end v, i % 5 - 2 n
		from generate_series(1, 40) i;`
	const before, after = "u.i < t.i order by i desc", "u.i > t.i order by i"
	for _, c := range []struct{ call, window, rows, value string }{
		{"lag(v) ignore nulls", "order by i", before, "a[1]"},
		{"lag(v, 3, -1 ignore nulls)", "order by i", before, "coalesce(a[3], -1)"},
		{"lag(v, -2) ignore nulls", "order by i", after, "a[2]"},
		{"lag(v, 0) ignore nulls", "order by i", after, "v"},
		{"lead(v ignore nulls)", "order by i desc", before, "a[1]"},
		{"lead(v, 2, 0) ignore nulls", "order by i", after, "coalesce(a[2], 0)"},
		{"lag(v, abs(n)) ignore nulls", "order by i", before, "case n when 0 then v else a[abs(n)] end"},
		{"lead(v, abs(n), 0) ignore nulls", "order by i", after, "case n when 0 then v else coalesce(a[abs(n)], 0) end"},
		{"last_value(v) ignore nulls", "order by i", "u.i <= t.i order by i desc", "a[1]"},
		{"last_value(v) ignore nulls", "order by o", "u.o <= t.o order by i desc", "a[1]"},
		{"last_value(v) respect nulls", "order by i", "true", "v"},
		{"last_value(v) ignore nulls", "order by i rows 2 preceding exclude current row",
			"u.i between t.i - 4 and t.i - 1 order by i desc", "a[1]"},
		{"first_value(v) ignore nulls", "order by i range between 1 following and 5 following",
			"u.i between t.i + 1 and t.i + 5 order by i", "a[1]"},
		{"first_value(v) ignore nulls", "order by o groups 1 preceding", "u.o between t.o - 1 and t.o order by i", "a[1]"},
		{"nth_value(v, 2) ignore nulls", "order by i", "u.i <= t.i order by i", "a[2]"},
		{"nth_value(v, 2) ignore nulls", "order by i rows 4 preceding", "u.i between t.i - 8 and t.i order by i", "a[2]"},
		{"nth_value(v, n + 3) ignore nulls", "order by i", "u.i <= t.i order by i", "a[n + 3]"},
	} {
		got := answer(t, table+fmt.Sprintf("select i, lead(i) over (partition by k order by i), %s over (partition by k %s) x from t",
			c.call, c.window))
		want := answer(t, table+fmt.Sprintf(`select i, lead(i) over (partition by k order by i), %s x
			from (select *, array(select v from t u where u.k = t.k and v is not null and %s) a from t) t`, c.value, c.rows))
		if !slices.Equal(got, want) {
			t.Errorf("%s over (%s)\ngot  %q\nwant %q", c.call, c.window, got, want)
		}
	}
	for _, value := range []string{`'{"b":1}'::json`, `'[1.50]'::jsonb`, "array[1, null]", "1.50", "'-0'::float8", "row(1, null::int)",
		"interval '24 hours'", "'Ab'::citext"} {
		expectAnswer(t, fmt.Sprintf(`select (lag(case when i = 1 then %s end) ignore nulls over (order by i))::text = (%[1]s)::text x
			from generate_series(1, 3) i order by i offset 1`, value), "t t")
	}
}

func TestIgnoreNullsFollowsChanges(t *testing.T) {
	w, r := newWarehouse(t), rand.New(rand.NewPCG(8, 0))
	w.views["carried"] = `select id, last_value(s) ignore nulls over w s, lag(v, 2) ignore nulls over w v,
		lead(a) ignore nulls over w a, nth_value(b, 3) ignore nulls over w b from f window w as (partition by c / 4 order by id)`
	for range 3 {
		w.changeRandomly(r, 30)
		w.play()
		w.check()
	}
}

func TestIgnoreNullsAppendsWithBoundedState(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = eventsTable + outTable + `insert into out select at, last_value(id) ignore nulls over (order by at) a,
		lag(id) ignore nulls over (order by at) b, lag(id, 2) ignore nulls over (order by at) c,
		nth_value(id, 2) ignore nulls over (order by at) d from events`
	writeEvents(t, 1, "10:00,1", "10:01,", "10:02,2", "10:03,")
	play(t, script)
	writeEvents(t, 2, "10:04,", "10:05,3", "11:00,")
	play(t, script)
	expectOut(t, "concat(minute(at), ':', a, '/', b, '/', c, '/', d)", "0:1/// 1:1/1// 2:2/1//2 3:2/2/1/2 4:2/2/1/2 5:3/2/1/2")
	if text := describePlan(t, script); !strings.Contains(text, "the last frame") || strings.Contains(text, "all rows") {
		t.Errorf("the state is not bounded for each key:\n%s", text)
	}
}

func describePlan(t *testing.T, script string) string {
	t.Helper()
	bucket, err := bucketurl.OpenExisting(t.Context(), "state")
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	manifest, _, err := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("shop")}.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return describeManifest(t, manifest, script)
}

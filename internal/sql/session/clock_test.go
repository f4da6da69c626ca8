package session

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// At every moment, a view that reads the clock equals its query, in which now() is a constant.
func TestViewsFollowTheClock(t *testing.T) {
	tier.Integration(t)
	text, err := os.ReadFile("testdata/clock.sql")
	if err != nil {
		t.Fatal(err)
	}
	queries := strings.Split(strings.TrimSpace(string(text)), "\n")
	for i, c := range []struct {
		name, zone string
		start      time.Time
		step       time.Duration
	}{
		{"the end of a month", "UTC", time.Date(2026, 3, 28, 0, 0, 0, 0, time.UTC), 6 * time.Hour},
		{"a skipped hour", "Europe/Berlin", time.Date(2026, 3, 28, 21, 0, 0, 0, time.UTC), 30 * time.Minute},
		{"a day after it", "Europe/Berlin", time.Date(2026, 3, 29, 21, 0, 0, 0, time.UTC), 30 * time.Minute},
		{"a repeated hour", "Europe/Berlin", time.Date(2026, 10, 24, 21, 0, 0, 0, time.UTC), 30 * time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			if i > 1 {
				tier.Full(t)
			}
			t.Parallel()
			followClock(t, queries, c.zone, c.start, c.step)
		})
	}
}

func followClock(t *testing.T, queries []string, zone string, start time.Time, step time.Duration) {
	const steps = 18
	now, r := start.AddDate(0, 0, -10), rand.New(rand.NewPCG(3, 4))
	s := Open(Options{Now: func() time.Time { return now }}).Session()
	moment := func() string {
		days := []int{0, 0, -1, -29, 31}[r.IntN(5)] // the ends of February and April repeat in a sum with a month
		return "timestamptz '" + start.AddDate(0, 0, days).Add(time.Duration(r.IntN(steps))*step).Format(time.RFC3339) + "'"
	}
	insert := func(id int) {
		row := fmt.Sprintf("(%d, %s, %s, %s)", id, moment(), moment(), moment())
		sortedLines(t, s, "insert into t values "+row+strings.Repeat(", "+row, id%2))
	}
	sortedLines(t, s, "set time zone '"+zone+"'; create table t (id int, a timestamptz, b timestamp, d date); "+
		"create table e as table t; insert into t (id) values (0); "+
		"insert into e (id, a, d) values (1, '-infinity', 'infinity'), (2, 'infinity', '-infinity'), (3, '9999-12-31', null)")
	for id := range 30 {
		insert(id)
	}
	for i, query := range queries {
		sortedLines(t, s, fmt.Sprintf("create materialized view m%d as %s", i, query))
	}
	for k := range steps {
		insert(k)
		sortedLines(t, s, fmt.Sprint("delete from t where id = ", 1+r.IntN(60)))
		for _, offset := range []time.Duration{-time.Microsecond, 0, time.Microsecond} {
			now = start.Add(time.Duration(k)*step + offset)
			for i, query := range queries {
				got, want := sortedLines(t, s, fmt.Sprint("table m", i)), sortedLines(t, s, query)
				if !slices.Equal(got, want) {
					t.Fatalf("at %s: %s\ngot  %q\nwant %q", now, query, got, want)
				}
			}
		}
	}
}

func TestAContinuousClockNeedsSteps(t *testing.T) {
	for _, query := range []string{
		"select now() from t",
		"select count(*) from t group by now() - at",
		"select (extract(epoch from now()) * 1000)::bigint",
		"select to_char(now(), 'MI:SS.MS')",
		"select sum(v / extract(epoch from now() - at)) from t",
		"select count(*) from t full join q on t.at > now() - q.price * interval '1 second'",
	} {
		minute := time.Date(2026, 1, 1, 3, 0, 0, 0, time.UTC)
		now := minute
		s := Open(Options{Now: func() time.Time { return now }}).Session()
		sortedLines(t, s, ticks)
		err := s.Run(t.Context(), "test", "create materialized view m as "+query, CSV(&strings.Builder{}))
		if e, ok := err.(*Error); !ok || !e.WrongStatement() || !strings.Contains(e.Message, "WITH (clock = '1m')") {
			t.Fatalf("%s: got %v, want a refusal", query, err)
		}
		sortedLines(t, s, "create materialized view m with (clock = '1m') as "+query)
		for _, minutes := range []time.Duration{0, 1, 500} {
			now = minute.Add(minutes * time.Minute)
			want := sortedLines(t, s, query)
			now = now.Add(59 * time.Second)
			if got := sortedLines(t, s, "table m"); !slices.Equal(got, want) {
				t.Errorf("at %s: %s\ngot  %q\nwant %q", now, query, got, want)
			}
		}
	}
}

func TestADailyClockStepsAtLocalMidnight(t *testing.T) {
	now := time.Date(2026, 3, 29, 21, 59, 59, 0, time.UTC)
	s := Open(Options{Now: func() time.Time { return now }}).Session()
	sortedLines(t, s, "set time zone 'Europe/Berlin'; create materialized view m with (clock = '1d') as select now()")
	for _, want := range []string{"2026-03-29 00:00:00+01", "2026-03-30 00:00:00+02"} {
		if got := sortedLines(t, s, "select now::text from m"); !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("at %s: got %q, want %s", now, got, want)
		}
		now = now.Add(time.Second)
	}
}

func TestAViewOfASessionRetractsItsProcessingTimes(t *testing.T) {
	const script = `create table t (n int); insert into t values (1), (2);
		create materialized view m as select n, proctime() from t; delete from t where n = 1; select n from m`
	var out strings.Builder
	if err := Open(Options{}).Session().Run(t.Context(), "test", script, CSV(&out)); err != nil || out.String() != "n\n2\n" {
		t.Errorf("got %q and the error %v, want the row 2", out.String(), err)
	}
}

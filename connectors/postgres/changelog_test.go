package postgres_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// A table with a key always shows the current result of a running aggregate over rows that move from one key
// to another. Keys without rows are gone.
func TestResultsThatChange(t *testing.T) {
	db := postgres.Server(t).Database(t)
	text := "at,player,team\n"
	want := map[int]int{}
	const players, moves = 50, 400
	for i := range moves {
		player, team := i%players, (i*7+i/players)%9
		text += fmt.Sprintf("2026-01-01T00:%02d:%02dZ,%d,%d\n", i/60, i%60, player, team)
		if i >= moves-players { // the last team of each player
			want[team]++
		}
	}
	in := filepath.Join(t.TempDir(), "in.csv")
	if err := os.WriteFile(in, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	job := sabot.NewJob("teams")
	job.Source("moves", file.Source{URL: in}, sabot.EventTime("at", sabot.Ordered())).
		KeyBy("player").KeepLast("now", 0).
		KeyBy("team").Aggregate("sizes", sabot.Count().As("players")).
		Sink("table", &postgres.Sink{URL: db.URL, Table: "sizes", Key: []string{"team"}, Create: true})
	opt := run.Options{Store: mem.New(), Checkpoint: 20 * time.Millisecond, Rate: 800}
	if _, err := run.Run(t.Context(), job, opt); err != nil {
		t.Fatal(err)
	}
	var lines []string
	for team, n := range want {
		lines = append(lines, fmt.Sprintf("%d,%d", team, n))
	}
	slices.Sort(lines)
	if got := db.Rows("select team, players from sizes order by 1"); !slices.Equal(got, lines) {
		t.Errorf("the table has %v, want %v", got, lines)
	}
}

// A running aggregate has a result for the rows whose key is null, which no table with that key can hold. It
// becomes a dead letter, and all other results arrive.
func TestNullKey(t *testing.T) {
	db := postgres.Server(t).Database(t)
	in := filepath.Join(t.TempDir(), "in.csv")
	text := "at,player,team\n2026-01-01T00:00:00Z,1,red\n2026-01-01T00:00:01Z,2,\n2026-01-01T00:00:02Z,3,blue\n"
	if err := os.WriteFile(in, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	job := sabot.NewJob("teams")
	job.Source("moves", file.Source{URL: in}, sabot.EventTime("at")).
		KeyBy("team").Aggregate("sizes", sabot.Count().As("players")).
		Sink("table", &postgres.Sink{URL: db.URL, Table: "sizes", Key: []string{"team"}, Create: true})
	result, err := run.Run(t.Context(), job, run.Options{Store: mem.New()})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := db.Rows("select team, players from sizes order by 1"), []string{"blue,1", "red,1"}; !slices.Equal(got, want) {
		t.Errorf("the table has %v, want %v", got, want)
	}
	if result.Dead != 1 {
		t.Errorf("%d dead letters, want the result of the null key", result.Dead)
	}
}

// A new run does not know the rows that an earlier one has written, and cannot delete them. Its start says so.
func TestRowsOfEarlierRun(t *testing.T) {
	db := postgres.Server(t).Database(t)
	in := filepath.Join(t.TempDir(), "in.csv")
	for i, text := range []string{"player,team\n1,red\n2,blue\n", "player,team\n1,red\n"} {
		if err := os.WriteFile(in, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		job := sabot.NewJob("teams")
		job.Source("moves", file.Source{URL: in}).
			KeyBy("team").Aggregate("sizes", sabot.Count().As("players")).
			Sink("table", &postgres.Sink{URL: db.URL, Table: "public.sizes", Key: []string{"team"}, Create: true})
		var notices []string
		opt := run.Options{Store: mem.New(), Notice: func(n string) { notices = append(notices, n) }}
		if _, err := run.Run(t.Context(), job, opt); err != nil {
			t.Fatal(err)
		}
		said := slices.ContainsFunc(notices, func(n string) bool { return strings.Contains(n, "To delete them, start with --fresh") })
		if said != (i > 0) {
			t.Errorf("run %d has the notices %q", i, notices)
		}
	}
}

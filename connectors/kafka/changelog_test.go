package kafka_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// Whoever reads a topic from its beginning ends up with the current result of a running aggregate, from the last record
// of each key as well as from the changes in the form of Debezium. Players move from one team to another, so teams
// come and go.
func TestResultsThatChange(t *testing.T) {
	const players, moves = 50, 400
	text, want := "at,player,team\n", map[int]int{}
	for i := range moves {
		player, team := i%players, (i*7+i/players)%90
		text += fmt.Sprintf("2026-01-01T00:%02d:%02dZ,%d,%d\n", i/60, i%60, player, team)
		if i >= moves-players { // the last team of each player
			want[team]++
		}
	}
	in := filepath.Join(t.TempDir(), "in.csv")
	if err := os.WriteFile(in, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := cluster(t, 1)
	sink := func(topic string, debezium bool) *kafka.Sink {
		return &kafka.Sink{Brokers: c.ListenAddrs(), Topic: topic, Key: []string{"team"}, Compacted: !debezium, Debezium: debezium,
			Create: &kafka.NewTopic{Partitions: 2}}
	}
	job := sabot.NewJob("teams")
	sizes := job.Source("moves", file.Source{URL: in}, sabot.EventTime("at", sabot.Ordered())).
		KeyBy("player").KeepLast("now", 0).
		KeyBy("team").Aggregate("sizes", sabot.Count().As("players"))
	sizes.Sink("latest", sink("latest", false))
	sizes.Sink("changes", sink("changes", true))
	opt := run.Options{Store: mem.New(), Checkpoint: 20 * time.Millisecond, Rate: 800}
	if _, err := run.Run(t.Context(), job, opt); err != nil {
		t.Fatal(err)
	}

	type size struct{ Team, Players int }
	latest, deleted := map[int]int{}, 0
	for _, r := range records(t, c.ListenAddrs(), "latest") {
		var team int
		if _, err := fmt.Sscan(string(r.Key), &team); err != nil {
			t.Fatal(err)
		}
		if len(r.Value) == 0 {
			delete(latest, team)
			deleted++
			continue
		}
		var x size
		if err := json.Unmarshal(r.Value, &x); err != nil || x.Team != team {
			t.Fatalf("record of team %d: %s: %v", team, r.Value, err)
		}
		latest[team] = x.Players
	}
	if !maps.Equal(latest, want) || deleted == 0 {
		t.Errorf("after %d deletions, the compacted topic has %v, want %v", deleted, latest, want)
	}
	changed := map[int]int{}
	for _, r := range records(t, c.ListenAddrs(), "changes") {
		var x struct {
			Before, After *size
			Op            string
		}
		if err := json.Unmarshal(r.Value, &x); err != nil {
			t.Fatalf("%s: %v", r.Value, err)
		}
		switch {
		case x.Op == "d" && x.Before != nil && x.After == nil:
			delete(changed, x.Before.Team)
		case (x.Op == "c" || x.Op == "u") && x.After != nil:
			changed[x.After.Team] = x.After.Players
		default:
			t.Errorf("the change is no form of Debezium's: %s", r.Value)
		}
	}
	if !maps.Equal(changed, want) {
		t.Errorf("the changes lead to %v, want %v", changed, want)
	}
}

// The changes of the result whose key is null are in one partition. Elsewhere, readers would see them in any order.
func TestChangesOfNullKey(t *testing.T) {
	text := "player,team\n"
	for i := range 200 {
		text += fmt.Sprintf("%d,\n", i)
	}
	in := filepath.Join(t.TempDir(), "in.csv")
	if err := os.WriteFile(in, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	type move struct {
		Player int64
		Team   *string
	}
	c := cluster(t, 1)
	job := sabot.NewJob("teams")
	job.Source("moves", file.Source{URL: in, Like: move{}}).
		KeyBy("team").Aggregate("sizes", sabot.Count().As("players")).
		Sink("changes", &kafka.Sink{Brokers: c.ListenAddrs(), Topic: "changes", Key: []string{"team"}, Debezium: true,
			Create: &kafka.NewTopic{Partitions: 8}})
	opt := run.Options{Store: mem.New(), Checkpoint: 10 * time.Millisecond, Rate: 800}
	if _, err := run.Run(t.Context(), job, opt); err != nil {
		t.Fatal(err)
	}
	partitions, changes := map[int32]bool{}, records(t, c.ListenAddrs(), "changes")
	for _, r := range changes {
		partitions[r.Partition] = true
	}
	if len(changes) < 5 || len(partitions) != 1 {
		t.Errorf("%d changes are in %d partitions", len(changes), len(partitions))
	}
}

package iceberg

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
)

// follower reads a source as the engine does.
type follower struct {
	t      *testing.T
	source Source
	env    connectors.Env
	schema *arrow.Schema
	known  []connectors.Split
}

func follow(t *testing.T, s Source, want string) *follower {
	t.Helper()
	s.Watch = time.Second
	schema, splits, err := s.Describe(t.Context(), connectors.Env{})
	must(t, err)
	f := &follower{t: t, source: s, schema: schema}
	f.read(splits, want)
	return f
}

func (f *follower) read(splits []connectors.Split, want string) {
	f.t.Helper()
	if got := strings.Join(readSplits(f.t, f.source, f.schema, splits), " "); got != want {
		f.t.Fatalf("read %q, want %q", got, want)
	}
	for i := range splits {
		splits[i].Ended = true
	}
	f.known = splits
}

// poll discovers and reads new rows, and returns any warning.
func (f *follower) poll(want string) string {
	f.t.Helper()
	splits, err := f.source.Discover(f.t.Context(), f.env, f.known)
	must(f.t, err)
	f.read(splits, want)
	return splits[len(splits)-1].Warning
}

func (f *follower) fails(says string) {
	f.t.Helper()
	_, err := f.source.Discover(f.t.Context(), f.env, f.known)
	if _, fatal := errors.AsType[*connectors.Fatal](err); !fatal || !strings.Contains(err.Error(), says) {
		f.t.Fatalf("got the error %v, want a fatal one with %q", err, says)
	}
}

func TestSourceFollowsAppends(t *testing.T) {
	schema := schemaOf(t, "k int64; v string")
	s := ready(t, &Sink{Key: []string{"k"}}, schema)
	all := follow(t, Source{Table: s.Table}, "")
	publish(t, s, 1, schema, "1|a")
	first := fmt.Sprint(load(t, s.Table).CurrentSnapshot().SnapshotID)
	latest := follow(t, Source{Table: s.Table, Start: "latest", SkipChanges: true}, "")
	var rows []string
	for n := 10; n < 25; n++ { // includes a compaction
		rows = append(rows, fmt.Sprint(n, "|b"))
		publish(t, s, uint64(n), schema, rows[n-10])
	}
	all.poll(strings.Join(rows[:10], " ") + " 1|a " + strings.Join(rows[10:], " "))
	latest.poll(strings.Join(rows, " "))
	follow(t, Source{Table: s.Table, Start: first}, strings.Join(rows, " "))

	publish(t, s, 30, schema, "30|c")
	publish(t, s, 31, schema, "1|changed")
	publish(t, s, 32, schema, "32|c")
	all.poll("30|c")
	all.fails("deletes or overwrites")
	if warning := latest.poll("30|c 32|c"); !strings.Contains(warning, "skipped snapshot") {
		t.Errorf("the warning is %q", warning)
	}
	_, _, err := Source{Table: s.Table, Start: first}.Describe(t.Context(), connectors.Env{})
	expectInvalid(t, err, "deletes or overwrites")
}

func TestExpiredSnapshotsAreLost(t *testing.T) {
	schema := schemaOf(t, "k int64")
	s := ready(t, &Sink{KeepSnapshots: time.Nanosecond}, schema)
	publish(t, s, 1, schema, "1")
	f := follow(t, Source{Table: s.Table}, "1")
	unread := f.known[0]
	publish(t, s, 2, schema, "2")
	f.poll("2") // the cursor has expired, but its successor has not
	publish(t, s, 3, schema, "3")
	publish(t, s, 4, schema, "4")
	f.fails("have expired")
	if f.env.SkipLost = true; !strings.Contains(f.poll("4"), "lost") {
		t.Error("there is no warning")
	}
	_, err := f.source.Open(t.Context(), connectors.Env{}, schema, unread, "")
	if _, lost := errors.AsType[*connectors.Lost](err); !lost {
		t.Errorf("a split of an expired snapshot opens with the error %v", err)
	}
}

func TestRenamedColumnsAreFollowed(t *testing.T) {
	before := schemaOf(t, "a int64; b int64; s struct<x int64, y int64>")
	s := ready(t, &Sink{}, before)
	publish(t, s, 1, before, `1|2|{"x":3,"y":4}`)
	f := follow(t, Source{Table: s.Table}, `1|2|{"x":3,"y":4}`)

	at := load(t, s.Table)
	fields := at.CurrentSchema().Fields()
	inner := slices.Clone(fields[2].Type.(*ice.StructType).FieldList)
	fields[0].Name, fields[1].Name, inner[0].Name, inner[1].Name = "b", "a", "y", "x"
	fields[2].Type = &ice.StructType{FieldList: inner}
	must(t, at.Update(t.Context(), nil, []table.Update{table.NewAddSchemaUpdate(ice.NewSchema(1, fields...)),
		table.NewSetCurrentSchemaUpdate(1)}))
	publish(t, s, 2, before, `10|20|{"x":30,"y":40}`)
	f.poll(`20|10|{"x":40,"y":30}`)
}

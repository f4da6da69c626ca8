package iceberg

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
)

// appendReader reads a source as the engine does.
type appendReader struct {
	t        *testing.T
	source   Source
	skipLost bool
	schema   *arrow.Schema
	known    []connectors.Split
}

func follow(t *testing.T, s Source, want string) *appendReader {
	t.Helper()
	s.Watch = time.Second
	schema, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{})
	must(t, err)
	f := &appendReader{t: t, source: s, schema: schema}
	f.read(splits, want)
	return f
}

func (f *appendReader) read(splits []connectors.Split, want string) {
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
func (f *appendReader) poll(want string) string {
	f.t.Helper()
	splits, err := f.discover(f.known)
	must(f.t, err)
	f.read(splits, want)
	return splits[len(splits)-1].Warning
}

func (f *appendReader) fails(says string) {
	f.t.Helper()
	_, err := f.discover(f.known)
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
	latest := follow(t, Source{Table: s.Table, Start: "latest", OnChange: Skip}, "")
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
	splits, err := all.discover(all.known)
	must(t, err)
	if len(splits) != 3 || !slices.Equal(splits[1].After, []connectors.SplitID{splits[0].ID}) {
		t.Fatalf("got the splits %v, want rows, a change after them, and the cursor", splits)
	}
	all.read(splits[:1], "30|c")
	all.known, err = all.discover(splits)
	must(t, err)
	if len(all.known) != 2 {
		t.Fatalf("got the splits %v, want none after the change", all.known)
	}
	_, err = all.source.Open(t.Context(), connectors.OpenRequest{Schema: schema, Split: all.known[0]})
	expectInvalid(t, err, "deletes or overwrites")
	all.source.OnChange = Skip
	all.poll("32|c")
	if warning := latest.poll("30|c 32|c"); !strings.Contains(warning, "skipped snapshot") {
		t.Errorf("the warning is %q", warning)
	}
	_, _, err = Source{Table: s.Table, Start: "123"}.Describe(t.Context(), connectors.DescribeRequest{})
	expectInvalid(t, err, "in the table's history")
	_, _, err = Source{Table: s.Table, Start: first}.Describe(t.Context(), connectors.DescribeRequest{})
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
	f.skipLost = true
	if !strings.Contains(f.poll("4"), "lost") {
		t.Error("there is no warning")
	}
	_, err := f.source.Open(t.Context(), connectors.OpenRequest{Schema: schema, Split: unread})
	if _, lost := errors.AsType[*connectors.Lost](err); !lost {
		t.Errorf("a split of an expired snapshot opens with the error %v", err)
	}
}

// pyiceberg removes the reference to a parent that expires.
func TestSnapshotsWithoutParents(t *testing.T) {
	schema := schemaOf(t, "k int64")
	s := ready(t, &Sink{KeepSnapshots: time.Nanosecond}, schema)
	add := func(k uint64) {
		publish(t, s, k, schema, fmt.Sprint(k))
		version, err := os.ReadFile(s.URL + "/metadata/version-hint.text")
		must(t, err)
		name := fmt.Sprintf("%s/metadata/v%s.metadata.json", s.URL, version)
		text, err := os.ReadFile(name)
		must(t, errors.Join(err, os.WriteFile(name, regexp.MustCompile(`"parent-snapshot-id":\d+,`).ReplaceAll(text, nil), 0o600)))
	}
	add(1)
	f := follow(t, Source{Table: s.Table}, "1")
	add(2)
	f.poll("2")
	add(3)
	add(4)
	f.fails("have expired")
	f.skipLost = true
	f.poll("4")
}

// The files of a table from Hive lack its partition columns.
func TestPartitionValuesFillMissingColumns(t *testing.T) {
	schema := schemaOf(t, "k int64; p string; n int32; day date; fee decimal(5,2)")
	s := ready(t, &Sink{PartitionBy: []string{"p", "n", "day", "fee"}}, schema)
	publish(t, s, 1, schema, "0|hive|7|2024-02-29|-1.25")
	at := load(t, s.Table)
	files, err := at.Files(t.Context(), 0)
	must(t, err)
	columns, err := table.SchemaToArrowSchema(ice.NewSchema(0, at.CurrentSchema().Field(0)), nil, true, false)
	must(t, err)
	w := &fileWriter{table: at, schema: columns, tag: lake.Tag(files[0].FilePath())}
	must(t, errors.Join(w.write(partitionOf(files[0]), batchOf(t, columns, "1"), true), w.flush(t.Context())))
	must(t, at.Commit(t.Context(), lake.Change{Added: w.done}))
	want := []string{"0|hive|7|2024-02-29|-1.25", "1|hive|7|2024-02-29|-1.25"}
	expect(t, s.Table, want...)
	for n := range uint64(filesPerMerge - 2) { // a compaction follows
		want = append(want, want[0])
		publish(t, s, n+2, schema, want[0])
	}
	expect(t, s.Table, want...)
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

func (f *appendReader) discover(known []connectors.Split) ([]connectors.Split, error) {
	req := connectors.DiscoverRequest{Known: connectors.Known{Splits: known}, SkipLost: f.skipLost}
	found, err := f.source.Discover(f.t.Context(), req)
	return found.Splits, err
}

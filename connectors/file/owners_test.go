package file_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
)

// The record of owners does not match any glob of a source. If it is damaged, the error names the
// folder.
func TestRecordOfOwners(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "out")
	sink := file.Sink{URL: dir, Format: file.JSONL}
	if _, _, err := sink.Owners(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("Owners created the folder")
	}
	if err := sink.SetOwners(t.Context(), []connectors.Owner{{Job: "job", Run: outputID(1).Run}}, ""); err != nil {
		t.Fatal(err)
	}
	if err := sink.Publish(t.Context(), connectors.NewOutput(outputID(1), small(t))); err != nil {
		t.Fatal(err)
	}
	for _, glob := range []string{"*", "**", "**/*"} {
		rows, bad, err := readAll(t, file.Source{URL: filepath.Join(dir, glob), Format: file.JSONL})
		if err != nil || len(rows) != 12 || len(bad) > 0 {
			t.Errorf("%s finds %d rows and %d bad records, error %v, want 12 rows", glob, len(rows), len(bad), err)
		}
	}
	record := filepath.Join(dir, "_sabot", "owners")
	for body, kind := range map[string]sabot.Kind{"no JSON": sabot.Corrupt, `{"format": 2}`: sabot.Invalid} {
		if err := os.WriteFile(record, []byte(body), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, _, err := sink.Owners(t.Context()); sabot.KindOf(err) != kind || !strings.Contains(err.Error(), dir) {
			t.Errorf("a record that says %q: error %v, want one of kind %s that names the folder", body, err, kind)
		}
	}
}

// Outputs are found by the run that published them, even if names contain dashes and digits.
func TestPublishedByRun(t *testing.T) {
	dir := t.TempDir()
	sink := file.Sink{URL: dir, Format: file.CSV}
	ids := []connectors.OutputID{
		{Job: "etl-20240101", Run: "0000000a", Sink: "by-day", Range: "1.80000000", Number: 7},
		{Job: "etl-20240101", Run: "0000000a", Sink: "by-day", Range: "s000", Number: 123456789},
		{Job: "etl", Run: "0000000b", Sink: "out", Range: "s000", Number: 1},
	}
	for _, id := range ids {
		if err := sink.Publish(t.Context(), connectors.NewOutput(id, small(t))); err != nil {
			t.Fatal(err)
		}
	}
	for _, foreign := range []string{"notes.csv", "etl-0000000b-out-s000-1.csv", "etl-0000000b-summary.csv"} {
		if err := os.WriteFile(filepath.Join(dir, foreign), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for name, asked := range map[string][]connectors.Owner{"by names": nil,
		"by runs": {{Job: ids[0].Job, Run: ids[0].Run}, {Job: "etl", Run: "0000000b"}}} {
		got, err := sink.Published(t.Context(), asked)
		if err != nil {
			t.Fatal(err)
		}
		slices.SortFunc(got, func(a, b connectors.Published) int { return strings.Compare(a.Owner.Run, b.Owner.Run) })
		if len(got) != 2 || got[0].Owner.Job != ids[0].Job || got[0].Sink != "by-day" || len(got[0].Names) != 2 ||
			got[0].Bytes == 0 ||
			got[1].Owner.Job != "etl" || got[1].Sink != "out" || len(got[1].Names) != 1 {
			t.Errorf("%s: found %+v", name, got)
		}
	}
	all, err := sink.Published(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		if err := sink.Remove(t.Context(), p.Names); err != nil {
			t.Fatal(err)
		}
	}
	if left := visible(t, dir); len(left) != 3 {
		t.Errorf("after Remove %d files are left, want the 3 that are not outputs", len(left))
	}
}

// Slashes in an id do not hide an output in a folder. The rows that a sink has refused have one in their range.
func TestPublishedWithSlashes(t *testing.T) {
	dir := t.TempDir()
	sink := file.Sink{URL: dir, Format: file.CSV}
	const run = "0000000b"
	for _, id := range []connectors.OutputID{
		{Job: "etl", Run: run, Sink: "dead-letters", Range: "by-day/s000.0", Number: 1},
		{Job: "etl", Run: run, Sink: "eu/out", Range: "s000", Number: 1},
	} {
		if err := sink.Publish(t.Context(), connectors.NewOutput(id, small(t))); err != nil {
			t.Fatal(err)
		}
	}
	if found, err := filepath.Glob(filepath.Join(dir, "*.csv")); err != nil || len(found) != 2 {
		t.Errorf("a glob finds %v, error %v, want two files", found, err)
	}
	got, err := sink.Published(t.Context(), []connectors.Owner{{Job: "etl", Run: run}})
	if err != nil || len(got) != 2 {
		t.Errorf("Published returns %+v, error %v, want two sinks", got, err)
	}
}

// freezingReader calls frozen before it returns its first batch.
type freezingReader struct {
	array.RecordReader
	frozen func()
}

func (r freezingReader) Next() bool {
	r.frozen()
	return r.RecordReader.Next()
}

// A publisher that is fenced after its check of the owners withdraws its files. So does the retry
// of an attempt that has written them, even if it is canceled.
func TestFencedPublisherWithdraws(t *testing.T) {
	for _, retry := range []bool{false, true} {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		batch, old, next := small(t), outputID(1), outputID(1)
		next.Run = "0000000f"
		sink := file.Sink{URL: t.TempDir(), Format: file.JSONL, PartitionBy: []string{batch.ColumnName(0)}}
		owners := []connectors.Owner{{Job: old.Job, Run: old.Run}, {Job: next.Job, Run: next.Run}}
		must(sink.SetOwners(t.Context(), owners, ""))
		fresh := sync.OnceFunc(func() {
			must(sink.Fence(t.Context(), old.Job, "", []string{old.Run}))
			must(sink.Publish(t.Context(), connectors.NewOutput(next, batch)))
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		if retry {
			must(sink.Publish(ctx, connectors.NewOutput(old, batch)))
			fresh()
			cancel()
		}
		rows, err := array.NewRecordReader(batch.Schema(), []arrow.RecordBatch{batch})
		must(err)
		defer rows.Release()
		if err := sink.Publish(ctx,
			connectors.StreamOutput(old, freezingReader{rows, fresh})); sabot.KindOf(err) != sabot.Invalid {
			t.Errorf("retry %t: error %v, want a permanent one", retry, err)
		}
		left, err := sink.Published(t.Context(), owners)
		must(err)
		if len(left) != 1 || left[0].Owner.Run != next.Run {
			t.Errorf("retry %t: the folder has %+v, want only the new run's files", retry, left)
		}
	}
}

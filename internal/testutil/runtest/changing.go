package runtest

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

// Changing is a workspace whose SQL job reads tables as Debezium events from folders.
type Changing struct {
	*Workspace
	files int
}

// Upsert writes rows, given as the members of JSON objects, in a new file.
func (c *Changing) Upsert(table string, rows ...string) {
	var events strings.Builder
	for _, row := range rows {
		fmt.Fprintf(&events, `{"op": "u", "after": {%s}}`+"\n", row)
	}
	c.events(table, events.String())
}

// Delete writes the deletion of a row in a new file.
func (c *Changing) Delete(table string, id int) {
	c.events(table, fmt.Sprintf(`{"op": "d", "before": {"id": %d}}`+"\n", id))
}

func (c *Changing) events(table, lines string) {
	c.files++
	c.Put(fmt.Sprintf("%s/%03d.jsonl", table, c.files), lines)
}

// Turn runs the job until it has read everything, with the default limit on bad records.
func (c *Changing) Turn(change func(*run.Options)) error {
	opt := run.Options{Bucket: c.Dir + "/bucket", UntilIdle: true, Log: slog.New(slog.DiscardHandler),
		Notice: func(string) {}}
	if change != nil {
		change(&opt)
	}
	_, err := run.Run(c.Context(), c.Job(), opt)
	return err
}

// MustTurn is like Turn, but fails the test after an error.
func (c *Changing) MustTurn() {
	c.Helper()
	if err := c.Turn(nil); err != nil {
		c.Fatal(err)
	}
}

// Bucket opens the job's bucket until the test ends.
func (c *Changing) Bucket() objstore.Bucket {
	b, err := bucketurl.OpenExisting(c.Context(), c.Dir+"/bucket")
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() { b.Close() })
	return b
}

// WantView checks the number of rows of a view, and what it reports as omitted.
func (c *Changing) WantView(name string, rows, omitted int64, reason string) {
	c.Helper()
	gotRows, got := viewSize(c.T, c.Bucket(), "j", name)
	if gotRows != rows || got.Rows != omitted || !strings.Contains(got.Reason, reason) {
		c.Fatalf("view %s has %d rows and omits %+v, want %d rows and %d omitted for %q",
			name, gotRows, got, rows, omitted, reason)
	}
}

func viewSize(t *testing.T, b objstore.Bucket, job, name string) (rows int64, omitted view.Omitted) {
	t.Helper()
	v, err := view.Open(t.Context(), b, job)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	all, err := v.Materialized()
	for _, m := range all {
		if m.Name != name {
			continue
		}
		for batch, err := range m.Scan(t.Context(), m.Schema.Field(0).Name) {
			if err != nil {
				t.Fatal(err)
			}
			rows += batch.NumRows()
		}
		return rows, m.Omitted
	}
	t.Fatalf("there is no view %s: %v", name, err)
	return 0, view.Omitted{}
}

// WantLetters checks the dead letters, and that the manifest and the job's health agree with them.
func (c *Changing) WantLetters(failing, repaired int) {
	c.Helper()
	manifest, gotFailing, gotRepaired := ListFailures(c.T, c.Bucket(), "j")
	counted, problems := checkpoint.FailingRows(manifest), health.Assess(manifest, time.Now()).Problems
	if gotFailing != failing || gotRepaired != repaired || counted != int64(failing) || manifest.Dead != 0 {
		c.Fatalf("%d failures are listed, %d counted and %d repaired, and %d are permanent; want %d, and %d repaired",
			gotFailing, counted, gotRepaired, manifest.Dead, failing, repaired)
	}
	if (len(problems) > 0) != (failing > 0) {
		c.Fatalf("with %d failing rows, the problems are %q", failing, problems)
	}
}

// ListFailures counts a job's dead letters.
func ListFailures(t testing.TB, b objstore.Bucket, job string) (manifest *pb.Manifest, failing, repaired int) {
	t.Helper()
	manifest, _, err := checkpoint.Store{Bucket: b, Paths: checkpoint.NewPaths(job)}.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	err = deadletter.Store{Bucket: b, Manifest: manifest}.Each(t.Context(), func(e deadletter.Entry) bool {
		if e.Repaired {
			repaired++
		} else {
			failing++
		}
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return manifest, failing, repaired
}

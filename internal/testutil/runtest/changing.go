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
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

// Upsert adds a file of Debezium events to a table's folder. Each row is given as the members of a
// JSON object.
func (w *Workspace) Upsert(table string, rows ...string) {
	var events strings.Builder
	for _, row := range rows {
		fmt.Fprintf(&events, `{"op": "u", "after": {%s}}`+"\n", row)
	}
	w.PutNext(table+"/%03d.jsonl", events.String())
}

// Delete is like Upsert, for the deletion of a row.
func (w *Workspace) Delete(table string, id int) {
	w.PutNext(table+"/%03d.jsonl", fmt.Sprintf(`{"op": "d", "before": {"id": %d}}`+"\n", id))
}

// Turn runs the job until it has read everything, with the default limit on bad records.
func (w *Workspace) Turn(change func(*run.Options)) error {
	opt := run.Options{UntilIdle: true, Log: slog.New(slog.DiscardHandler), Notice: func(string) {}}
	if change != nil {
		change(&opt)
	}
	_, err := w.RunWith(opt)
	return err
}

// MustTurn is like Turn, but fails the test after an error.
func (w *Workspace) MustTurn() {
	w.Helper()
	if err := w.Turn(nil); err != nil {
		w.Fatal(err)
	}
}

// WantView checks the number of rows of a view, and what it reports as omitted.
func (w *Workspace) WantView(name string, rows, omitted int64, reason string) {
	w.Helper()
	gotRows, got := viewSize(w.T, w.Store(), "j", name)
	if gotRows != rows || got.Rows != omitted || !strings.Contains(got.Reason, reason) {
		w.Fatalf("view %s has %d rows and omits %+v, want %d rows and %d omitted for %q",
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
func (w *Workspace) WantLetters(failing, repaired int) {
	w.Helper()
	manifest, gotFailing, gotRepaired := ListFailures(w.T, w.Store(), "j")
	counted, problems := checkpoint.FailingRows(manifest), health.Assess(manifest, time.Now()).Problems
	if gotFailing != failing || gotRepaired != repaired || counted != int64(failing) || manifest.Dead != 0 {
		w.Fatalf("%d failures are listed, %d counted and %d repaired, and %d are permanent; want %d, and %d repaired",
			gotFailing, counted, gotRepaired, manifest.Dead, failing, repaired)
	}
	if (len(problems) > 0) != (failing > 0) {
		w.Fatalf("with %d failing rows, the problems are %q", failing, problems)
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

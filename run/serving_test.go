package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// servingRig runs a job in a process that outlives its failures. It needs the fake time of synctest.
type servingRig struct {
	t      *testing.T
	folder string
	bucket *fault.Bucket
	store  checkpoint.Store // bypasses the faults
	isDown atomic.Bool      // the bucket
	cause  atomic.Value     // the last argument of onFailure
	calls  atomic.Int64     // of onFailure
	out    output
}

func newServingRig(t *testing.T) *servingRig {
	r := &servingRig{t: t, folder: t.TempDir()}
	r.store = checkpoint.Store{Bucket: shared{mem.New()}, Paths: checkpoint.NewPaths("job"), Clock: clock.Real()}
	r.bucket = fault.Wrap(r.store.Bucket, func(fault.Call) (f fault.Fault) {
		if r.isDown.Load() {
			f.Before = sabot.WithKind(sabot.Retry, errors.New("connection refused"))
		}
		return f
	})
	r.cause.Store("")
	r.write("1.csv", "1")
	return r
}

func (r *servingRig) write(name, value string) {
	path, old := filepath.Join(r.folder, name), time.Now().Add(-time.Minute)
	if err := errors.Join(os.WriteFile(path, []byte("n\n"+value+"\n"), 0o600), os.Chtimes(path, old, old)); err != nil {
		r.t.Fatal(err)
	}
}

// start runs the job until the test ends. filter sees each row, and may be nil.
func (r *servingRig) start(filter func()) {
	type row struct{ N int64 }
	job := sabot.NewJob("job")
	rows := job.Source("in", file.Source{URL: filepath.Join(r.folder, "*.csv"), Like: row{}, Watch: time.Second})
	if filter != nil {
		rows = sabot.FilterFunc(rows, "filter", func(row) (bool, error) {
			filter()
			return true, nil
		})
	}
	rows.Sink("out", callback.Committed(func(context.Context, connectors.OutputID, []row) error { return nil }))
	o := Options{Store: r.bucket, FailOnBadRecord: true, Lanes: 1, Partitions: 1, CacheSize: -1}
	o.Notice = func(text string) { fmt.Fprintln(&r.out, text) }
	o.Probes.Metrics = &r.out
	o.onFailure = func(cause string) {
		r.cause.Store(cause)
		r.calls.Add(1)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if _, err := Run(r.t.Context(), job, o); !errors.Is(err, context.Canceled) {
			r.t.Errorf("the process has ended with %v:\n%s", err, &r.out)
		}
	}()
	r.t.Cleanup(func() { <-ended })
}

func (r *servingRig) wantAfter(d time.Duration, rows int64, hasFailed bool) {
	r.t.Helper()
	time.Sleep(d)
	var committed int64
	if manifest, err := r.manifest(r.t.Context()); err == nil {
		committed = checkpoint.RowsRead(manifest)
	}
	if cause := r.cause.Load(); committed != rows || (cause != "") != hasFailed {
		r.t.Fatalf("%d rows are committed, want %d; the failure is %q:\n%s", committed, rows, cause, &r.out)
	}
}

func (r *servingRig) manifest(ctx context.Context) (*pb.Manifest, error) {
	manifest, _, err := r.store.Read(ctx)
	return manifest, err
}

func (r *servingRig) incidents() []health.Incident {
	manifest, err := r.manifest(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	report, err := health.Log{Store: r.store}.Report(r.t.Context(), manifest)
	if err != nil {
		r.t.Fatal(err)
	}
	return report.Incidents
}

func TestRetriesOfAFailedJobAreCheapAndQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newServingRig(t)
		r.start(nil)
		r.wantAfter(time.Minute, 1, false)
		r.write("2.csv", "x")
		r.wantAfter(10*time.Minute, 1, true)

		attempts, requests, alarms := r.calls.Load(), len(r.bucket.Calls()), r.out.count(`"Failed":1`)
		r.wantAfter(time.Hour, 1, true)
		attempts, requests, alarms = r.calls.Load()-attempts, len(r.bucket.Calls())-requests, r.out.count(`"Failed":1`)-alarms
		if attempts > 12 || attempts < 11 || requests > 1200 || alarms < 120 {
			t.Errorf("in an hour: %d attempts, %d requests and %d reports of the failure", attempts, requests, alarms)
		}
		if all, warnings := r.incidents(), r.out.count("the job has failed"); len(all) != 1 || warnings != 1 {
			t.Errorf("%d warnings, and the incidents %v; want one of each", warnings, all)
		}

		// A request does not wait for the next retry.
		for before := r.calls.Load(); r.calls.Load() == before; {
			time.Sleep(time.Second)
		}
		r.write("2.csv", "2")
		r.wantAfter(time.Minute, 1, true)
		manifest, _ := r.manifest(t.Context())
		repair := request.Request{Run: manifest.Run, AllowStateLoss: true}
		if _, err := request.Owner.Submit(t.Context(), &r.store, r.manifest, repair); err != nil {
			t.Fatal(err)
		}
		r.wantAfter(30*time.Second, 2, false)
	})
}

func TestServingProcessOutlivesOutagesOfItsBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newServingRig(t)
		r.isDown.Store(true)
		r.start(nil)
		r.wantAfter(time.Minute, 0, false)
		r.isDown.Store(false)
		r.wantAfter(time.Minute, 1, false)

		r.write("2.csv", "x")
		r.wantAfter(20*time.Second, 1, true)
		r.isDown.Store(true)
		r.write("2.csv", "2")
		r.wantAfter(10*time.Minute, 1, true)
		r.isDown.Store(false)
		r.wantAfter(time.Minute, 2, false)
	})
}

func TestRestartOfTheWorkerIsAnIncident(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newServingRig(t)
		var hasPanicked atomic.Bool
		r.start(func() {
			if !hasPanicked.Swap(true) {
				panic("only once")
			}
		})
		r.wantAfter(time.Minute, 1, false)
		if all := r.incidents(); len(all) != 1 || all[0].Kind != "restart" || !strings.Contains(all[0].Error, "only once") {
			t.Errorf("the incidents are %v, want the restart with its cause", all)
		}
	})
}

package worker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"golang.org/x/sync/semaphore"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/worker/lane"
)

var errFenceDenied = base.WithKind(base.Invalid, errors.New("permission denied"))

// unfenceableSink is a sink whose Fence fails permanently.
type unfenceableSink struct{ connectors.Sink }

func (unfenceableSink) Fence(context.Context, string, string, []string) error { return errFenceDenied }

// A failed fence of a mirrored table rejects only that table. For any other sink, it ends the job.
func TestFailedFence(t *testing.T) {
	manifest := &pb.Manifest{Job: "job", Run: "new", OldRuns: []string{"old"}}
	for step, do := range map[string]func(context.Context, *publisher) error{
		"sweep": func(ctx context.Context, p *publisher) error { return p.sweep(ctx, manifest) },
		"publish": func(ctx context.Context, p *publisher) error {
			return p.publish(ctx, manifest, &pb.Output{Sink: "out"}, new(attempts))
		},
	} {
		t.Run(step, func(t *testing.T) {
			p := &publisher{sinks: map[string]connectors.Sink{"out": unfenceableSink{}}, notify: func() {},
				storage: &storage{retries: &retryTracker{}}}
			err := do(t.Context(), p)
			if !errors.Is(err, errFenceDenied) {
				t.Fatalf("the error is %v, want that of Fence", err)
			}
			if lane.RejectionsOf(p.blame(err)) != nil {
				t.Fatal("the job continues after the failure of an ordinary sink")
			}

			p.mirrors = map[string]string{"out": "shop"}
			got := lane.RejectionsOf(p.blame(do(t.Context(), p)))
			if len(got) != 1 || got[0].Operator != "out" || got[0].Cause != pb.Rejection_DESTINATION ||
				got[0].Error != errFenceDenied.Error() {
				t.Errorf("the rejections are %v, want one of the destination with the error of Fence", got)
			}
		})
	}
}

// The bytes of their outputs decide how many tables of a mirror are published at once.
func TestMirrorPublishesByBytes(t *testing.T) {
	const tables = 50
	for _, c := range []struct {
		memory, output int64
		want           int32
	}{
		{memory: 256 << 20, output: 1 << 10, want: tables},
		{memory: 256 << 20, output: 4 << 20, want: 15},
		{memory: 256 << 20, output: 10 << 30, want: largeOutputs},
		{memory: 8 << 20, output: 0, want: 8},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &publisher{mirrors: map[string]string{}, mirrorMemory: c.memory, clock: clock.Real(), notify: func() {},
				queues: map[string]*semaphore.Weighted{}, storage: &storage{retries: &retryTracker{}}}
			var begun atomic.Int32
			commit := make(chan struct{})
			for i := range tables {
				o := &pb.Output{Sink: fmt.Sprint("t", i), Sections: []*pb.Section{{Length: c.output}}}
				p.mirrors[o.Sink] = "shop"
				p.work(t.Context(), p.turnOfOutput(o), func() error {
					begun.Add(1)
					<-commit
					return nil
				}, func() {})
			}
			synctest.Wait()
			atOnce := begun.Load()
			close(commit)
			p.wg.Wait()
			if atOnce != c.want || begun.Load() != tables {
				t.Errorf("%+v: %d outputs were published, %d of them at once", c, begun.Load(), atOnce)
			}
		})
	}
}

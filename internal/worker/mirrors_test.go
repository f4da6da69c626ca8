package worker

import (
	"context"
	"errors"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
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
			if p.reject(err) {
				t.Fatal("the job continues after the failure of an ordinary sink")
			}

			p.mirrors = map[string]string{"out": "shop"}
			if !p.reject(do(t.Context(), p)) {
				t.Fatal("the failure of a mirrored table ends the job")
			}
			got := p.rejections()
			if len(got) != 1 || got[0].Sink != "out" || got[0].Cause != pb.Rejection_DESTINATION ||
				got[0].Error != errFenceDenied.Error() {
				t.Errorf("the rejections are %v, want one of the destination with the error of Fence", got)
			}
		})
	}
}

package savepoint

import (
	"context"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/pb"
)

// Live changes the pins of a running job through its coordinator.
type Live struct {
	// Call calls f with a connection to the coordinator.
	Call  func(ctx context.Context, f func(context.Context, *control.Client) error) error
	Clock clock.Clock
}

// Limits for waiting until the coordinator has committed a change.
const (
	commitTimeout = time.Minute
	pollInterval  = 50 * time.Millisecond
)

// Create implements PinEditor.
func (l Live) Create(ctx context.Context, id, name string) error {
	send := func(ctx context.Context, c *control.Client) error {
		_, err := c.Savepoint(ctx, &controlpb.SavepointRequest{Id: id, Name: name})
		return err
	}
	return l.await(ctx, send, id, func(p *pb.Pin) bool { return p != nil && p.Written })
}

// Remove implements PinEditor.
func (l Live) Remove(ctx context.Context, id string) error {
	send := func(ctx context.Context, c *control.Client) error {
		_, err := c.RemoveSavepoint(ctx, &controlpb.RemoveSavepointRequest{Id: id})
		return err
	}
	return l.await(ctx, send, id, func(p *pb.Pin) bool { return p == nil })
}

// Clone implements PinEditor.
func (l Live) Clone(ctx context.Context, of, id, job string) error {
	send := func(ctx context.Context, c *control.Client) error {
		_, err := c.Clone(ctx, &controlpb.CloneRequest{Of: of, Id: id, Job: job})
		return err
	}
	return l.await(ctx, send, id, func(p *pb.Pin) bool { return p != nil })
}

// await sends a request, and then polls the committed manifest until done accepts the pin with the
// given id. The pin is nil if it does not exist.
func (l Live) await(ctx context.Context, send func(context.Context, *control.Client) error, id string,
	done func(*pb.Pin) bool) error {
	if err := l.Call(ctx, send); err != nil {
		return err
	}
	for began := l.Clock.Now(); l.Clock.Now().Sub(began) < commitTimeout; {
		var manifest *pb.Manifest
		err := l.Call(ctx, func(ctx context.Context, c *control.Client) error {
			r, err := c.Status(ctx, &controlpb.StatusRequest{})
			manifest = r.GetManifest()
			return err
		})
		if err != nil {
			return err
		}
		if done(checkpoint.PinOf(manifest, id)) {
			return nil
		}
		if err := l.Clock.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	return base.WithKind(base.Retry,
		fmt.Errorf("the coordinator has not committed the change within %s, and may have been replaced; "+
			"see sabot savepoint ls for the current savepoints, and try again", commitTimeout))
}

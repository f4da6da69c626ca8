package savepoint

import (
	"context"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/pb"
)

// Live changes the pins of a running job through its coordinator.
type Live struct {
	// Call calls f with a connection to the coordinator
	Call  func(ctx context.Context, f func(context.Context, *control.Client) error) error
	Clock clock.Clock
}

// Limits for waiting until the coordinator has committed a change.
const (
	patience = time.Minute
	poll     = 50 * time.Millisecond
)

// Create implements Keeper.
func (l Live) Create(ctx context.Context, id, name string) error {
	err := l.Call(ctx, func(ctx context.Context, c *control.Client) error {
		_, err := c.Savepoint(ctx, &controlpb.SavepointRequest{Id: id, Name: name})
		return err
	})
	if err != nil {
		return err
	}
	return l.until(ctx, id, func(p *pb.Pin) bool { return p != nil && p.Written })
}

// Remove implements Keeper.
func (l Live) Remove(ctx context.Context, id string) error {
	err := l.Call(ctx, func(ctx context.Context, c *control.Client) error {
		_, err := c.RemoveSavepoint(ctx, &controlpb.RemoveSavepointRequest{Id: id})
		return err
	})
	if err != nil {
		return err
	}
	return l.until(ctx, id, func(p *pb.Pin) bool { return p == nil })
}

// Clone implements Keeper.
func (l Live) Clone(ctx context.Context, of, id, job string) error {
	err := l.Call(ctx, func(ctx context.Context, c *control.Client) error {
		_, err := c.Clone(ctx, &controlpb.CloneRequest{Of: of, Id: id, Job: job})
		return err
	})
	if err != nil {
		return err
	}
	return l.until(ctx, id, func(p *pb.Pin) bool { return p != nil })
}

// until waits for a committed manifest in which done reports true for the pin with the given id. Its
// argument is nil if there is no such pin.
func (l Live) until(ctx context.Context, id string, done func(*pb.Pin) bool) error {
	for began := l.Clock.Now(); l.Clock.Now().Sub(began) < patience; {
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
		if err := l.Clock.Sleep(ctx, poll); err != nil {
			return err
		}
	}
	return base.WithKind(base.Retry,
		fmt.Errorf("the coordinator has not committed the change within %s, and may have been replaced; "+
			"see sabot savepoint ls for the current savepoints, and try again", patience))
}

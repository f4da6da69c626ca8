package node

import (
	"context"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// overlap handles invocations that run at the same time. They hold no lease, so only their terms
// fence them.
type overlap struct {
	host    *host
	catchUp time.Duration // see fanout.Policy
}

// yieldToFanOut returns a Fenced error if another invocation has recently committed with tasks. The
// schedule keeps firing, and a new invocation would always commit first and discard their work.
func (o *overlap) yieldToFanOut(old *pb.Manifest) error {
	hasLed := o.host.activity.driver.Load() != nil
	if hasLed || !checkpoint.InWaves(old) || old.FinishedUs != 0 {
		return nil
	}
	if age := o.host.Clock.Now().Sub(time.UnixMicro(old.CommittedUs)); age.Abs() >= 2*o.catchUp {
		return nil // it has probably died
	}
	return base.WithKind(base.Fenced, fmt.Errorf("job %q: another invocation is working off a backlog", o.host.Job.Name))
}

// checkFenced turns an invocation's error into a Fenced error if another process has committed
// since version began. That process may have garbage-collected state that this invocation was
// reading. last is this invocation's last manifest. If CURRENT is outdated, the error is only a
// symptom, and is replaced too.
func (o *overlap) checkFenced(ctx context.Context, startsOver bool, began objstore.Version, last *pb.Manifest,
	err error) error {
	if err == nil || base.KindOf(err) == base.Fenced || ctx.Err() != nil {
		return err
	}
	now, version, readErr := o.host.store.FindNewest(ctx)
	if base.KindOf(readErr) == base.Corrupt && !startsOver {
		return readErr
	}
	if readErr == nil && version != began && now.Nonce != last.GetNonce() {
		return base.WithKind(base.Fenced, fmt.Errorf("%w: %w", takenOver(o.host.Job.Name), err))
	}
	return err
}

package coord

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// confirmTimeout is how long a coordinator that ends with an error waits for the bucket to confirm
	// that it still leads the job.
	confirmTimeout = 10 * time.Second
	confirmPause   = 200 * time.Millisecond
)

// confirm replaces the error with which the machine ends if another process leads the job by now. A process
// that was frozen does not know that, and may draw false conclusions: that rows are lost, for example,
// because the other process has read and deleted the input. Only errors that end the job for good are
// checked, so this costs one request at most.
func (l *loop) confirm(ctx context.Context, r *Ready) {
	if r.End == nil || r.End.Err == nil {
		return
	}
	if kind := base.KindOf(r.End.Err); kind == base.Fenced || kind == base.Retry {
		return
	}
	err := l.leads(ctx)
	if err == nil {
		return
	}
	r.End = &End{Err: err}
	for _, m := range r.Messages {
		if stop := m.Body.GetStop(); stop != nil { // workers look for the new coordinator
			stop.Reason, stop.Reconnect = err.Error(), true
		}
	}
}

// leads returns an error of kind Fenced if another process leads the job. If the bucket does not answer, or
// has no usable manifest, leads returns nil: that must not hide the error with which the job ends.
func (l *loop) leads(ctx context.Context) error {
	for began := l.opt.Clock.Now(); ; {
		manifest, _, err := l.store.Read(ctx)
		switch mine := l.Manifest().Term; {
		case err == nil && manifest.Term == mine:
			return nil
		case err == nil:
			return base.WithKind(base.Fenced, fmt.Errorf("another process has taken over the job: it is at term %d, "+
				"and this process at term %d", manifest.Term, mine))
		case errors.Is(err, objstore.ErrNotFound), !objstore.MayPass(err),
			l.opt.Clock.Now().Sub(began) >= confirmTimeout:
			l.opt.Log.Warn("cannot confirm that this process still leads the job", "error", err)
			return nil
		}
		if err := l.opt.Clock.Sleep(ctx, confirmPause); err != nil {
			return nil
		}
	}
}

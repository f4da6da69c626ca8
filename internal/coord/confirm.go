package coord

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// confirmTimeout limits the leadership check before a fatal error.
	confirmTimeout = 10 * time.Second
	confirmPause   = 200 * time.Millisecond
)

// confirm turns a fatal error into a Fenced error if another process has taken over. A zombie can
// draw false conclusions, for example that rows are lost when its successor has read and deleted
// them.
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
			stop.Reason, stop.Reconnect, stop.Failed = secret.Redact(err.Error()), true, false
		}
	}
}

// leads returns a Fenced error if another process leads the job. If the check is inconclusive, it
// returns nil so as not to mask the original error.
func (l *loop) leads(ctx context.Context) error {
	for began := l.opt.Clock.Now(); ; {
		manifest, _, err := l.store.Read(ctx)
		switch mine := l.Manifest().Term; {
		case err == nil && manifest.Term <= mine: // an invocation may not have committed its term yet
			return nil
		case err == nil:
			return base.WithKind(base.Fenced, fmt.Errorf("another process has taken over the job: it is at term %d, "+
				"and this process at term %d", manifest.Term, mine))
		case errors.Is(err, objstore.ErrNotFound), !objstore.IsTransient(err),
			l.opt.Clock.Now().Sub(began) >= confirmTimeout:
			l.opt.Log.Warn("cannot confirm that this process still leads the job", "error", err)
			return nil
		}
		if err := l.opt.Clock.Sleep(ctx, confirmPause); err != nil {
			return nil
		}
	}
}

package node

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/startup"
)

// jumping is a clock whose sleeps take no time.
type jumping struct {
	clock.Clock
	now time.Time
}

func (j *jumping) Now() time.Time { return j.now }

func (j *jumping) Sleep(ctx context.Context, d time.Duration) error {
	j.now = j.now.Add(d)
	return ctx.Err()
}

// A new job does not wait for a source that never answers. A job that has used it before does.
func TestSourceDoesNotAnswer(t *testing.T) {
	for _, first := range []bool{true, false} {
		notices := ""
		r := &retrier{patience: patience{limitFirstResponse: true}, reached: true, process: Process{
			Bucket: "b",
			Clock:  &jumping{now: time.Now()},
			Log:    slog.New(slog.DiscardHandler),
			Notice: func(s string) { notices += s },
		}}
		refused := base.WithKind(base.Retry, errors.New("connection refused"))
		attempts := 0
		err := r.retry(t.Context(), func() error {
			if attempts++; attempts == 100 {
				return nil
			}
			return &startup.ConnectorError{Err: refused, First: first}
		})
		if first != errors.Is(err, refused) || first == (attempts == 100) {
			t.Errorf("first start: %v; after %d attempts: %v", first, attempts, err)
		}
		if !strings.HasPrefix(notices, "A source or sink is not responding; retrying: connection refused") {
			t.Errorf("notices: %s", notices)
		}
	}
}

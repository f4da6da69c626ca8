package run

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/cli/events"
	"github.com/sabot-stream/sabot/internal/worker"
)

// reporter shows how a run has ended. It is a textReporter or an *events.Log.
type reporter interface {
	Notice(text string)
	Warning(text string)
	Error(err error, state sqlstate.Code)
}

// textReporter writes for a person.
type textReporter struct{ stdout, stderr io.Writer }

func (r textReporter) Notice(text string)  { fmt.Fprintln(secret.Writer(r.stdout), text) }
func (r textReporter) Warning(text string) { r.Notice(text) }

func (r textReporter) Error(err error, _ sqlstate.Code) {
	fmt.Fprintln(secret.Writer(r.stderr), "error:", err)
}

// reportFailure reports an error and returns its exit code.
func reportFailure(r reporter, err error) int {
	if sabot.KindOf(err) == sabot.Invalid {
		r.Error(err, sqlstate.Of(err, sqlstate.WrongState))
		return exitUsage
	}
	r.Error(err, sqlstate.Of(err, sqlstate.SystemError))
	return exitFailed
}

// startPollInterval bounds the delay of the event "started".
const startPollInterval = 20 * time.Millisecond

// runWithEvents is like runStandalone, but writes the notices, the progress and the result to a log.
func runWithEvents(ctx context.Context, job *sabot.Job, opt Options, log *events.Log) (Result, error) {
	name := cmp.Or(opt.As, job.Name())
	started := sync.OnceFunc(func() { log.Started(name) })
	opt.onWait = started
	opt.Notice = func(text string) {
		// Options.Notice has no level, so this prefix is all that marks a warning.
		if warning, ok := strings.CutPrefix(text, "Warning: "); ok {
			log.Warning(warning)
		} else {
			log.Notice(text)
		}
	}
	res, err := runStandalone(ctx, job, opt, func(ctx context.Context, stats func() (worker.Stats, bool)) {
		starting, cancel := context.WithCancel(ctx)
		defer cancel()
		every(starting, startPollInterval, func(time.Time) {
			if _, isAssigned := stats(); isAssigned {
				started()
				cancel()
			}
		})
		show := func(l progressLine) { log.Progress(l.String(), l.RowsIn, l.Epoch) }
		every(ctx, logInterval, rates(stats, onChange(show)))
	})
	log.Result(name, res.RowsRead, res.Epoch)
	return res, err
}

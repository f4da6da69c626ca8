// Package sqlshell runs SQL statements and prints their results: from a script, or from an
// interactive shell with history and completion. It also implements SUBSCRIBE for inputs without
// checkpoints.
package sqlshell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/cli/command"
	"github.com/sabot-stream/sabot/internal/cli/events"
	"github.com/sabot-stream/sabot/internal/cli/screen"
	"github.com/sabot-stream/sabot/internal/cli/sqltable"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/backend"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// Runner runs the statements of one session, and prints their results.
type Runner struct {
	Session  *backend.Session
	Out, Err io.Writer
	Format   func(io.Writer) session.Output // nil: aligned tables
	Events   *events.Log                    // if set, it gets the warnings instead of Err, and the progress of a script
	Binding  Binding                        // for the last statement of a script

	layout sqltable.Layout // of tables
}

func (r *Runner) output(st session.Statement, w io.Writer) session.Output {
	if c, ok := st.Tree.(*parser.CopyOut); ok {
		return session.Lines(w, c.Format)
	}
	if r.Format != nil {
		return r.Format(w)
	}
	if _, ok := st.Tree.(*parser.ShowCreate); ok {
		return sqltable.New(w, sqltable.Text, 0)
	}
	window, _ := screen.New(r.Out).Size()
	return sqltable.New(w, r.layout, window)
}

// Script runs statements up to the first error.
func (r *Runner) Script(ctx context.Context, file, source string) error {
	statements, syntaxErr := session.Parse(file, source)
	for i, st := range statements {
		var b Binding
		if i == len(statements)-1 && syntaxErr == nil {
			b = r.Binding
		}
		if err := r.execInScript(ctx, st, b); err != nil {
			return err
		}
	}
	return syntaxErr
}

func (r *Runner) execInScript(ctx context.Context, st session.Statement, b Binding) (err error) {
	if _, isEndless := st.Tree.(*parser.Subscribe); r.Events != nil && !isEndless {
		defer r.watch(func(status string, rowsRead int64) { r.Events.Progress(status, rowsRead, 0) })()
	}
	if len(b.Values) > 0 {
		if st, err = r.bind(ctx, st, b); err != nil {
			return err
		}
	}
	return r.exec(ctx, st, r.Out, r.Err)
}

// exec runs a statement. It prints the result to w, except for SUBSCRIBE.
func (r *Runner) exec(ctx context.Context, st session.Statement, w, warnings io.Writer) error {
	defer r.Session.Sync()
	r.Session.Warn = func(message string) {
		if r.Events != nil {
			r.Events.Warning(message)
		} else {
			fmt.Fprintln(warnings, "WARNING:", command.Printable(message))
		}
	}
	if s, ok := st.Tree.(*parser.Subscribe); ok {
		err := r.subscribe(ctx, st, s)
		if ctx.Err() != nil { // an interrupt is the normal end
			return nil
		}
		return err
	}
	return r.Session.Exec(ctx, st, r.output(st, w))
}

// subscribe follows the checkpoints of a job. It repeats the query instead for a terminal, which
// shows whole results, and if the session cannot follow its inputs. Repeating works for any query
// and any input, but each update costs a whole run.
func (r *Runner) subscribe(ctx context.Context, st session.Statement, s *parser.Subscribe) error {
	needsCheckpoints := s.After != nil || s.Copy != nil
	if needsCheckpoints || r.Format != nil || !screen.New(r.Out).IsTerminal() {
		out := &liveOutput{Output: r.output(st, r.Out), isTable: r.Format == nil}
		err := r.Session.Exec(ctx, st, out)
		e, failed := errors.AsType[*session.Error](err)
		if !failed || e.State != sqlstate.Unsupported || needsCheckpoints || out.columns != nil {
			return err
		}
	}
	st.Tree = s.Query
	return r.repeat(ctx, st)
}

// liveOutput implements session.LiveOutput.
type liveOutput struct {
	session.Output
	isTable bool // each checkpoint gets its own, because a table is only printed at its end
	columns []session.Column
}

func (o *liveOutput) Begin(columns []session.Column) error {
	o.columns = columns
	return o.Output.Begin(columns)
}

func (o *liveOutput) Commit() error {
	if err := o.End(""); err != nil || !o.isTable {
		return err
	}
	return o.Output.Begin(o.columns)
}

func (*liveOutput) Idle() error { return nil }

// pollInterval is the pause between two checks of the inputs of a subscribed query.
const pollInterval = 250 * time.Millisecond

// repeat runs a query whenever its inputs have changed, and shows the result if it differs. A
// terminal gets the whole result in place, and any other output gets the changes.
func (r *Runner) repeat(ctx context.Context, st session.Statement) error {
	display, out, now := screen.New(r.Out), r.output(st, r.Out), clock.Real().Now
	warn := r.Session.Warn
	var earlier, current []string // the warnings of the previous run, and of this one
	r.Session.Warn = func(message string) {
		if !slices.Contains(earlier, message) {
			warn(message)
		}
		current = append(current, message)
	}
	for last := (&backend.Result{}); ; {
		began, result := now(), &backend.Result{}
		st.Inputs = &session.Inputs{}
		if err := r.Session.Exec(ctx, st, result); err != nil {
			return err
		}
		r.Session.Sync()
		if earlier != nil && current == nil {
			warn("the earlier warnings no longer apply")
		}
		earlier, current = current, nil
		first := last.Columns == nil
		if !first && !slices.EqualFunc(last.Columns, result.Columns, sameColumn) {
			return errors.New("the columns of the query have changed: subscribe again")
		}
		var err error
		switch changes := result.Since(last); {
		case !first && changes.Batches == nil:
		case r.Format == nil && display.IsTerminal():
			var frame strings.Builder
			fmt.Fprintf(&frame, "Last change at %s. Press Ctrl-C to stop.\n", now().Format(time.TimeOnly))
			err = errors.Join(result.Send(r.output(st, &frame)), display.Show(frame.String()))
		case first || r.Format == nil:
			err = changes.Send(out)
		default: // without another header
			err = errors.Join(out.Rows(changes.Batches[0]), out.End(""))
		}
		if err == nil {
			last, err = result, awaitChange(ctx, st.Inputs, now().Sub(began))
		}
		if err != nil {
			return err
		}
	}
}

// awaitChange polls the inputs of a query. It first pauses for as long as the query has run, so
// that a slow query takes at most half of the time.
func awaitChange(ctx context.Context, inputs *session.Inputs, ran time.Duration) error {
	for pause := max(pollInterval, ran); ; pause = pollInterval {
		if err := clock.Real().Sleep(ctx, pause); err != nil || inputs.Changed(ctx) {
			return err
		}
	}
}

func sameColumn(a, b session.Column) bool { return a.Name == b.Name && arrow.TypeEqual(a.Type, b.Type) }

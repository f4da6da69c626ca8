package sqlshell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/reeflective/readline"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/cli/screen"
	"github.com/sabot-stream/sabot/internal/cli/sqltable"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

const help = `End a statement with a semicolon. Tab completes a word, and Ctrl-R searches the history.
  \d                list the tables and views; also SHOW TABLES [FROM SCHEMA]
  \d NAME           list the columns of a table, a view or a 'file'; also DESCRIBE NAME
  \x [on|off|auto]  print each value on its own line; with auto, if the table is too wide
  \timing           turn the timing of statements off or on
  \q                quit; also Ctrl-D
  SHOW CREATE NAME  print the definition of a table or view
  SUBSCRIBE query   keep the result on the screen up to date, until Ctrl-C
`

// Shell reads statements from the terminal of the process until the user quits. Errors of
// statements do not end it.
func (r *Runner) Shell(ctx context.Context) error {
	editor := readline.NewShell()
	// The editor would drop keys that arrive while it asks for the cursor's position.
	_ = editor.Config.Set("cursor-position-probe", false) // it cannot fail
	// By default, it would take the letters of Latin-1, such as é, for keys with Meta.
	_ = editor.Config.Set("convert-meta", false)
	_ = editor.Config.Set("output-meta", true)
	editor.Prompt.Primary(func() string {
		return "sabot" + map[byte]string{'T': "*", 'E': "!"}[r.Session.Status()] + "> "
	})
	editor.AcceptMultiline = func(line []rune) bool { return isComplete(string(line)) }
	editor.Completer = func(line []rune, cursor int) readline.Completions {
		return readline.CompleteValues(r.complete(ctx, string(line), string(line[:cursor]))...)
	}
	if home, err := os.UserHomeDir(); err == nil {
		editor.History.AddFromFile("history", filepath.Join(home, ".sabot_history"))
	}
	// While a line is read, Ctrl-C is a key. Between two lines, it must not end the process.
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	defer signal.Stop(interrupts)

	fmt.Fprintln(r.Out, `Type \? for help, and \q to quit.`)
	for timing := true; ctx.Err() == nil; {
		line, err := editor.Readline()
		switch command, name, _ := strings.Cut(strings.TrimRight(strings.TrimSpace(line), ";"), " "); {
		case errors.Is(err, readline.ErrInterrupt):
		case errors.Is(err, io.EOF), command == `\q`, command == "quit", command == "exit":
			return nil
		case err != nil:
			return err
		case command == `\timing`:
			timing = !timing
			fmt.Fprintf(r.Out, "Timing is %s.\n", map[bool]string{true: "on", false: "off"}[timing])
		case command == `\x`:
			r.setExpanded(strings.ToLower(strings.TrimSpace(name)))
		case command == `\d` && name == "":
			r.interact(ctx, "show tables", false)
		case command == `\d`:
			r.interact(ctx, "describe "+name, false)
		case strings.HasPrefix(command, `\`), command == "help":
			fmt.Fprint(r.Out, help)
		default:
			r.interact(ctx, line, timing)
		}
	}
	return nil
}

// setExpanded implements \x. Without a mode, it toggles, and auto counts as on.
func (r *Runner) setExpanded(mode string) {
	switch {
	case mode == "on", mode == "" && r.layout == sqltable.Aligned:
		r.layout = sqltable.Expanded
		fmt.Fprintln(r.Out, "Expanded display is on.")
	case mode == "off", mode == "":
		r.layout = sqltable.Aligned
		fmt.Fprintln(r.Out, "Expanded display is off.")
	case mode == "auto":
		r.layout = sqltable.Auto
		fmt.Fprintln(r.Out, "Expanded display is on for tables that are too wide.")
	default:
		fmt.Fprintf(r.Err, "error: \\x takes on, off or auto, not %q\n", mode)
	}
}

// isComplete reports whether Enter submits the input, rather than starting another line.
func isComplete(input string) bool {
	input = strings.TrimSpace(input)
	return input == "" || input[0] == '\\' || input == "quit" || input == "exit" || input == "help" ||
		parser.EndsStatement(input)
}

// interact runs statements up to the first error or interrupt.
func (r *Runner) interact(ctx context.Context, source string, timing bool) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	statements, err := session.Parse("<input>", source)
	for i := 0; err == nil && ctx.Err() == nil && i < len(statements); i++ {
		if _, live := statements[i].Tree.(*parser.Subscribe); live {
			err = r.exec(ctx, statements[i], r.Out, r.Err)
			fmt.Fprintln(r.Err) // after the echo of Ctrl-C
		} else {
			err = r.execPaged(ctx, statements[i], timing)
		}
	}
	if e, ok := errors.AsType[*session.Error](err); ok && ctx.Err() != nil {
		fmt.Fprintln(r.Err, "\rCanceled.")
	} else if ok {
		fmt.Fprintf(r.Err, "error: %s\n%s\n", e.Message, (&parser.Error{Source: e.Source, Offset: e.Offset}).Excerpt())
	} else if err != nil {
		fmt.Fprintln(r.Err, "error:", err)
	}
	if err != nil {
		r.Session.Fail()
	}
}

// execPaged runs a statement, and returns once the user has left the pager, if the result needs one.
func (r *Runner) execPaged(ctx context.Context, st session.Statement, timing bool) error {
	began := clock.Real().Now()
	pages := newPager(r.Out, r.Err)
	p := &progress{out: pages, stop: func() {}}
	if display := screen.New(r.Err); display.IsTerminal() {
		stop := r.watch(func(status string, _ int64) { _ = display.Show(status + ". Press Ctrl-C to cancel.") })
		p.stop = func() {
			stop()
			display.Clear()
		}
	}
	var warnings strings.Builder // held back, because the pager would draw over them
	err := r.exec(ctx, st, p, &warnings)
	p.stop()
	took := clock.Real().Now().Sub(began)

	// Some pagers fail on Ctrl-C. In no case does a pager fail the transaction.
	if err := pages.Close(); err != nil && ctx.Err() == nil {
		fmt.Fprintln(r.Err, "error:", err)
	}
	fmt.Fprint(r.Err, warnings.String())
	if pages.quit { // the statement has only failed to write the rest
		return nil
	}
	if timing && err == nil {
		fmt.Fprintf(r.Err, "Time: %.1f ms\n", took.Seconds()*1000)
	}
	return err
}

// progress stops the display of a running statement before its first output.
type progress struct {
	out  io.Writer
	stop func() // may be called again
}

func (p *progress) Write(b []byte) (int, error) {
	p.stop()
	return p.out.Write(b)
}

const progressInterval = 500 * time.Millisecond

// watch calls show regularly with the progress of the next statement, until stop returns.
func (r *Runner) watch(show func(status string, rowsRead int64)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	began, earlier := clock.Real().Now(), r.Session.RowsRead.Load()
	var showing sync.WaitGroup
	showing.Go(func() {
		for clock.Real().Sleep(ctx, progressInterval) == nil {
			status := fmt.Sprintf("Running for %.1f s", clock.Real().Now().Sub(began).Seconds())
			rows := r.Session.RowsRead.Load() - earlier
			if rows > 1 { // a query without a table reads one row
				status += ", " + humanize.Comma(rows) + " rows read"
			}
			show(status, rows)
		}
	})
	return func() {
		cancel()
		showing.Wait()
	}
}

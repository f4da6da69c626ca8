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
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/reeflective/readline"

	"github.com/sabot-stream/sabot/internal/cli/screen"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/sql"
	"github.com/sabot-stream/sabot/sql/parser"
)

const help = `End a statement with a semicolon. Tab completes a word, and Ctrl-R searches the history.
  \d               list the tables and views
  \d NAME          list the columns of a table, a view or a 'file'; also DESCRIBE NAME
  \timing          turn the timing of statements off or on
  \q               quit; also Ctrl-D
  SUBSCRIBE query  keep the result on the screen up to date, until Ctrl-C
`

const listRelations = `select nspname as schema, relname as name,
	case relkind when 'r' then 'table' when 'v' then 'view' else 'materialized view' end as type
	from pg_class c join pg_namespace n on n.oid = c.relnamespace
	where relkind <> 'i' and nspname not in ('pg_catalog', 'information_schema') order by 1, 2`

// Shell reads statements from the terminal of the process until the user quits. Errors of
// statements do not end it.
func (r *Runner) Shell(ctx context.Context) error {
	editor := readline.NewShell()
	// The editor would drop keys that arrive while it asks for the cursor's position.
	_ = editor.Config.Set("cursor-position-probe", false) // it cannot fail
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
		case command == `\d` && name == "":
			r.interact(ctx, listRelations, false)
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
	statements, err := sql.Parse("<input>", source)
	for i := 0; err == nil && ctx.Err() == nil && i < len(statements); i++ {
		began := clock.Real().Now()
		p := &progress{out: r.Out, screen: screen.New(r.Err)}
		_, live := statements[i].Tree.(*parser.Subscribe)
		if !live && p.screen.IsTerminal() {
			p.start(began, &r.Session.RowsRead)
		}
		err = r.exec(ctx, statements[i], p)
		p.stop()
		if live {
			fmt.Fprintln(r.Err) // after the echo of Ctrl-C
		} else if timing && err == nil {
			fmt.Fprintf(r.Err, "Time: %.1f ms\n", clock.Real().Now().Sub(began).Seconds()*1000)
		}
	}
	if e, ok := errors.AsType[*sql.Error](err); ok && ctx.Err() != nil {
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

// progress shows that a statement is running, until it writes its first output.
type progress struct {
	out     io.Writer
	screen  *screen.Screen
	cancel  func() // nil before start
	drawing sync.WaitGroup
}

const progressInterval = 500 * time.Millisecond

func (p *progress) start(began time.Time, rowsRead *atomic.Int64) {
	ctx, cancel := context.WithCancel(context.Background())
	p.cancel = cancel
	earlier := rowsRead.Load()
	p.drawing.Go(func() {
		defer p.screen.Clear()
		for clock.Real().Sleep(ctx, progressInterval) == nil {
			status := fmt.Sprintf("Running for %.1f s", clock.Real().Now().Sub(began).Seconds())
			if rows := rowsRead.Load() - earlier; rows > 1 { // a query without a table reads one row
				status += ", " + humanize.Comma(rows) + " rows read"
			}
			_ = p.screen.Show(status + ". Press Ctrl-C to cancel.")
		}
	})
}

func (p *progress) stop() {
	if p.cancel != nil {
		p.cancel()
	}
	p.drawing.Wait()
}

func (p *progress) Write(b []byte) (int, error) {
	p.stop()
	return p.out.Write(b)
}

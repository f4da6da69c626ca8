package sqlshell

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/mattn/go-runewidth"

	"github.com/sabot-stream/sabot/internal/cli/screen"
)

// pager holds the output of one statement for as long as it fits into the window. Beyond that, it
// streams all of it to $PAGER. The caller must call Close.
type pager struct {
	out, errs     io.Writer
	command       string // empty: write directly to out
	columns, rows int

	held    bytes.Buffer
	process *exec.Cmd // nil until the output exceeds the window
	input   io.WriteCloser
	quit    bool // the process has ended before the output
}

func newPager(out, errs io.Writer) *pager {
	p := &pager{out: out, errs: errs}
	if window := screen.New(out); window.IsTerminal() {
		p.command = pagerCommand()
		p.columns, p.rows = window.Size()
	}
	return p
}

func pagerCommand() string {
	if command, ok := os.LookupEnv("PAGER"); ok {
		return strings.TrimSpace(command)
	}
	if _, err := exec.LookPath("less"); err != nil { // as in the container image
		return ""
	}
	return "less -S" // a table is unreadable if its lines wrap
}

func (p *pager) Write(b []byte) (int, error) {
	if p.command == "" {
		return p.out.Write(b)
	}
	p.held.Write(b)
	if p.process == nil {
		if p.fits() {
			return len(b), nil
		}
		if err := p.start(); err != nil {
			return 0, p.explain(err)
		}
	}
	if _, err := p.held.WriteTo(p.input); err != nil {
		p.quit = true
		return 0, err
	}
	return len(b), nil
}

func (p *pager) fits() bool {
	rows := 2 // for the timing and the next prompt
	for line := range strings.Lines(p.held.String()) {
		rows++
		if rows > p.rows || runewidth.StringWidth(line) > p.columns {
			return false
		}
	}
	return true
}

func (p *pager) start() (err error) {
	// Without the trap, Ctrl-C could end sh, and leave the pager competing with the prompt for keys.
	process := exec.Command("/bin/sh", "-c", "trap : INT; "+p.command)
	process.Stdout, process.Stderr = p.out, p.errs
	if p.input, err = process.StdinPipe(); err != nil {
		return err
	}
	if err := process.Start(); err != nil {
		return err
	}
	p.process = process
	return nil
}

// Close prints the held output, or waits for the user to leave the pager.
func (p *pager) Close() error {
	if p.process == nil {
		_, err := p.held.WriteTo(p.out)
		return err
	}
	_ = p.input.Close() // a pipe has nothing to flush
	if err := p.process.Wait(); err != nil {
		return p.explain(err)
	}
	return nil
}

func (p *pager) explain(err error) error {
	return fmt.Errorf("run the pager %q: %w. Set PAGER to another command, or to the empty string", p.command, err)
}

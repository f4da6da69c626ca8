package run

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/cli/prompt"
	"github.com/sabot-stream/sabot/internal/worker"
)

// Progress update intervals.
const (
	terminalInterval = 200 * time.Millisecond
	logInterval      = 2 * time.Second
)

// showProgress prints the job's progress until ctx is canceled. On a terminal it redraws a single
// line.
func showProgress(ctx context.Context, w io.Writer, stats func() (worker.Stats, bool)) {
	if !prompt.IsTerminal(w) {
		every(ctx, logInterval, rates(stats, onChange(func(l progressLine) { fmt.Fprintln(w, l) })))
		return
	}
	showBar(ctx, w, func() int {
		if width, _, err := term.GetSize(int(w.(*os.File).Fd())); err == nil && width > 0 {
			return width
		}
		return 80
	}, stats)
}

// onChange returns a function that shows a line only if the job has advanced since the last one.
func onChange(show func(progressLine)) func(progressLine) {
	var last *progressLine
	return func(l progressLine) {
		if last != nil && l.RowsIn == last.RowsIn && l.RowsOut == last.RowsOut && l.tables == last.tables {
			return
		}
		last = &l
		show(l)
	}
}

// ANSI sequences: carriage return, and erase to the end of the line.
const (
	lineStart = "\r"
	eraseRest = "\x1b[K"
)

// showBar redraws a progress bar. The cursor stays on its line, so an echoed ^C is erased with it.
func showBar(ctx context.Context, w io.Writer, width func() int, stats func() (worker.Stats, bool)) {
	every(ctx, terminalInterval, rates(stats, func(l progressLine) {
		text := []rune(bar(l.Done) + "  " + l.String())
		text = text[:min(len(text), max(width()-1, 0))] // a wrapped line could not be overwritten
		fmt.Fprint(w, lineStart+string(text)+eraseRest)
	}))
	fmt.Fprint(w, lineStart+eraseRest)
}

// bar draws a fraction between 0 and 1.
func bar(done float64) string {
	const cells = 15
	done = min(max(done, 0), 1)
	full := int(done * cells)
	return strings.Repeat("█", full) + strings.Repeat("░", cells-full) + fmt.Sprintf(" %2.0f%%", done*100)
}

// every calls f at the given interval until ctx is canceled.
func every(ctx context.Context, d time.Duration, f func(time.Time)) {
	tick := time.NewTicker(d)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			f(now)
		case <-ctx.Done():
			return
		}
	}
}

type progressLine struct {
	worker.Stats
	in, out float64 // rows per second; negative if unknown
	age     time.Duration
	tables  string // empty unless the job has a mirror
}

func (l progressLine) String() string {
	rows := fmt.Sprintf("in %s%s  out %s%s", count(float64(l.RowsIn)), rateOf(l.in), count(float64(l.RowsOut)),
		rateOf(l.out))
	committed := fmt.Sprintf("checkpoint %d, %.1fs ago", l.Epoch, l.age.Seconds())
	if l.tables != "" { // first, because a terminal cuts the line off
		rows = l.tables + "  " + rows
	}
	if l.tables != "" && l.Watermark == base.NoTime {
		return rows + "  " + committed
	}
	mark := "none yet"
	if l.Watermark != base.NoTime && l.Watermark != base.EndOfTime {
		mark = l.Watermark.UTC().Format("2006-01-02 15:04:05")
	} else if l.Watermark == base.EndOfTime {
		mark = "end of input"
	}
	return rows + "  watermark " + mark + "  " + committed
}

// rateOf formats a rate in rows per second, or returns "" if it is unknown.
func rateOf(rows float64) string {
	if rows < 0 {
		return ""
	}
	return fmt.Sprintf(" (%s/s)", count(rows))
}

// rates returns a tick function that derives rates from successive statistics and passes them to
// show.
func rates(stats func() (worker.Stats, bool), show func(progressLine)) func(time.Time) {
	var last worker.Stats
	var at time.Time
	return func(now time.Time) {
		st, ok := stats()
		if !ok {
			return
		}
		l := progressLine{Stats: st, in: -1, out: -1, age: max(0, now.Sub(st.Committed))}
		if d := now.Sub(at).Seconds(); !at.IsZero() && d > 0 {
			l.in, l.out = float64(st.RowsIn-last.RowsIn)/d, float64(st.RowsOut-last.RowsOut)/d
		}
		if st.Mirrors != nil {
			l.tables, l.Done = tableProgress(st)
		}
		last, at = st, now
		show(l)
	}
}

// count abbreviates a number with an SI suffix.
func count(n float64) string {
	switch {
	case n >= 1e9:
		return fmt.Sprintf("%.2fG", n/1e9)
	case n >= 1e6:
		return fmt.Sprintf("%.2fM", n/1e6)
	case n >= 1e4:
		return fmt.Sprintf("%.0fk", n/1e3)
	}
	return fmt.Sprintf("%.0f", n)
}

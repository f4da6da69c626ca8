package binder

import (
	"time"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// windowPart names one of the times of a window. The zero value is none of them.
type windowPart int

const (
	windowStart windowPart = iota + 1
	windowEnd
	lastMillisecond // Flink's window_time
)

// windowBound describes a column that holds a time of a window, under any name.
type windowBound struct {
	part   windowPart
	window *algebra.TimeWindow // nil if the column comes from a table
}

// windowTime returns the last millisecond of a window.
func windowTime(end string) plan.Expr { return plan.Col(end).Sub(time.Millisecond) }

// endOfWindowTime returns the column with the end of a window, if e is the last millisecond of that window.
func (b *Binder) endOfWindowTime(e plan.Expr) (end string, ok bool) {
	if len(e.Args) != 2 || e.Args[0].Op != plan.OpCol {
		return "", false
	}
	end = e.Args[0].Column
	return end, b.windowBounds[end].part == windowEnd && algebra.Equal(e, windowTime(end))
}

// windowBoundOf describes a column. The columns of a table, such as a materialized view, are recognized by their names.
func (b *Binder) windowBoundOf(c Output) windowBound {
	if known := b.windowBounds[c.Column]; known.part != 0 {
		return known
	}
	byName := map[string]windowPart{"window_start": windowStart, "window_end": windowEnd, "window_time": lastMillisecond}
	return windowBound{part: byName[c.Name]}
}

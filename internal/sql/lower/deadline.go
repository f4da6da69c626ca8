package lower

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// deadlineOf returns the time at which the watermark closes the groups of an operator. It returns false if there is none,
// or if the statement has not asked for event time.
func deadlineOf(in Stream, keys []string, d demand) (eventtime.Deadline, bool) {
	if !d.UsesTime && !in.usesTime {
		return eventtime.Deadline{}, false
	}
	return in.rowType().EventTime.DeadlineOf(keys...)
}

// waits reports whether an operator can emit each group once, when it closes, and is asked to.
func waits(in Stream, d demand) bool { return d.Final && !in.rowType().Changelog }

// moveToDeadline makes the deadline of each row its event time, and returns the column that has it.
func (l *lowering) moveToDeadline(in Stream, d eventtime.Deadline) (_ Stream, column string) {
	at := l.Columns.Define("deadline", d.Last(l.Columns.Convert(plan.Col(d.Key), types.TimestampTZ)))
	return in.extend(at).Then(plan.RetimeSpec{Column: at.Name, Key: d.Key}), at.Name
}

// closing adds a relational operator whose groups close at a deadline.
func (l *lowering) closing(in Stream, keys []string, d eventtime.Deadline, name string, spec plan.Spec) Stream {
	in, at := l.moveToDeadline(in, d)
	return in.keyBy(append(slices.Clip(keys), at)...).Then(named(name, plan.Closing{Spec: spec, At: at}))
}

// hasTimeIn reports whether the rows are append-only, and withEventTime accepts a column.
func hasTimeIn(in Stream, column string) bool {
	t := in.rowType()
	return !t.Changelog && t.EventTime.Bounds(column)
}

// withEventTime makes a column the event time, and delays the watermark as far as rows move back.
func (l *lowering) withEventTime(in Stream, column string) Stream {
	t := in.rowType()
	if slices.Contains(t.Time, column) {
		return in
	}
	spec := plan.RetimeSpec{Column: column, Delay: max(0, -t.EventTime.Columns[column].Offset.Lo)}
	if spec.Delay > 0 {
		in = l.shuffled(in)
	}
	if l.Columns.Type(column).ID() != types.TimestampTZ.ID() { // a date
		instant := l.Columns.Define("time", plan.Cast(plan.Col(column), types.TimestampTZ))
		in, spec.Column = in.extend(instant), instant.Name
	}
	return in.Then(spec)
}

// shuffled returns rows whose watermark can be delayed, which is impossible in the stage of the sources. They must
// have a column that bounds their event time.
func (l *lowering) shuffled(in Stream) Stream {
	if in.err != nil || l.Builder.IsShuffled(in.node) {
		return in
	}
	return in.keyBy(slices.Sorted(maps.Keys(in.rowType().EventTime.Columns))...)
}

// isFixed reports whether the rows of n stop changing once the job has read some tables that end.
func isFixed(n *algebra.Node) bool {
	for _, scan := range algebra.Scans(n) {
		if !scan.Table.Fixed {
			return false
		}
	}
	return !algebra.Contains(n, algebra.DuringOp)
}

package lane

import (
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
)

// A late row becomes a dead letter in the operator that it has missed, which is behind a shuffle. The row's
// place in the input would be gone by then, and sending it with every row would be expensive. But no watermark
// downstream is ahead of the sender's, so the sender knows which few rows may be late, and locates only these.

// locator sets batch.Rows.Places in front of a shuffle. Its methods accept a nil receiver.
type locator struct {
	dead    *deadLetters
	windows []*calendar.Windows // of the operators downstream; nil if any of these has no windows
	before  base.Time           // later rows cannot be late
}

// newLocator returns the locator for a shuffle into an input of a stage, or nil if it needs none.
func (b *builder) newLocator(shuffle *planner.Node, to *planner.Stage, input int, dead *deadLetters) *locator {
	if !shuffle.Out.Timed {
		return nil
	}
	missing := slices.DeleteFunc(b.opt.Graph.Plan.Downstream(shuffle.Spec), func(n *plan.Node) bool { return !n.MayMissRows() })
	if len(missing) == 0 {
		return nil
	}
	l := &locator{dead: dead, before: base.NoTime}
	for _, n := range missing {
		windows := windowsOf(n)
		l.windows = append(l.windows, windows)
		if closed := b.closed[n.Name]; closed != nil && windows != nil {
			l.before = max(l.before, base.Time(windows.LastEnd(int64(*closed))))
		} else if closed != nil {
			l.before = max(l.before, *closed+1)
		}
	}
	if slices.Contains(l.windows, nil) {
		l.windows = nil
	}
	// The stage may have got further before a restart than the splits of this lane.
	for _, p := range checkpoint.StageOf(b.manifest, uint32(to.ID)).GetPartitions() {
		l.advance(checkpoint.InputWatermark(p, uint32(input)))
	}
	return l
}

// windowsOf returns the windows of a tumbling, hopping or cumulating aggregation, and otherwise nil.
func windowsOf(n *plan.Node) *calendar.Windows {
	if n.Kind != plan.KindWindow {
		return nil
	}
	windows, _ := n.Window.Bounds() // opening the operator reports the error
	return windows
}

// advance records a watermark that the operators downstream may have reached.
func (l *locator) advance(watermark base.Time) {
	if l == nil {
		return
	}
	if l.windows == nil || !calendar.InRange(int64(watermark)) {
		l.before = max(l.before, watermark)
		return
	}
	for _, w := range l.windows { // A row of the current slice is behind the watermark, but in time.
		from, _ := w.Slice(int64(watermark))
		l.before = max(l.before, base.Time(from))
	}
}

// locate consumes b, and returns it with places if any of its rows may be late.
func (l *locator) locate(b *batch.Batch) *batch.Batch {
	if l == nil || b.Places != nil || len(b.Times) == 0 || base.Time(slices.Min(b.Times)) >= l.before {
		return b
	}
	b = batch.Select(b, b.Sel) // other consumers share the input
	b.Places = make([]*batch.Place, b.N)
	for _, i := range operator.Selected(b, nil) {
		if b.Source != "" && base.Time(b.Times[i]) < l.before {
			b.Places[i] = l.placeOf(b.Split, b.RowNumber(int(i)))
		}
	}
	return b
}

func (l *locator) placeOf(split string, row int64) *batch.Place {
	source := l.dead.source
	if source == nil || source.retried == nil {
		return &batch.Place{Split: split, Row: &row}
	}
	if letter := source.retried[row]; letter != nil {
		return placeOfReplay(letter)
	}
	return placeOfReplay(&deadletter.Letter{Split: split}) // one of several rows of a message
}

// placeOfReplay returns the place of a replayed row, whose letter must not be lost if the row is late.
func placeOfReplay(l *deadletter.Letter) *batch.Place {
	line, _ := l.AppendLine(nil) // it has been decoded from JSON
	return &batch.Place{Split: l.Split, Letter: line}
}

// countInput counts the rows of b for the limit on late rows, which applies to each input of a join.
func (n *node) countInput(in int, b *batch.Batch) {
	if n.mayMiss {
		n.input = min(in, len(n.counts.inputs)-1)
		n.counts.inputs[n.input].rows += aggfunc.InputRows(b)
	}
}

// Late implements operator.Collector.
func (n *node) Late(b *batch.Batch) error {
	if len(n.late) > 0 {
		return n.emitted(send(n.late, b))
	}
	defer b.Release()
	return operator.Each(b, func(i int32) error { return n.Missed(b, int(i), false) })
}

// The remedy and the refusal in the dead letter of a late row.
const (
	lateRemedy  = "raise the delay of the table's WATERMARK, or set event_time.late = 'drop' to drop them"
	lateRefusal = "the results for its time are final: to include it, compute them again with --rebuild or --fresh"
)

// Missed implements operator.Collector.
func (n *node) Missed(b *batch.Batch, i int, isUsed bool) error {
	n.counts.late++
	if n.dropsLate() || (isUsed && len(n.late) > 0) {
		return nil
	}
	n.counts.dead++
	n.counts.lateLetters++
	l := n.scope.dead.letter(n.label, b, i, n.whyLate(b, i, isUsed))
	if b.Places != nil && b.Places[i] != nil {
		place := b.Places[i]
		l.Split, l.Row = place.Split, place.Row
		if place.Letter != nil {
			was, err := deadletter.Parse(place.Letter)
			if err != nil {
				return err
			}
			// Other results may have taken the row, so it must not be replayed again.
			l.Row, l.Position, l.Raw, l.RawBytes, l.Replays = was.Row, was.Position, was.Raw, was.RawBytes, was.Replays+1
		}
	}
	l.Refused = lateRefusal
	if l.Replays == 0 { // Otherwise the replay would stop each start.
		n.counts.inputs[n.input].late++
	}
	return n.emitted(n.scope.dead.add(l, lateCause, lateRemedy))
}

func (n *node) whyLate(b *batch.Batch, i int, isUsed bool) string {
	reason := "it is late, because the end of earlier input has made the results for its time final"
	if b.Times != nil && base.Time(b.Times[i]) < n.watermark && n.watermark != base.EndOfTime {
		reason = fmt.Sprintf("it is late: its time is %s, and the watermark had reached %s",
			base.Time(b.Times[i]).UTC().Format(time.RFC3339Nano), n.watermark.UTC().Format(time.RFC3339Nano))
	}
	if isUsed {
		reason += "; it counts only in the results that were not final yet"
	}
	return reason
}

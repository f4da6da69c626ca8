package binder

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// setFrame binds the frame of w. For some offsets, it also replaces the order of w with an equivalent
// one that the operator can measure.
func (k *block) setFrame(w *window, f *parser.Frame) {
	startsAtEnd := f.Start.Direction > 0 && f.Start.Offset == nil
	endsAtStart := f.End.Direction < 0 && f.End.Offset == nil
	if f.Start.Direction > f.End.Direction || startsAtEnd || endsAtStart {
		k.fail(w.at, sqlstate.WindowingError, "the frame starts after its end")
	}
	w.frame = plan.Frame{Range: f.Unit != "rows", Exclude: f.Exclude}
	written := slices.Clone(w.order)
	for i, target := range []*plan.FrameBound{&w.frame.Start, &w.frame.End} {
		switch b := []parser.Bound{f.Start, f.End}[i]; {
		case b.Offset == nil:
			target.Unbounded = b.Direction != 0
		case f.Unit != "range":
			*target = k.countedBound(b)
		case len(written) != 1:
			k.fail(b.Offset, sqlstate.WindowingError, "RANGE with an offset needs exactly one key in ORDER BY")
		case types.IsNumeric(k.MustTypeOf(written[0].expr)):
			*target = k.numericBound(w, b)
		default:
			*target = k.intervalBound(w, written[0], b)
		}
	}
}

// frameOffset computes the offset of a bound as a value of type t.
func (k *block) frameOffset(b parser.Bound, t arrow.DataType) types.Value {
	if len(k.expr(b.Offset).Columns()) > 0 && !hasSubquery(b.Offset) {
		k.fail(b.Offset, sqlstate.InvalidColumnRef, "a frame offset must be a constant")
	}
	v, null := k.constant(b.Offset, "a frame offset", t)
	if null {
		k.fail(b.Offset, sqlstate.NullNotAllowed, "a frame offset must not be null")
	}
	return v
}

func hasSubquery(tree parser.Expr) (found bool) {
	_ = parser.Walk(tree, func(n parser.Statement, _ int) error { // the visitor never fails
		if _, ok := n.(*parser.Subquery); ok {
			found = true
		}
		return nil
	})
	return found
}

func (k *block) negativeOffset(b parser.Bound) {
	k.fail(b.Offset, sqlstate.InvalidFrameOffset, "a frame offset must not be negative or NaN")
}

// countedBound binds an offset in rows or in groups.
func (k *block) countedBound(b parser.Bound) plan.FrameBound {
	n := k.frameOffset(b, types.Int64).Int
	if n < 0 {
		k.negativeOffset(b)
	}
	// An operator cannot hold more rows of a partition, so all larger offsets mean the same.
	return offsetBound(b, strconv.FormatInt(min(n, math.MaxInt32), 10))
}

// offsetBound returns the bound that is a non-negative number away in the direction of b.
func offsetBound(b parser.Bound, number string) plan.FrameBound {
	switch {
	case number == "0" || number == "-0":
		return plan.FrameBound{}
	case b.Direction < 0:
		number = "-" + number
	}
	return plan.FrameBound{Number: number}
}

// numericBound binds an offset in a range of numbers.
func (k *block) numericBound(w *window, b parser.Bound) plan.FrameBound {
	key, offset := k.MustTypeOf(w.order[0].expr), k.expr(b.Offset)
	t := k.MustTypeOf(offset)
	if !types.IsNumeric(t) {
		k.checkOffsetType(b, key, false)
		t = kernel.LiteralType(key)
	}
	if types.LayoutOf(key) == types.Float {
		t = types.Float64
	}
	text := strings.TrimPrefix(types.Format(t, k.frameOffset(b, t)), "+") // as in +Inf
	n, _ := numeric.Parse(text)
	if n.IsNaN() || n.Sign() < 0 {
		k.negativeOffset(b)
	}
	// With more digits, an offset may not fit into the 128 bits in which exact numbers are compared.
	const maxDigits = 38
	if types.IsExact(key) && (!n.IsFinite() || n.WholeDigits()+int(types.Scale(key)) > maxDigits) {
		w.order[0].expr = k.cast(b.Offset, w.order[0].expr, types.Numeric)
	}
	return offsetBound(b, text)
}

// checkOffsetType fails unless the type of an offset is suitable, or still open.
func (k *block) checkOffsetType(b parser.Bound, key arrow.DataType, suitable bool) {
	offset := k.expr(b.Offset)
	if !suitable && !isUntyped(offset) && k.MustTypeOf(offset).ID() != arrow.NULL {
		k.fail(b.Offset, sqlstate.Unsupported, "a range over type %s cannot have an offset of type %s",
			types.Name(key), types.Name(k.MustTypeOf(offset)))
	}
}

// intervalBound binds an offset in a range over key, which is not a number.
func (k *block) intervalBound(w *window, key sortKey, b parser.Bound) plan.FrameBound {
	t := k.MustTypeOf(key.expr)
	if !types.IsInterval(t) && !slices.Contains([]arrow.Type{arrow.DATE32, arrow.TIMESTAMP, arrow.TIME64}, t.ID()) {
		k.fail(b.Offset, sqlstate.Unsupported, "a range over type %s cannot have an offset", types.Name(t))
	}
	k.checkOffsetType(b, t, types.IsInterval(k.MustTypeOf(k.expr(b.Offset))))
	offset := types.IntervalOf(k.frameOffset(b, types.Interval).Bytes)
	if t.ID() == arrow.TIME64 { // Postgres ignores months and days here, and no two times are further apart
		offset = calendar.Interval{Micros: min(offset.Micros, calendar.Day+1)}
	}
	days, micros := offset.Span()
	if days < 0 || micros < 0 {
		k.negativeOffset(b)
	}
	if types.IsInterval(t) {
		w.order[0].expr = k.secondsOf(b.Offset, key.expr)
		v, _ := k.evaluate(b.Offset, k.secondsOf(b.Offset, k.cast(b.Offset, k.expr(b.Offset), types.Interval)))
		return offsetBound(b, types.Format(types.Numeric, v))
	}
	k.Zones.Matters = k.Zones.Matters || (types.HasZone(t) && (offset.Days != 0 || offset.Months != 0))
	hasLocalDays := offset.Days != 0 && types.HasZone(t) && k.Zone() != calendar.UTC
	fitsDuration := days < int64(math.MaxInt64/(24*time.Hour))
	if offset.Months != 0 || hasLocalDays || !fitsDuration {
		return k.calendarBound(w, key, b)
	}
	return plan.FrameBound{Time: time.Duration(int64(b.Direction)*(days*calendar.Day+micros)) * time.Microsecond}
}

// secondsOf returns the length by which intervals are ordered. Unlike in the epoch of an interval, a
// year then has 360 days.
func (k *block) secondsOf(at node, interval plan.Expr) plan.Expr {
	const surplusPerYear = 5.25 * 24 * 60 * 60
	years := k.cast(at, plan.Extract("year", interval), types.Int64)
	epoch := k.expr(&parser.Operation{Span: *at.Pos(), Op: "extract", Args: []parser.Expr{
		&parser.Literal{Span: *at.Pos(), Kind: parser.StringLiteral, Text: "epoch"}, &bound{*at.Pos(), interval}}})
	return k.cast(at, epoch.Sub(years.Mul(int64(surplusPerYear))), types.Numeric)
}

// calendarBound binds an offset whose length depends on the date. It computes the bound of each row,
// and appends it to the order of w.
//
// A later time may have an earlier bound: a month before March 30 at 23:00 is February 28 at 23:00, but
// a month before March 31 at 1:00 is February 28 at 1:00. Postgres never moves a frame backward, so the
// bound is the furthest one of all rows so far. Only the rows of the last few days can matter.
func (k *block) calendarBound(w *window, key sortKey, b parser.Bound) plan.FrameBound {
	at, isDate := *b.Offset.Pos(), k.MustTypeOf(key.expr).ID() == arrow.DATE32
	op, furthest := "+", plan.MaxAgg
	if (b.Direction < 0) != key.descending {
		op = "-"
	}
	if key.descending {
		furthest = plan.MinAgg
	}
	offset := k.cast(b.Offset, k.expr(b.Offset), types.Interval)
	limit := k.expr(&parser.Operation{Span: at, Op: op, Args: []parser.Expr{&bound{at, key.expr}, &bound{at, offset}}})
	key.expr = k.cast(b.Offset, key.expr, k.MustTypeOf(limit))
	if !isDate {
		recent := plan.Frame{Range: true, Start: plan.FrameBound{Time: -7 * 24 * time.Hour}}
		earlier := k.known(&window{at: w.at, partition: w.partition, order: []sortKey{key}, frame: recent})
		limit = k.register(&earlier.calls, call{at: b.Offset, agg: plan.Agg{Func: furthest}, args: []plan.Expr{limit}})
	}
	w.order[0] = key
	column := slices.IndexFunc(w.order, func(o sortKey) bool { return algebra.Equal(o.expr, limit) })
	if column < 0 {
		column, w.order = len(w.order), append(w.order, sortKey{expr: limit, at: b.Offset})
	}
	return plan.FrameBound{SortColumn: column}
}

// known returns the first window that equals w, which it adds if necessary.
func (k *block) known(w *window) *window {
	for _, known := range k.windows.all {
		if known.frame == w.frame && known.after == w.after &&
			slices.EqualFunc(known.partition, w.partition, algebra.Equal) &&
			slices.EqualFunc(known.order, w.order, sameSortKey) {
			return known
		}
	}
	k.windows.all = append(k.windows.all, w)
	return w
}

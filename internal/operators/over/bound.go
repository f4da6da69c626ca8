package over

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// bound is one end of a frame, converted to the units of the sort column.
type bound struct {
	plan.FrameBound
	rows  int            // in a ROWS frame
	exact decimal128.Num // in a RANGE over integers, decimals or times
	float float64        // in a RANGE over floats
	big   numeric.Number // in a RANGE over a Numeric
	field int            // the input column that SortColumn denotes
}

func (b *bound) hasOffset() bool { return b.Number != "" || b.Time != 0 }

// measuresValues reports whether a bound of a RANGE is neither a row nor a fixed time away.
func (b *bound) measuresValues() bool { return b.Number != "" || b.SortColumn > 0 }

func (w *window) newBound(of plan.FrameBound, ranged, start bool) (bound, error) {
	b := bound{FrameBound: of}
	if of.SortColumn > 0 {
		return w.newStoredBound(of, ranged)
	}
	if !b.hasOffset() {
		return b, nil
	}
	if !ranged {
		rows, err := strconv.ParseInt(of.Number, 10, 32)
		b.rows = int(rows)
		if err != nil {
			return b, fmt.Errorf("the offset %s is not a valid number of rows: use a range for times and values", of)
		}
		return b, nil
	}
	t, err := w.rangeType()
	if err != nil {
		return b, err
	}
	if offset, ok := numeric.Parse(of.Number); ok && !offset.IsNaN() {
		isInfiniteFloat := !offset.IsFinite() && types.LayoutOf(t) == types.Float
		if types.IsBigNumeric(t) || isInfiniteFloat {
			b.big, b.float = offset, offset.Float64()
			return b, nil
		}
	}
	offset, err := offsetIn(t, of)
	if err != nil {
		return b, err
	}
	b.float, _ = offset.Float64()
	if types.LayoutOf(t) == types.Float {
		return b, nil
	}
	// An offset between two values of the column rounds toward the inside of the frame.
	n := new(big.Int).Div(offset.Num(), offset.Denom())
	if start && !offset.IsInt() {
		n.Add(n, big.NewInt(1))
	}
	if n.BitLen() > 127 {
		return b, fmt.Errorf("the offset %s is too large: use unbounded", of)
	}
	b.exact = decimal128.FromBigInt(n)
	return b, nil
}

func (w *window) newStoredBound(of plan.FrameBound, ranged bool) (bound, error) {
	if !ranged || of.SortColumn >= len(w.By) {
		return bound{}, fmt.Errorf("the frame is not a range with a %s", of)
	}
	columns := w.in.Columns
	value, field := columns.FieldIndices(w.By[0].Column)[0], columns.FieldIndices(w.By[of.SortColumn].Column)[0]
	if t := columns.Field(value).Type; t.ID() != arrow.TIMESTAMP || !arrow.TypeEqual(t, columns.Field(field).Type) {
		return bound{}, fmt.Errorf("sort column 1 and %s must be timestamps of one type", of)
	}
	return bound{FrameBound: of, field: field}, nil
}

// rangeType returns the type of the values that a RANGE offset measures.
func (w *window) rangeType() (arrow.DataType, error) {
	frame := w.WindowFrame()
	switch {
	case len(w.By) > 1+max(frame.Start.SortColumn, frame.End.SortColumn):
		return nil, errors.New("a range with an offset needs exactly one sort column")
	case len(w.By) > 0:
		f, err := w.in.Field(w.By[0].Column)
		return f.Type, err
	case !w.in.Timed:
		return nil, errors.New("a range needs an event time or a sort column, but there is neither: " +
			"sort the frame with By, or use a row count")
	}
	return types.TimestampTZ, nil
}

// offsetIn converts an offset to the physical units of type t.
func offsetIn(t arrow.DataType, b plan.FrameBound) (*big.Rat, error) {
	var unit time.Duration
	if temporal, ok := t.(arrow.TemporalWithUnit); ok {
		unit = temporal.TimeUnit().Multiplier()
	} else if t.ID() == arrow.DATE32 {
		unit = 24 * time.Hour
	}
	if unit != 0 && b.Time != 0 && b.Time%time.Microsecond == 0 {
		return big.NewRat(int64(b.Time), int64(unit)), nil
	}
	offset, ok := new(big.Rat).SetString(b.Number)
	if !ok || !types.IsNumeric(t) || types.IsBigNumeric(t) { // newBound has converted a valid offset for a Numeric
		return nil, fmt.Errorf("a range over type %s cannot have the offset %s: "+
			"times and dates take a duration such as 1h, and numbers take a number",
			types.Name(t), strings.TrimPrefix(b.String(), "-"))
	}
	if types.LayoutOf(t) == types.Decimal {
		offset.Mul(offset, new(big.Rat).SetInt(decimal128.GetScaleMultiplier(int(types.Scale(t))).BigInt()))
	}
	return offset, nil
}

// compare compares x with the bound of current's frame, in sort order. Neither may be null.
func (b *bound) compare(x, current rowstore.Value, descending bool) int {
	if x.Kind == rowstore.StringValue {
		return b.compareNumbers(numeric.Decode(x.S), numeric.Decode(current.S), descending)
	}
	if x.Kind == rowstore.FloatValue {
		return compareFloats(x.F, current.F, b.float, descending)
	}
	to, from := x.Int128(), current.Int128()
	if descending {
		to, from = from, to
	}
	distance := to.Sub(from)
	if order := to.Cmp(from); order != distance.Sign() { // the distance overflows, so it exceeds any offset
		return order
	}
	return distance.Cmp(b.exact)
}

// compareFloats is compare for floats.
func compareFloats(x, current, offset float64, descending bool) int {
	direction := 1
	if descending {
		direction, offset = -1, -offset
	}
	limit := current + offset
	// As in PostgreSQL, an infinite offset from the opposite infinity reaches every number.
	if math.IsNaN(limit) && !math.IsNaN(current) {
		limit = 0
		if !math.IsNaN(x) {
			return 0
		}
	}
	return direction * operator.CompareFloats(x, limit)
}

// compareNumbers is compare for a Numeric. No finite offset moves NaN or an infinity.
func (b *bound) compareNumbers(x, current numeric.Number, descending bool) int {
	if !b.big.IsFinite() {
		return compareFloats(coarse(x), coarse(current), b.float, descending)
	}
	if descending {
		x, current = current, x
	}
	distance, err := numeric.Sub(x, current)
	if err != nil || !distance.IsFinite() {
		return numeric.Compare(x, current)
	}
	return numeric.Compare(distance, b.big)
}

// coarse returns x as seen from infinitely far away: every finite number is 0.
func coarse(x numeric.Number) float64 {
	if x.IsFinite() {
		return 0
	}
	return x.Float64()
}

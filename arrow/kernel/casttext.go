package kernel

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Conversions from text to times and truth values.
type (
	textToTime struct {
		a  node
		to arrow.DataType // a timestamp or a date
	}
	textToBool struct{ a node }
)

func (*textToTime) shape() shape { return ints }
func (*textToBool) shape() shape { return bools }

func (o *textToTime) eval(f *frame) *vec {
	a := o.a.eval(f)
	out := &vec{ints: f.newInts(), null: a.null}
	for i := range out.ints {
		if out.isNull(i) {
			continue
		}
		x, ok := timeIn(a.text(i), o.to)
		if !ok {
			f.fail(i, fmt.Sprintf("%.40q is not a %s", a.text(i), types.Name(o.to)))
		}
		out.ints[i] = x
	}
	return out
}

func (o *textToBool) eval(f *frame) *vec {
	a := o.a.eval(f)
	out := &vec{bools: f.newBools(), null: a.null}
	for i := range out.bools {
		if out.isNull(i) {
			continue
		}
		x, err := strconv.ParseBool(strings.ToLower(strings.TrimSpace(a.text(i))))
		if err != nil {
			f.fail(i, fmt.Sprintf("%.40q is not a bool", a.text(i)))
		}
		out.bools[i] = x
	}
	return out
}

// timeIn parses a date, or a date and a time of day. It returns a value of type t, a timestamp or a date.
func timeIn(raw string, t arrow.DataType) (int64, bool) {
	if raw = strings.TrimSpace(raw); len(raw) == len("2006-01-02") {
		raw += " 00:00:00"
	}
	us, ok := types.ParseMicros(raw)
	if !ok {
		us, ok = types.ParseInfinity(raw, types.InfiniteTime)
	}
	if t.ID() == arrow.DATE32 {
		return dateOf(us), ok
	}
	return us, ok
}

// constantTime converts a constant text that is compared with a time, so that at >= '2024-02-29' needs no cast.
// Everything else stays as it is.
func constantTime(n node, t, other arrow.DataType) (node, arrow.DataType, error) {
	c, ok := n.(*constText)
	if !ok || !isTime(other) {
		return n, t, nil
	}
	us, ok := timeIn(c.v, timestampUS)
	if !ok {
		return nil, nil, fmt.Errorf("%q is not a time: write it as in '2024-02-29' or '2024-02-29 12:34:56'", c.v)
	}
	return &constInt{us}, timestampUS, nil
}

package kernel

import (
	"time"

	"github.com/sabot-stream/sabot/arrow/types"
)

// truncate rounds times down to multiples of a width.
type truncate struct {
	a     node
	width int64
}

func (o *truncate) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Int, a.Nulls)
	for i, x := range a.Ints {
		out.Ints[i] = floorDiv(x, o.width) * o.width
	}
	return out
}

// extract computes an integer from a time in UTC.
type extract struct {
	a node
	f func(time.Time) int64
}

func (o *extract) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Int, a.Nulls)
	for i, x := range a.Ints {
		out.Ints[i] = o.f(time.UnixMicro(x).UTC())
	}
	return out
}

// parts are the functions that extract a part of a time.
var parts = map[string]func(time.Time) int64{
	"year":   func(t time.Time) int64 { return int64(t.Year()) },
	"month":  func(t time.Time) int64 { return int64(t.Month()) },
	"day":    func(t time.Time) int64 { return int64(t.Day()) },
	"hour":   func(t time.Time) int64 { return int64(t.Hour()) },
	"minute": func(t time.Time) int64 { return int64(t.Minute()) },
	"second": func(t time.Time) int64 { return int64(t.Second()) },
	"dow":    func(t time.Time) int64 { return int64(t.Weekday()) },
	"isodow": func(t time.Time) int64 { return int64(t.Weekday()+6)%7 + 1 },
	"week": func(t time.Time) int64 {
		_, week := t.ISOWeek()
		return int64(week)
	},
	"quarter": func(t time.Time) int64 { return int64(t.Month()+2) / 3 },
	"doy":     func(t time.Time) int64 { return int64(t.YearDay()) },
	"epoch":   func(t time.Time) int64 { return floorDiv(t.UnixMicro(), 1_000_000) },
}

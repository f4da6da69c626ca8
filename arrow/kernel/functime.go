package kernel

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// units are the functions that truncate a time for date_trunc.
var units = map[string]func(t time.Time) time.Time{
	"year":    func(t time.Time) time.Time { return date(t.Year(), 1, 1) },
	"quarter": func(t time.Time) time.Time { return date(t.Year(), (t.Month()-1)/3*3+1, 1) },
	"month":   func(t time.Time) time.Time { return date(t.Year(), t.Month(), 1) },
	"week":    func(t time.Time) time.Time { return date(t.Year(), t.Month(), t.Day()-(int(t.Weekday())+6)%7) },
	"day":     func(t time.Time) time.Time { return date(t.Year(), t.Month(), t.Day()) },
	"hour":    func(t time.Time) time.Time { return floorTime(t, time.Hour) },
	"minute":  func(t time.Time) time.Time { return floorTime(t, time.Minute) },
	"second":  func(t time.Time) time.Time { return floorTime(t, time.Second) },
}

func date(year int, month time.Month, day int) time.Time {
	return time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
}

func floorTime(t time.Time, d time.Duration) time.Time {
	return time.UnixMicro(floorDiv(t.UnixMicro(), d.Microseconds()) * d.Microseconds()).UTC()
}

// named looks up a string literal in a table. name describes the argument in errors.
func named[T any](n node, name string, table map[string]T) (v T, err error) {
	c, ok := n.(*constString)
	if ok {
		if v, ok = table[strings.ToLower(c.v)]; ok {
			return v, nil
		}
	}
	return v, fmt.Errorf("the %s must be one of %s", name, strings.Join(slices.Sorted(maps.Keys(table)), ", "))
}

func dateTruncOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	unit, err := named(args[0], "unit", units)
	if err = errors.Join(err, checkArgs(argTypes, aString, aTime)); err != nil {
		return nil, nil, err
	}
	return &extract{alignUnits(args[1], argTypes[1], types.Timestamp),
		func(t time.Time) int64 { return unit(t).UnixMicro() }}, types.Timestamp, nil
}

func datePartOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if isTimeOfDay(argTypes[1]) {
		return extractClockPart(args[0], args[1])
	}
	part, err := named(args[0], "part", parts)
	if err = errors.Join(err, checkArgs(argTypes, aString, aTime)); err != nil {
		return nil, nil, err
	}
	return &extract{alignUnits(args[1], argTypes[1], types.Timestamp), part}, types.Int64, nil
}

// formatTimeOf formats a time, in UTC, with a format such as %Y-%m-%d.
func formatTimeOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if err := checkArgs(argTypes, aTime, aString); err != nil {
		return nil, nil, err
	}
	format, ok := args[1].(*constString)
	if !ok {
		return nil, nil, errors.New("the format must be a string literal, such as '%Y-%m-%d'")
	}
	at := alignUnits(args[0], argTypes[0], types.Timestamp)
	return &strict{[]node{at}, types.Bytes, func(f *frame, a []*result, out *result) {
		out.runs = formatRuns(format.v, a[0].Ints)
		out.str = expandRuns(out.runs)
	}}, types.String, nil
}

// directiveUnits lists the strftime directives that are finer than a day, finest first.
var directiveUnits = []struct {
	letters string
	unit    time.Duration
}{
	{"fLNQ", time.Microsecond},
	{"SsTXrc+", time.Second},
	{"HkIlMpPR", time.Minute},
}

// resolution returns the length in microseconds of the intervals in which a format's output is
// constant. Literal letters may make it underestimate, which is safe.
func resolution(format string) int64 {
	for _, f := range directiveUnits {
		if strings.ContainsAny(format, f.letters) {
			return f.unit.Microseconds()
		}
	}
	return (24 * time.Hour).Microseconds()
}

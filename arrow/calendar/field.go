package calendar

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Field is a field of SQL's extract. Its value is whole + fraction / 10^Scale.
type Field struct {
	Scale      int32
	OfTime     func(t int64) (whole, fraction int64)    // for a local time
	OfInterval func(v Interval) (whole, fraction int64) // nil if intervals lack the field
	Clock      bool                                     // a time of day has the field; use OfInterval
	Monotonic  bool                                     // the field of an infinite time is infinite
}

// julianEpoch is the Julian day number of 1970-01-01.
const julianEpoch = 2_440_588

var fields = map[string]Field{
	"microsecond": clockField(0, func(us int64) (int64, int64) { return us % Minute, 0 }),
	"millisecond": clockField(3, func(us int64) (int64, int64) { return us % Minute / 1000, us % 1000 }),
	"second":      clockField(6, func(us int64) (int64, int64) { return us / Second % 60, us % Second }),
	"minute":      clockField(0, func(us int64) (int64, int64) { return us / Minute % 60, 0 }),
	"hour":        clockField(0, func(us int64) (int64, int64) { return us / Hour, 0 }),
	"day": {
		OfTime:     func(t int64) (int64, int64) { return int64(civil(t).Day()), 0 },
		OfInterval: func(v Interval) (int64, int64) { return int64(v.Days), 0 },
	},
	"month": {
		OfTime:     func(t int64) (int64, int64) { return int64(civil(t).Month()), 0 },
		OfInterval: func(v Interval) (int64, int64) { return int64(v.Months % 12), 0 },
	},
	"quarter": {
		OfTime:     func(t int64) (int64, int64) { return int64(civil(t).Month()+2) / 3, 0 },
		OfInterval: func(v Interval) (int64, int64) { return int64(v.Months%12/3 + 1), 0 },
	},
	"year": eraField(1),
	"decade": {
		OfTime:     func(t int64) (int64, int64) { return FloorTo(int64(civil(t).Year()), 10) / 10, 0 },
		OfInterval: eraField(10).OfInterval,
		Monotonic:  true,
	},
	"century":    eraField(100),
	"millennium": eraField(1000),
	"dow":        {OfTime: func(t int64) (int64, int64) { return isoWeekday(t) % 7, 0 }},
	"isodow":     {OfTime: func(t int64) (int64, int64) { return isoWeekday(t), 0 }},
	"doy":        {OfTime: func(t int64) (int64, int64) { return int64(civil(t).YearDay()), 0 }},
	"week": {OfTime: func(t int64) (int64, int64) {
		_, week := civil(t).ISOWeek()
		return int64(week), 0
	}},
	"isoyear": {Monotonic: true, OfTime: func(t int64) (int64, int64) {
		year, _ := civil(t).ISOWeek()
		return ordinalInEra(int64(year), 1), 0
	}},
	"julian": {Scale: 12, Monotonic: true, OfTime: func(t int64) (int64, int64) {
		return FloorTo(t, Day)/Day + julianEpoch, (ClockOf(t)*1e6 + 43200) / 86400
	}},
	"epoch": {
		Scale: 6, Clock: true, Monotonic: true,
		OfTime: func(t int64) (int64, int64) { return FloorTo(t, Second) / Second, t - FloorTo(t, Second) },
		OfInterval: func(v Interval) (int64, int64) {
			days := int64(v.Months%12)*30 + int64(v.Days)
			return int64(v.Months/12)*(365.25*86400) + days*86400 + v.Micros/Second, v.Micros % Second
		},
	},
	"timezone":        utcOffset,
	"timezone_hour":   utcOffset,
	"timezone_minute": utcOffset,
}

var utcOffset = Field{OfTime: func(int64) (int64, int64) { return 0, 0 }}

func clockField(scale int32, of func(micros int64) (int64, int64)) Field {
	return Field{
		Scale:      scale,
		Clock:      true,
		OfTime:     func(t int64) (int64, int64) { return of(ClockOf(t)) },
		OfInterval: func(v Interval) (int64, int64) { return of(v.Micros) },
	}
}

func eraField(years int64) Field {
	return Field{
		Monotonic:  true,
		OfTime:     func(t int64) (int64, int64) { return ordinalInEra(int64(civil(t).Year()), years), 0 },
		OfInterval: func(v Interval) (int64, int64) { return int64(v.Months) / 12 / years, 0 },
	}
}

// ordinalInEra numbers periods of several years from 1 AD upward, and from -1 downward before it.
func ordinalInEra(year, years int64) int64 {
	if year > 0 {
		return (year-1)/years + 1
	}
	return year/years - 1
}

// isoWeekday returns 1 for Monday, up to 7 for Sunday.
func isoWeekday(t int64) int64 { return int64(civil(t).Weekday()+6)%7 + 1 }

// FieldNamed returns a field by any of its names in PostgreSQL, ignoring case.
func FieldNamed(name string) (Field, error) {
	lower := strings.ToLower(name)
	if f, ok := fields[cmp.Or(unitAliases[lower], lower)]; ok {
		return f, nil
	}
	return Field{}, fmt.Errorf("the part must be one of %s, not %.40q",
		strings.Join(slices.Sorted(maps.Keys(fields)), ", "), name)
}

package calendar

import (
	"fmt"
	"strings"
)

// Unit is the length of a unit of time, such as a quarter. Exactly one field is positive.
type Unit Interval

var units = map[string]Interval{
	"microsecond": {Micros: 1},
	"millisecond": {Micros: 1000},
	"second":      {Micros: Second},
	"minute":      {Micros: Minute},
	"hour":        {Micros: Hour},
	"day":         {Days: 1},
	"week":        {Days: 7},
	"month":       {Months: 1},
	"quarter":     {Months: 3},
	"year":        {Months: 12},
	"decade":      {Months: 120},
	"century":     {Months: 1200},
	"millennium":  {Months: 12000},
}

// unitAliases maps every spelling of a unit to its key in units.
var unitAliases = func() map[string]string {
	all := map[string]string{}
	for _, line := range []string{
		"microsecond us µs usec usecs usecond useconds", "millisecond ms msec msecs msecond mseconds",
		"second s sec secs", "minute m min mins", "hour h hr hrs", "day d", "week w", "month mo mon mons",
		"quarter qtr", "year y yr yrs", "decade dec decs", "century c cent centuries", "millennium mil mils millennia",
	} {
		names := strings.Fields(line)
		for _, alias := range append(names, names[0]+"s") {
			all[alias] = names[0]
		}
	}
	return all
}()

// UnitNamed returns a unit by any of its names in PostgreSQL, ignoring case.
func UnitNamed(name string) (Unit, error) {
	if u, ok := units[unitAliases[strings.ToLower(name)]]; ok {
		return Unit(u), nil
	}
	return Unit{}, fmt.Errorf("the unit must be one of microsecond, millisecond, second, minute, hour, day, week, "+
		"month, quarter, year, decade, century, millennium, not %.40q", name)
}

// Truncate returns the start of the local unit that contains the instant t, which must be InRange.
// As in PostgreSQL's date_trunc, units below a day keep the offset of t.
func (u Unit) Truncate(t int64, z *Zone) int64 {
	if z.region != nil { // as in PostgreSQL, the days of MSK are those of Moscow, even in summer
		z = z.region
	}
	local := z.Local(t)
	switch {
	case u.Micros > 0:
		return FloorTo(local, u.Micros) - (local - t)
	case u.Days > 0:
		return z.Instant(FloorTo(local-Monday, int64(u.Days)*Day) + Monday)
	case u.Months >= 1200: // centuries and millennia start in 2001
		return z.Instant(monthStart(FloorTo(monthOf(local)-12, int64(u.Months)) + 12))
	}
	return z.Instant(monthStart(FloorTo(monthOf(local), int64(u.Months))))
}

// TruncateInterval drops the parts of v that are smaller than u. It returns false for weeks, which
// do not divide months.
func (u Unit) TruncateInterval(v Interval) (Interval, bool) {
	switch {
	case u.Micros > 0:
		return Interval{v.Months, v.Days, v.Micros - v.Micros%u.Micros}, true
	case u.Days > 0:
		return Interval{Months: v.Months, Days: v.Days}, u.Days == 1
	}
	return Interval{Months: v.Months - v.Months%u.Months}, true
}

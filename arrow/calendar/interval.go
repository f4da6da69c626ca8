package calendar

import "math"

// Interval is PostgreSQL's interval. Its fields are independent, because months and days vary in
// length. Comparisons assume months of 30 days and days of 24 hours. Methods that return a bool
// report whether the result is in range.
type Interval struct {
	Months, Days int32
	Micros       int64
}

// NewInterval returns an interval, and reports whether the months and days fit into 32 bits.
func NewInterval(months, days, micros int64) (Interval, bool) {
	v := Interval{int32(months), int32(days), micros}
	return v, int64(v.Months) == months && int64(v.Days) == days
}

// Elapsed returns a difference of two times as days of 24 hours and a remainder.
func Elapsed(micros int64) Interval { return Interval{Days: int32(micros / Day), Micros: micros % Day} }

// Span returns the length by which intervals compare, as days and a remainder of less than a day.
// The two never have opposite signs.
func (v Interval) Span() (days, micros int64) {
	return carry(int64(v.Months)*30+int64(v.Days), v.Micros, Day)
}

// carry moves whole units from low to high, and gives both the same sign.
func carry(high, low, unit int64) (int64, int64) {
	switch high, low = high+low/unit, low%unit; {
	case high > 0 && low < 0:
		return high - 1, low + unit
	case high < 0 && low > 0:
		return high + 1, low - unit
	}
	return high, low
}

// TotalMicros returns the Span in microseconds.
func (v Interval) TotalMicros() (int64, bool) {
	days, micros := v.Span()
	return days*Day + micros, abs(days) < math.MaxInt64/Day
}

// Add returns v + w.
func (v Interval) Add(w Interval) (Interval, bool) {
	sum, ok := NewInterval(int64(v.Months)+int64(w.Months), int64(v.Days)+int64(w.Days), v.Micros+w.Micros)
	return sum, ok && (sum.Micros^v.Micros)&(sum.Micros^w.Micros) >= 0
}

// Sub returns v - w.
func (v Interval) Sub(w Interval) (Interval, bool) {
	rest, ok := NewInterval(int64(v.Months)-int64(w.Months), int64(v.Days)-int64(w.Days), v.Micros-w.Micros)
	return rest, ok && (v.Micros^w.Micros)&(rest.Micros^v.Micros) >= 0
}

// Times returns v * n exactly.
func (v Interval) Times(n int64) (Interval, bool) {
	fits := func(x int64) bool { return x == 0 || (x*n/x == n && n != math.MinInt64) }
	product, ok := NewInterval(int64(v.Months)*n, int64(v.Days)*n, v.Micros*n)
	return product, ok && fits(int64(v.Months)) && fits(int64(v.Days)) && fits(v.Micros)
}

// Scale returns v * factor / divisor, rounded as in PostgreSQL. Fractions of a month become days,
// and fractions of a day become time.
func (v Interval) Scale(factor, divisor float64) (Interval, bool) {
	// The conversions prevent fused multiply-adds, which would round differently on some CPUs.
	scaled := func(x int64) float64 { return float64(float64(x) * factor / divisor) }
	sixDigits := func(x float64) float64 { return math.RoundToEven(x*1e6) / 1e6 }
	months, monthFraction := math.Modf(scaled(int64(v.Months)))
	days, dayFraction := math.Modf(scaled(int64(v.Days)))
	spilled := sixDigits(monthFraction * 30)
	seconds := sixDigits((dayFraction + spilled - math.Trunc(spilled)) * 86400)
	days += math.Trunc(spilled) + math.Trunc(seconds/86400)
	micros := math.RoundToEven(scaled(v.Micros) + float64(math.Mod(seconds, 86400)*1e6))
	if !(max(math.Abs(months), math.Abs(days), math.Abs(micros)) < 1<<63) { // also if one is NaN
		return Interval{}, false
	}
	return NewInterval(int64(months), int64(days), int64(micros))
}

// JustifyHours converts each 24 hours to a day.
func (v Interval) JustifyHours() (Interval, bool) {
	days, micros := carry(int64(v.Days), v.Micros, Day)
	return NewInterval(int64(v.Months), days, micros)
}

// JustifyDays converts each 30 days to a month.
func (v Interval) JustifyDays() (Interval, bool) {
	months, days := carry(int64(v.Months), int64(v.Days), 30)
	return NewInterval(months, days, v.Micros)
}

// Justify converts both hours and days, and gives all fields the same sign.
func (v Interval) Justify() (Interval, bool) {
	days, micros := v.Span()
	return NewInterval(days/30, days%30, micros)
}

package calendar

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// Zone is a time zone. It is immutable and safe for concurrent use.
type Zone struct {
	spans    []span // consecutive, and covering all of time
	periodic bool   // the zone still has transitions after tableEnd
	checksum uint32
	// For an abbreviation whose offset has changed over time, region is the zone that uses it.
	region *Zone
}

// span is a range of instants [from, until) with one offset.
type span struct {
	from, until  int64
	offset       int64 // local time minus UTC
	abbreviation string
}

// UTC is the zone without an offset.
var UTC = fixedZone("UTC", 0)

// The Gregorian calendar repeats every 400 years, and so do a zone's final rules. Later instants
// are looked up in the last cycle before tableEnd, in the year 2517.
const (
	gregorianCycle = 146_097 * Day
	tableEnd       = 200_000 * Day
)

// maxShift exceeds every offset and every change of an offset.
const maxShift = 2 * Day

func fixedZone(name string, offset int64) *Zone {
	return &Zone{spans: []span{{math.MinInt64, math.MaxInt64, offset, name}}}
}

// tabulate lists the transitions of a location. Package time would parse the zone's rule again for
// every recent instant.
func tabulate(l *time.Location) *Zone {
	z := &Zone{}
	for t := -tableEnd; t < tableEnd+1000*Day; {
		at := time.UnixMicro(t).In(l)
		name, seconds := at.Zone()
		s := span{math.MinInt64, math.MaxInt64, int64(seconds) * Second, name}
		if n := len(z.spans); n == 0 {
			z.spans = append(z.spans, s)
		} else if last := &z.spans[n-1]; last.offset != s.offset || last.abbreviation != name {
			last.until, s.from = t, t
			z.spans, z.periodic = append(z.spans, s), t > tableEnd
		}
		_, end := at.ZoneBounds()
		if end.IsZero() {
			break
		}
		if next := end.UnixMicro(); next > t {
			t = next
		} else { // ZoneBounds ends a leap year one day early
			t += Day
		}
	}
	return z
}

// abbreviated returns the zone that an abbreviation of z stands for. At each instant, it has the
// offset of the abbreviation's latest use, or else of its first. It is z if z never uses the
// abbreviation.
func (z *Zone) abbreviated(name string) *Zone {
	first := slices.IndexFunc(z.spans, func(s span) bool { return s.abbreviation == name })
	if first < 0 {
		return z
	}
	named := &Zone{spans: slices.Clone(z.spans), periodic: z.periodic, checksum: z.checksum, region: z}
	offset := z.spans[first].offset
	for i, s := range z.spans {
		if s.abbreviation == name {
			offset = s.offset
		}
		named.spans[i].offset, named.spans[i].abbreviation = offset, name
	}
	return named
}

// spanAt returns the span that contains the instant t.
func (z *Zone) spanAt(t int64) span {
	shift := int64(0)
	if t >= tableEnd && z.periodic {
		shift = FloorTo(t-tableEnd, gregorianCycle) + gregorianCycle
	}
	lo, hi := 0, len(z.spans)-1
	for lo < hi {
		if mid := (lo + hi) / 2; t-shift < z.spans[mid].until {
			hi = mid
		} else {
			lo = mid + 1
		}
	}
	s := z.spans[lo]
	s.from, s.until = s.from+shift, s.until+shift
	return s
}

// Checksum identifies the zone's rules, which may differ between versions of the database.
func (z *Zone) Checksum() uint32 { return z.checksum }

// Convertible reports whether Local and Instant accept t. Unlike other functions, they need only a margin for
// the offset, so t may be out of the range of InRange.
func Convertible(t int64) bool { return t > math.MinInt64+2*maxShift && t < math.MaxInt64-2*maxShift }

// Local returns the local time at the instant t.
func (z *Zone) Local(t int64) int64 { return t + z.spanAt(t).offset }

// AppendOffset appends the offset at the instant t, such as +01 or +05:30. If minutes is true, whole
// hours have the form +01:00.
func (z *Zone) AppendOffset(dst []byte, t int64, minutes bool) []byte {
	offset := z.spanAt(t).offset
	dst = append(dst, '+')
	if offset < 0 {
		dst[len(dst)-1], offset = '-', -offset
	}
	dst = fmt.Appendf(dst, "%02d", offset/Hour)
	if minutes || offset%Hour != 0 {
		dst = fmt.Appendf(dst, ":%02d", offset/Minute%60)
	}
	if offset%Minute != 0 {
		dst = fmt.Appendf(dst, ":%02d", offset/Second%60)
	}
	return dst
}

// Time returns the instant t with the offset and abbreviation that apply to it.
func (z *Zone) Time(t int64) time.Time {
	s := z.spanAt(t)
	return time.UnixMicro(t).In(time.FixedZone(s.abbreviation, int(s.offset/Second)))
}

// Instant returns the instant of a local time. As in PostgreSQL, a skipped time has the offset from
// before the transition, and a repeated time has the offset from after it.
func (z *Zone) Instant(local int64) int64 {
	if z.region != nil {
		return local - z.spanAt(z.region.Instant(local)).offset
	}
	s := z.spanAt(local + maxShift)
	for local-s.offset < s.from {
		s = z.spanAt(s.from - 1)
	}
	return local - s.offset
}

// Reaches returns the first instant at which the clock shows the local time or a later one.
func (z *Zone) Reaches(local int64) int64 {
	s := z.spanAt(local - maxShift)
	for local-s.offset >= s.until {
		s = z.spanAt(s.until)
	}
	return max(s.from, local-s.offset)
}

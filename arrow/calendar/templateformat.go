package calendar

import (
	"fmt"
	"strconv"
	"strings"
)

// Format formats an instant in a zone. If z is nil, it formats a local time, and the pattern TZ writes
// nothing.
func (t *Template) Format(instant int64, z *Zone) string {
	var zone span
	if z != nil {
		zone = z.spanAt(instant)
	}
	local := instant + zone.offset
	at, v := civil(local), clockComponents(ClockOf(local))
	year, month, day := at.Date()
	isoYear, isoWeek := at.ISOWeek()
	v[ofYear], v[ofMonth], v[ofDay] = abs(ordinalInEra(int64(year), 1)), int64(month), int64(day)
	v[ofCentury], v[ofQuarter] = ordinalInEra(int64(year), 100), int64(month+2)/3
	v[ofYearDay], v[ofWeekday] = int64(at.YearDay()), int64(at.Weekday())+1
	v[ofMonthWeek], v[ofYearWeek] = (v[ofDay]+6)/7, (v[ofYearDay]+6)/7
	v[ofISOYear], v[ofISOWeek], v[ofISOWeekday] = abs(ordinalInEra(int64(isoYear), 1)), int64(isoWeek), isoWeekday(local)
	v[ofISOYearDay], v[ofJulian] = (v[ofISOWeek]-1)*7+v[ofISOWeekday], FloorTo(local, Day)/Day+julianEpoch
	v[ofEra] = 1
	if year <= 0 {
		v[ofEra] = 2
	}
	v[ofZone], v[ofZoneHour], v[ofZoneMinute] = zone.offset, zone.offset, abs(zone.offset)/Minute%60
	return t.format(&v, zone.abbreviation)
}

// FormatInterval formats an interval. It fails if a pattern needs a calendar date.
func (t *Template) FormatInterval(interval Interval) (string, error) {
	for _, item := range t.items {
		if item.pattern != nil && (item.of > ofCentury || (item.of == ofMonth && item.names != nil)) {
			return "", fmt.Errorf("the pattern %s needs a date", item.text)
		}
	}
	v, months := clockComponents(interval.Micros), int64(interval.Months)
	v[ofCentury], v[ofYear], v[ofMonth], v[ofDay] = months/1200, months/12, months%12, int64(interval.Days)
	v[ofYearDay] = months*30 + v[ofDay]
	return t.format(&v, ""), nil
}

func clockComponents(us int64) (v [components]int64) {
	v[ofHour], v[ofMinute], v[ofSecond], v[ofFraction] = us/Hour, us/Minute%60, us/Second%60, us%Second
	v[ofDaySecond], v[ofMeridiem] = us/Second, 1+max(0, v[ofHour]%24/12)
	if v[ofHour12] = v[ofHour] % 12; v[ofHour12] == 0 {
		v[ofHour12] = 12
	}
	return v
}

func (t *Template) format(values *[components]int64, zone string) string {
	out := make([]byte, 0, 64)
	for i := range t.items {
		switch item := &t.items[i]; {
		case item.pattern == nil:
			out = append(out, item.text...)
		case item.names != nil && item.of == ofZone:
			out = item.appendName(out, zone)
		case item.of == ofZone && values[ofZoneMinute] != 0:
			out = fmt.Appendf(item.appendNumber(out, values[ofZone]), ":%02d", values[ofZoneMinute])
		case item.names != nil:
			out = item.appendName(out, item.names[values[item.of]-1])
		default:
			out = item.appendNumber(out, values[item.of])
		}
	}
	return string(out)
}

func (item *templateItem) appendName(out []byte, name string) []byte {
	if item.text[0] >= 'a' {
		name = strings.ToLower(name)
	} else if item.text[1] < 'a' {
		name = strings.ToUpper(name)
	}
	out = append(out, name...)
	for n := len(name); n < item.width && !item.compact; n++ {
		out = append(out, ' ')
	}
	return out
}

func (item *templateItem) appendNumber(out []byte, n int64) []byte {
	width := item.width
	if item.compact && item.of != ofFraction {
		width = 0
	}
	switch isYear := item.of == ofYear || item.of == ofISOYear; {
	case item.of == ofZone || item.of == ofZoneHour:
		out = append(out, '+')
		if n < 0 {
			out[len(out)-1] = '-'
		}
		n = abs(n) / Hour
	case item.of == ofFraction:
		n /= powersOfTen[6-width]
	case isYear && item.width == len("Y,YYY"):
		out, n, width = append(strconv.AppendInt(out, n/1000, 10), ','), n%1000, 3
	case isYear && item.width < 4:
		n %= powersOfTen[item.width]
	}
	if n < 0 {
		out, n = append(out, '-'), -n
		if item.of == ofDay || item.of == ofYearDay || item.of == ofFraction { // here, the sign counts as a digit
			width--
		}
	}
	for ; width > 1 && n < powersOfTen[width-1]; width-- {
		out = append(out, '0')
	}
	suffix := item.ordinal
	if last := n % 10; suffix != "" && last >= 1 && last <= 3 && n%100/10 != 1 {
		suffix = [...]string{"st", "nd", "rd"}[last-1]
		if item.ordinal == "TH" {
			suffix = strings.ToUpper(suffix)
		}
	}
	return append(strconv.AppendInt(out, n, 10), suffix...)
}

package calendar

import "strings"

// Resolution returns the name of a unit within which a field of extract is constant. It returns ""
// for a field that has a fraction of a second, or is unknown.
func Resolution(field string) string {
	name := strings.ToLower(field)
	if unit := unitAliases[name]; unit != "" {
		name = unit
	}
	f, known := fields[name]
	_, isUnit := units[name]
	switch {
	case !known, f.Scale > 0, name == "microsecond":
		return ""
	case isUnit:
		return name
	}
	return "day" // such as dow and isoyear
}

// Resolution returns the name of a unit within which the text of a time is constant, or "" if the
// template has a fraction of a second.
func (t *Template) Resolution() string {
	var has [components]bool
	for _, item := range t.items {
		if item.pattern != nil {
			has[item.of] = true
		}
	}
	switch {
	case has[ofFraction]:
		return ""
	case has[ofSecond], has[ofDaySecond]:
		return "second"
	case has[ofMinute], has[ofZone], has[ofZoneHour], has[ofZoneMinute]:
		return "minute"
	case has[ofHour], has[ofHour12], has[ofMeridiem]:
		return "hour"
	}
	return "day"
}

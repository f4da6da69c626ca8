package calendar

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// abbreviations holds the offsets of common abbreviations, in minutes. As in
// PostgreSQL, they take precedence over zones of the same name, so CET has no summer time.
var abbreviations = map[string]int64{
	"UTC": 0, "GMT": 0, "Z": 0, "WET": 0, "BST": 60, "CET": 60, "MET": 60, "CEST": 120, "EET": 120, "EEST": 180,
	"SAST": 120, "HKT": 480, "AWST": 480, "JST": 540, "KST": 540, "ACST": 570, "ACDT": 630, "AEST": 600, "AEDT": 660,
	"NZST": 720, "NZDT": 780, "EST": -300, "EDT": -240, "CST": -360, "CDT": -300, "MST": -420, "MDT": -360,
	"PST": -480, "PDT": -420, "AKST": -540, "AKDT": -480, "HST": -600,
	"UT": 0, "UCT": 0, "ZULU": 0, "MEZ": 60, "WAT": 60, "MEST": 120, "MESZ": 120, "MSD": 240, "PKT": 300, "NPT": 345,
	"ICT": 420, "MYT": 480, "PHT": 480, "BRST": -120, "NDT": -150, "BRT": -180, "ADT": -180, "NST": -210, "AST": -240,
}

// regionalAbbreviations holds the abbreviations whose offset has changed over time.
var regionalAbbreviations = map[string]func() *Zone{
	"MSK": regional("MSK", "Europe/Moscow"), "SGT": regional("SGT", "Asia/Singapore"),
	"CLT": regional("CLT", "America/Santiago"), "VET": regional("VET", "America/Caracas"),
}

func regional(abbreviation, region string) func() *Zone {
	return sync.OnceValue(func() *Zone { return embedded(LoadZone(region)).abbreviated(abbreviation) })
}

var (
	posixOffset = regexp.MustCompile(`^([A-Z]*|<[-+:\w]+>)([+-]?)(\d\d?)(?::([0-5]\d))?(?::([0-5]\d))?$`)
	isoOffset   = regexp.MustCompile(`^([+-])(1[0-5]|0?\d)(?::?([0-5]\d))?(?::?([0-5]\d))?$`)
	dateLiteral = regexp.MustCompile(`^(\d{4})[-/](\d\d?)[-/](\d\d?)(?:[Tt]|\s+|$)`)
	timeLiteral = regexp.MustCompile(`^(?i)(\d\d?):([0-5]?\d)(?::([0-5]?\d)(?:\.(\d+))?)?\s*(?:([ap])m\b\s*)?`)
)

// number converts digits that a regular expression has matched. It returns 0 for an empty string,
// and saturates on overflow.
func number(digits string) int64 {
	n, _ := strconv.ParseInt(digits, 10, 64)
	return n
}

// offsetOf converts the sign, hours, minutes and seconds in m[1:].
func offsetOf(m []string) int64 {
	return number(m[1]+"1") * (number(m[2])*Hour + number(m[3])*Minute + number(m[4])*Second)
}

// IsAmbiguous reports whether a name has summer time as an IANA zone, but not in SQLZone.
func IsAmbiguous(name string) bool {
	switch strings.ToUpper(name) {
	case "CET", "EET", "MET", "WET":
		return true
	}
	return false
}

// SettingZone converts a value of PostgreSQL's setting TimeZone to a name for SQLZone. Unlike AT TIME ZONE,
// the setting prefers a zone to an abbreviation, so CET has summer time.
func SettingZone(value string) string {
	if IsAmbiguous(value) {
		return ":" + value
	}
	return value
}

// IsUTC reports whether a value of the setting TimeZone computes and prints exactly as the default does.
// GMT does not, because to_char prints its abbreviation.
func IsUTC(value string) bool { return value == "" || value == "UTC" || value == "Etc/UTC" }

// Abbreviations returns the sorted abbreviations that SQLZone accepts, apart from the names of UTC.
func Abbreviations() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(abbreviations)), maps.Keys(regionalAbbreviations))
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.Contains([]string{"GMT", "UCT", "UT", "UTC", "Z", "ZULU"}, name)
	})
}

// SQLZone returns the zone that a name means in PostgreSQL's AT TIME ZONE: an abbreviation, an IANA
// name, or a POSIX offset such as UTC+5, which is positive west of Greenwich.
func SQLZone(name string) (*Zone, error) {
	upper := strings.ToUpper(name)
	if minutes, ok := abbreviations[upper]; ok {
		return fixedZone(upper, minutes*Minute), nil
	}
	if load := regionalAbbreviations[upper]; load != nil {
		return load(), nil
	}
	if m := posixOffset.FindStringSubmatch(upper); m != nil {
		// POSIX allows any name, but then a text such as "2024-01-02 run1" would be a timestamp.
		if _, known := abbreviations[m[1]]; known || m[1] == "" || m[1][0] == '<' {
			return fixedZone(strings.Trim(m[1], "<>"), -offsetOf(m[1:])), nil
		}
	}
	return LoadZone(name)
}

// LiteralZone is like SQLZone for the zone at the end of a timestamp, where a bare offset follows
// ISO 8601 and is positive east of Greenwich.
func LiteralZone(name string) (*Zone, error) {
	if m := isoOffset.FindStringSubmatch(name); m != nil {
		return fixedZone("", offsetOf(m)), nil
	}
	if name == "" || name[0] < 'A' { // a malformed offset must not pass for a POSIX one
		return LoadZone(name)
	}
	return SQLZone(name)
}

// CutClock parses a time of day such as 9:30, 09:30:15.5 or 9:30 PM at the start of s. It drops
// digits beyond microseconds.
func CutClock(s string) (micros int64, rest string, ok bool) {
	m := timeLiteral.FindStringSubmatch(s)
	if m == nil {
		return 0, s, false
	}
	micros, ok = clockOf(m)
	return micros, s[len(m[0]):], ok && micros < Day
}

// clockOf converts a match of timeLiteral or anyClock. The range includes 24:00:00.
func clockOf(m []string) (micros int64, ok bool) {
	hour, ok := number(m[1]), true
	if m[5] != "" {
		ok = hour <= 12
		hour %= 12
		if strings.EqualFold(m[5], "p") {
			hour += 12
		}
	}
	micros = hour*Hour + number(m[2])*Minute + number(m[3])*Second + number((m[4] + "000000")[:6])
	return micros, ok && number(m[2]) < 60 && number(m[3]) <= 60 && micros <= Day
}

// ParseTimestamp parses a date with its year first, an optional time of day, and an optional zone,
// as in 2024-1-2 10:00 America/New_York. The zone defaults to UTC.
func ParseTimestamp(s string) (local int64, zone *Zone, ok bool) { return ParseTimestampIn(s, UTC) }

// ParseTimestampIn is like ParseTimestamp with another default zone.
func ParseTimestampIn(s string, absent *Zone) (local int64, zone *Zone, ok bool) {
	m := dateLiteral.FindStringSubmatch(s)
	if m == nil {
		return 0, UTC, s == "epoch"
	}
	local, ok = Date(number(m[1]), number(m[2]), number(m[3]))
	rest := s[len(m[0]):]
	if clock, after, found := CutClock(rest); found {
		local, rest = local+clock, after
	}
	if rest == "" || !ok {
		return local, absent, ok
	}
	zone, err := LiteralZone(rest)
	if err != nil {
		return 0, UTC, false
	}
	return local, zone, true
}

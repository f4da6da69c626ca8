// Package settings holds the values of SET and SHOW for one session.
//
// A few settings have an effect. Most others exist because drivers send them: they accept any value
// if that cannot change a result, and otherwise only the value that Sabot implements.
package settings

import (
	_ "embed"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/arrow/calendar"
)

// definition describes a setting.
type definition struct {
	name, initial string
	// parse checks a value and returns its normal form. It is nil for a read-only setting.
	parse func(string) (normal string, ok bool)
}

// own lists the settings that have an effect, that would change a result, or whose default is ours.
var own = []definition{
	{"allow_state_loss", "off", boolean},
	{"application_name", "", anything},
	{"array_nulls", "on", only("on", "true")},
	{"bytea_output", "hex", oneOf("hex", "escape")},
	{"client_encoding", "UTF8", encodingName},
	{"client_min_messages", "notice", anything},
	{"DateStyle", "ISO, MDY", dateStyle},
	{"default_transaction_isolation", "read committed", isolation},
	{"default_transaction_read_only", "off", boolean},
	{"enable_indexscan", "on", boolean},
	{"extra_float_digits", "1", floatDigits},
	{"idle_in_transaction_session_timeout", "0", duration},
	{"idle_session_timeout", "0", duration},
	{"IntervalStyle", "postgres", oneOf("postgres", "postgres_verbose", "iso_8601")},
	{"is_superuser", "off", nil},
	{"jit", "off", boolean},
	{"lc_monetary", "C", only("C", "POSIX")},
	{"lc_numeric", "C", only("C", "POSIX")},
	{"lc_time", "C", only("C", "POSIX")},
	{"lock_timeout", "0", duration},
	{"max_staleness", anyStaleness, staleness},
	{"quote_all_identifiers", "off", only("off", "false")},
	{"role", "none", anything},
	{"search_path", `"$user", public`, anything},
	{"server_encoding", "UTF8", nil},
	{"server_version", "15.0", nil},
	{"server_version_num", "150000", nil},
	{"session_authorization", "", anything},
	{"standard_conforming_strings", "on", only("on", "true")},
	{"statement_timeout", "0", duration},
	{"TimeZone", "UTC", zoneName},
	{"timezone_abbreviations", "Default", only("Default")},
	{"transaction_isolation", "read committed", isolation},
	{"transaction_read_only", "off", boolean},
	{"transaction_timeout", "0", only("0")}, // pg_dump 17 sets it, whatever the server's version
	{"transform_null_equals", "off", only("off", "false")},
}

var isolation = oneOf("read uncommitted", "read committed", "repeatable read", "serializable")

// postgres is the output of postgres.sql.
//
//go:embed postgres.tsv
var postgres string

// definitions returns all settings by their names in lower case.
var definitions = sync.OnceValue(func() map[string]definition {
	all := map[string]definition{}
	for line := range strings.Lines(postgres) {
		fields := strings.Split(strings.TrimRight(line, "\r\n"), "\t")
		d := definition{name: fields[0], initial: fields[1]}
		switch kind := fields[2]; {
		case kind == "bool":
			d.parse = boolean
		case strings.Contains(kind, "|"):
			d.parse = oneOf(strings.Split(kind, "|")...)
		case kind != "":
			d.parse = anything
		}
		all[strings.ToLower(d.name)] = d
	}
	for _, d := range own {
		all[strings.ToLower(d.name)] = d
	}
	return all
})

// maxValue bounds the length of a value.
const maxValue = 4096

func anything(s string) (string, bool) { return s, len(s) <= maxValue }

// only accepts the spellings of one value, of which the first is normal.
func only(spellings ...string) func(string) (string, bool) {
	return func(s string) (string, bool) {
		s = strings.Trim(s, "'")
		return spellings[0], slices.ContainsFunc(spellings, func(one string) bool { return strings.EqualFold(one, s) })
	}
}

// oneOf accepts the values of an enum. Those named on and off have all spellings of a boolean.
func oneOf(values ...string) func(string) (string, bool) {
	return func(s string) (string, bool) {
		if normal, ok := boolean(s); ok {
			s = normal
		}
		s = strings.ToLower(s)
		return s, slices.Contains(values, s)
	}
}

func boolean(s string) (string, bool) {
	if on, ok := only("on", "true", "yes", "1", "t", "y")(s); ok {
		return on, true
	}
	return only("off", "false", "no", "0", "f", "n")(s)
}

func floatDigits(s string) (string, bool) {
	n, err := strconv.Atoi(s)
	return strconv.Itoa(n), err == nil && n >= -15 && n <= 3
}

func duration(s string) (string, bool) {
	d, err := parseDuration(s)
	switch {
	case d == 0:
		s = "0"
	case d%time.Hour == 0:
		s = fmt.Sprintf("%dh", d/time.Hour)
	case d%time.Minute == 0:
		s = fmt.Sprintf("%dmin", d/time.Minute)
	case d%time.Second == 0:
		s = fmt.Sprintf("%ds", d/time.Second)
	default:
		s = fmt.Sprintf("%dms", d.Milliseconds())
	}
	return s, err == nil && d >= 0
}

// anyStaleness is the value of max_staleness with which a statement never waits for a job.
const anyStaleness = "-1"

func staleness(s string) (string, bool) {
	if s == anyStaleness {
		return s, true
	}
	return duration(s)
}

func parseDuration(s string) (time.Duration, error) {
	if _, err := strconv.Atoi(s); err == nil {
		s += "ms"
	}
	return time.ParseDuration(strings.ReplaceAll(strings.ReplaceAll(s, "min", "m"), " ", ""))
}

func zoneName(s string) (string, bool) {
	if strings.EqualFold(s, "utc") {
		return "UTC", true
	}
	if hours, err := strconv.ParseFloat(s, 64); err == nil && math.Abs(hours) < 100 {
		s = offsetZoneName(int(math.Round(hours * 3600)))
	}
	_, err := calendar.SQLZone(s)
	return s, err == nil
}

// offsetZoneName returns a name such as <+05:30>-05:30. The offset counts east, but in POSIX west.
func offsetZoneName(seconds int) string {
	east, west := "+", "-"
	if seconds < 0 {
		east, west, seconds = west, east, -seconds
	}
	clock := fmt.Sprintf("%02d:%02d:%02d", seconds/3600, seconds/60%60, seconds%60)
	clock = strings.TrimSuffix(strings.TrimSuffix(clock, ":00"), ":00")
	return "<" + east + clock + ">" + west + clock
}

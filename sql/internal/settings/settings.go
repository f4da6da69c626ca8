// Package settings holds the values of SET and SHOW for one session.
//
// A few settings have an effect. Most others exist because drivers send them: they accept any value
// if that cannot change a result, and otherwise only the value that Sabot implements.
package settings

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/sql/parser"
)

// definition describes a setting.
type definition struct {
	name, initial string
	// parse checks a value and returns its normal form. It is nil for a read-only setting.
	parse func(string) (normal string, ok bool)
}

var definitions = []definition{
	{"application_name", "", anything},
	{"bytea_output", "hex", only("hex")},
	{"client_encoding", "UTF8", only("UTF8", "utf-8", "unicode", "sql_ascii")},
	{"client_min_messages", "notice", anything},
	{"DateStyle", "ISO, MDY", only("ISO, MDY", "iso", "iso,mdy")},
	{"default_transaction_isolation", "read committed", only("read committed", "read uncommitted")},
	{"default_transaction_read_only", "off", boolean},
	{"enable_indexscan", "on", boolean},
	{"extra_float_digits", "1", floatDigits},
	{"idle_in_transaction_session_timeout", "0", duration},
	{"in_hot_standby", "off", nil},
	{"integer_datetimes", "on", nil},
	{"IntervalStyle", "postgres", only("postgres")},
	{"is_superuser", "off", nil},
	{"jit", "off", boolean},
	{"lc_collate", "C", nil},
	{"lc_ctype", "C", nil},
	{"lock_timeout", "0", duration},
	{"max_identifier_length", "63", nil},
	{"max_index_keys", "32", nil},
	{"search_path", `"$user", public`, anything},
	{"server_encoding", "UTF8", nil},
	{"server_version", "15.0", nil},
	{"server_version_num", "150000", nil},
	{"standard_conforming_strings", "on", only("on", "true")},
	{"statement_timeout", "0", duration},
	{"TimeZone", "UTC", zoneName},
	{"transaction_isolation", "read committed", only("read committed", "read uncommitted")},
	{"transaction_read_only", "off", boolean},
}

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

func boolean(s string) (string, bool) {
	if on, ok := only("on", "true", "yes", "1")(s); ok {
		return on, true
	}
	return only("off", "false", "no", "0")(s)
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
	case d%time.Minute == 0:
		s = fmt.Sprintf("%dmin", d/time.Minute)
	case d%time.Second == 0:
		s = fmt.Sprintf("%ds", d/time.Second)
	default:
		s = fmt.Sprintf("%dms", d.Milliseconds())
	}
	return s, err == nil && d >= 0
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
		s = offsetZoneName(int(hours * 3600))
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

// Values are the settings of a session. The zero value has the defaults. A change replaces the
// maps, so a copy is a snapshot.
type Values struct {
	initial, changed map[string]string // by the name of the definition
}

func find(name string) (definition, error) {
	for _, d := range definitions {
		if strings.EqualFold(d.name, name) {
			return d, nil
		}
	}
	var names []string
	for _, d := range definitions {
		names = append(names, strings.ToLower(d.name))
	}
	return definition{}, &parser.Error{State: sqlstate.UndefinedObject,
		Message: fmt.Sprintf("there is no setting %q%s", name, base.DidYouMean(name, names))}
}

// Get returns the name of a setting as Postgres spells it, and its value.
func (v Values) Get(name string) (spelled, value string, err error) {
	d, err := find(name)
	for _, m := range []map[string]string{v.changed, v.initial} {
		if value, ok := m[d.name]; ok {
			return d.name, value, nil
		}
	}
	return d.name, d.initial, err
}

// Value returns the value of a setting that is known to exist.
func (v Values) Value(name string) string {
	_, value, _ := v.Get(name)
	return value
}

// All returns the name and the value of each setting.
func (v Values) All() (rows [][]string) {
	for _, d := range definitions {
		rows = append(rows, []string{d.name, v.Value(d.name)})
	}
	return rows
}

// Set changes a setting to a list of values. Without values, it resets the setting, or "all".
func (v *Values) Set(name string, values ...string) error {
	if name == "all" && values == nil {
		v.changed = nil
		return nil
	}
	d, err := find(name)
	if err != nil {
		return err
	} else if d.parse == nil {
		return &parser.Error{State: sqlstate.ReadOnlySetting,
			Message: fmt.Sprintf("the setting %q cannot be changed", d.name)}
	}
	changed := map[string]string{}
	maps.Copy(changed, v.changed)
	delete(changed, d.name)
	if values != nil {
		value, ok := strings.Join(values, ", "), false
		if changed[d.name], ok = d.parse(value); !ok {
			return &parser.Error{State: sqlstate.InvalidParameter,
				Message: fmt.Sprintf("%.100q is not a supported value for the setting %q", value, d.name)}
		}
	}
	v.changed = changed
	return nil
}

// Keep makes the current values those to which RESET returns.
func (v *Values) Keep() { v.initial = v.changed }

// Timeout returns statement_timeout.
func (v Values) Timeout() time.Duration {
	d, _ := parseDuration(v.Value("statement_timeout"))
	return d
}

// SearchPath returns the schemas in which a name without a schema is looked up.
func (v Values) SearchPath() (schemas []string) {
	for name := range strings.SplitSeq(v.Value("search_path"), ",") {
		if name = strings.Trim(name, ` "`); name != "$user" && name != "" {
			schemas = append(schemas, name)
		}
	}
	return schemas
}

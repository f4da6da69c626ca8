package settings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/parser"
)

// Values are the settings of a session. The zero value has the defaults. A change replaces the
// maps, so a copy is a snapshot.
type Values struct {
	initial, changed, local map[string]string   // by name in lower case; a later map overrides an earlier one
	ofDatabase              map[string]string   // see SetDefault
	database                connectors.Settings // including those that a session cannot have
	fixed                   bool                // see FixModes
}

// Modes returns the settings that belong to one transaction. Each starts from the setting whose name has
// the prefix default_.
func Modes() [3]string {
	return [...]string{"transaction_isolation", "transaction_read_only", "transaction_deferrable"}
}

func isMode(key string) bool {
	modes := Modes()
	return slices.Contains(modes[:], key)
}

// maxCustom bounds the settings that a session defines for itself, whose names have a dot.
const maxCustom = 256

func problem(state sqlstate.Code, format string, args ...any) error {
	return &parser.Error{State: state, Message: fmt.Sprintf(format, args...)}
}

func (v Values) find(key string) (definition, error) {
	if d, ok := definitions()[key]; ok {
		return d, nil
	}
	if _, isCustom := v.initial[key]; isCustom {
		return definition{name: key, parse: anything}, nil
	}
	return definition{}, problem(sqlstate.UndefinedObject, "there is no setting %.100q%s", key,
		base.DidYouMean(key, slices.Sorted(maps.Keys(definitions()))))
}

// Get returns the name of a setting as Postgres spells it, and its value.
func (v Values) Get(name string) (spelled, value string, err error) {
	key := strings.ToLower(name)
	d, err := v.find(key)
	for _, m := range []map[string]string{v.local, v.changed, v.initial, v.ofDatabase} {
		if value, ok := m[key]; ok {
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
	keys := slices.AppendSeq(slices.Collect(maps.Keys(definitions())), maps.Keys(v.initial))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		name, value, _ := v.Get(key) // it exists
		rows = append(rows, []string{name, value})
	}
	return rows
}

// Set changes a setting to a list of values. Without values, it resets the setting, or "all".
func (v *Values) Set(name string, values ...string) error {
	key := strings.ToLower(name)
	switch {
	case key == "all" && values == nil:
		v.changed, v.local = nil, maps.Clone(v.local)
		maps.DeleteFunc(v.local, func(key, _ string) bool { return !isMode(key) })
		return nil
	case isMode(key):
		return v.SetLocal(key, values...)
	}
	value, err := v.normalize(key, values)
	if err != nil {
		return err
	}
	v.changed, v.local = with(v.changed, key, value), maps.Clone(v.local)
	delete(v.local, key)
	if values == nil {
		delete(v.changed, key)
	}
	return nil
}

// SetDefault gives a setting the value that applies unless the session has chosen one. The key must
// be in lower case. An empty value restores the built-in default.
func (v *Values) SetDefault(key, value string) error {
	value = cmp.Or(value, definitions()[key].initial)
	if value == cmp.Or(v.ofDatabase[key], definitions()[key].initial) {
		return nil
	}
	value, err := v.normalize(key, []string{value})
	if err == nil {
		v.ofDatabase = with(v.ofDatabase, key, value)
	}
	return err
}

// SetDatabase makes the settings of a database the defaults. If a session cannot have one of them, such as
// German dates, results are still printed with the built-in default. Style and Zone have the database's value.
func (v *Values) SetDatabase(s connectors.Settings) {
	v.database = s
	adopt := func(key, value string) {
		if v.SetDefault(key, value) != nil {
			_ = v.SetDefault(key, "") // The built-in default is valid.
		}
	}
	adopt("timezone", s.TimeZone)
	for _, key := range printSettings {
		adopt(key, s.Others[key])
	}
}

// FollowsDatabase reports whether a session takes the default of a setting from the database of its job.
func FollowsDatabase(name string) bool {
	key := strings.ToLower(name)
	return key == "timezone" || key == "search_path" || slices.Contains(printSettings, key)
}

// Zone returns the time zone in which the session computes, or "" for UTC. If it is that of the database,
// Sabot may not know it.
func (v Values) Zone() string {
	if v.IsChosen("timezone") {
		return unless("UTC", v.Value("timezone"))
	}
	return v.database.TimeZone
}

// HasDefaultsOf reports whether SetDefault and SetDatabase have given two sets of values the same defaults.
func (v Values) HasDefaultsOf(other Values) bool {
	return maps.Equal(v.ofDatabase, other.ofDatabase) && v.database.TimeZone == other.database.TimeZone &&
		maps.Equal(v.database.Others, other.database.Others)
}

// IsChosen reports whether the session has set a value. The key must be in lower case.
func (v Values) IsChosen(key string) bool {
	return cmp.Or(v.local[key], v.changed[key], v.initial[key]) != ""
}

// SetLocal is like Set, but Commit undoes it.
func (v *Values) SetLocal(name string, values ...string) error {
	key := strings.ToLower(name)
	value, err := v.normalize(key, values)
	if err != nil {
		return err
	}
	forbidsWrites := key == "transaction_read_only" && value == "on"
	if v.fixed && isMode(key) && value != v.Value(key) && !forbidsWrites {
		return problem("25001", "%s must be set before the first query of the transaction", key)
	}
	v.local = with(v.local, key, value)
	return nil
}

// normalize checks the new value of a setting, and defines the setting if it is a custom one.
func (v *Values) normalize(key string, values []string) (string, error) {
	if _, known := v.initial[key]; !known && strings.Contains(key, ".") {
		if len(v.initial) >= maxCustom || len(key) > maxValue {
			return "", problem(sqlstate.TooComplex, "a session may define %d settings, with names of up to %d bytes",
				maxCustom, maxValue)
		}
		v.initial = with(v.initial, key, "")
	}
	d, err := v.find(key)
	switch {
	case err != nil:
		return "", err
	case d.parse == nil:
		return "", problem(sqlstate.ReadOnlySetting, "the setting %q cannot be changed", d.name)
	case values == nil:
		return Values{initial: v.initial, ofDatabase: v.ofDatabase}.Value(key), nil
	}
	written := strings.Join(values, ", ")
	value, ok := d.parse(written)
	if !ok {
		return "", problem(sqlstate.InvalidParameter, "%.100q is not a supported value for the setting %q", written, d.name)
	}
	if key == "datestyle" && value == "ISO" { // the order of the fields stays
		return v.Value(key), nil
	}
	namesUser := key == userSetting || (key == "role" && value != d.initial)
	if namesUser && value != v.initial[userSetting] {
		return "", problem(sqlstate.InsufficientPrivilege, "permission denied to become %.100q: connect as that user", value)
	}
	return value, nil
}

const userSetting = "session_authorization"

// SetUser records the user of the session, which is the only role that it can take.
func (v *Values) SetUser(name string) { v.initial = with(v.initial, userSetting, name) }

func with(m map[string]string, key, value string) map[string]string {
	changed := make(map[string]string, len(m)+1)
	maps.Copy(changed, m)
	changed[key] = value
	return changed
}

// Begin gives the modes of a new transaction their defaults.
func (v *Values) Begin() {
	for _, mode := range Modes() {
		if value := v.Value("default_" + mode); value != v.Value(mode) {
			v.local = with(v.local, mode, value)
		}
	}
}

// Commit drops the values that last until the end of the transaction.
func (v *Values) Commit() { v.local, v.fixed = nil, false }

// FixModes refuses changes to the modes until Commit, because a query has relied on them.
func (v *Values) FixModes() { v.fixed = true }

// ModesAreFixed reports whether FixModes has been called in this transaction.
func (v Values) ModesAreFixed() bool { return v.fixed }

// Restore returns to the values of a snapshot. As in Postgres, custom settings stay defined.
func (v *Values) Restore(earlier Values) { v.changed, v.local = earlier.changed, earlier.local }

// Keep makes the current values those to which RESET returns.
func (v *Values) Keep() {
	for key, value := range v.changed {
		v.initial = with(v.initial, key, value)
	}
}

// Duration returns a setting that is a timeout, or 0 if it is off.
func (v Values) Duration(name string) time.Duration {
	d, _ := parseDuration(v.Value(name)) // Set has checked it
	return d
}

// Timeout returns statement_timeout.
func (v Values) Timeout() time.Duration { return v.Duration("statement_timeout") }

// MaxStaleness returns max_staleness, and reports whether it is a limit.
func (v Values) MaxStaleness() (limit time.Duration, ok bool) {
	if v.Value("max_staleness") == anyStaleness {
		return 0, false
	}
	return v.Duration("max_staleness"), true
}

// IsRepeatable reports whether all statements of the transaction must see the same rows.
func (v Values) IsRepeatable() bool {
	return !strings.HasPrefix(v.Value("transaction_isolation"), "read ")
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

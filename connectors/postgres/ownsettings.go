package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/connectors"
)

// valueSettings lists the settings that can change the value of an expression that Sabot supports, each with
// the values that mean the same as its built-in default. A job applies any other value, or refuses the
// statements that depend on it. TestEverySettingIsClassified says why the remaining settings do not matter.
var valueSettings = map[string][]string{
	"array_nulls":                 {"on"},
	"bytea_output":                {"hex"},
	"datestyle":                   {"ISO, MDY"},
	"extra_float_digits":          {"1", "2", "3"},
	"intervalstyle":               {"postgres"},
	"lc_monetary":                 plainLocales,
	"lc_numeric":                  plainLocales,
	"lc_time":                     plainLocales,
	"quote_all_identifiers":       {"off"},
	"server_encoding":             {"UTF8"},
	"standard_conforming_strings": {"on"},
	"timezone":                    {"UTC"},
	"timezone_abbreviations":      {"Default"},
	"transform_null_equals":       {"off"},
}

var plainLocales = []string{"C", "POSIX", "C.UTF-8", "C.utf8"}

// ownSettings has the valueSettings that a session had before they were pinned.
type ownSettings map[string]string

const ownSettingsKey = "own settings"

// readOwnSettings records the valueSettings of a new session, and then pins them. The time zone stays, so that
// the text of a definition is the one that the database's users see. Neither query depends on a setting.
func readOwnSettings(ctx context.Context, conn *pgconn.PgConn) error {
	names := slices.Sorted(maps.Keys(valueSettings))
	var reads, pins []string
	for _, name := range names {
		reads = append(reads, fmt.Sprintf("pg_catalog.current_setting('%s')", name))
		if value, isPinned := commonSettings[name]; isPinned && name != "timezone" {
			pins = append(pins, fmt.Sprintf("pg_catalog.set_config('%s', '%s', false)", name, value))
		}
	}
	values, err := queryText(ctx, conn, "select "+strings.Join(reads, ", "), len(names))
	if err != nil {
		return err
	}
	own := ownSettings{}
	for i, name := range names {
		own[name] = values[i]
	}
	conn.CustomData()[ownSettingsKey] = own
	_, err = conn.Exec(ctx, "select "+strings.Join(pins, ", ")).ReadAll()
	return err
}

// ownSettingsOf returns the settings of a connection that database.readsSettings has opened.
func ownSettingsOf(db *pgx.Conn) ownSettings {
	return db.PgConn().CustomData()[ownSettingsKey].(ownSettings)
}

// unusual returns the settings that differ from the built-in defaults.
func (own ownSettings) unusual() (s connectors.Settings) {
	for name, value := range own {
		switch {
		case slices.Contains(valueSettings[name], value):
		case name == "timezone":
			s.TimeZone = value
		case s.Others == nil:
			s.Others = map[string]string{name: value}
		default:
			s.Others[name] = value
		}
	}
	return s
}

// Settings implements connectors.Configurable.
func (d Database) Settings(ctx context.Context) (connectors.Settings, []string, error) {
	server := d.source(connectors.MirroredTable{}).database()
	server.readsSettings = true
	db, err := server.connect(ctx)
	if err != nil {
		return connectors.Settings{}, nil, err
	}
	defer release(db)
	return ownSettingsOf(db).unusual(), pathOf(db).schemas, nil
}

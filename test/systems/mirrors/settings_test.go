package mirrors

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// alterDatabase returns a statement that changes defaults of the current database.
func alterDatabase(settings ...string) (sql string) {
	for _, s := range settings {
		sql += fmt.Sprintf("do $$ begin execute format($s$alter database %%I set %s$s$, current_database()); end $$;", s)
	}
	return sql
}

func testSettingsOfTheDatabase(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, alterDatabase("timezone = 'CET'", "datestyle = 'German, DMY'", "array_nulls = off",
		"intervalstyle = sql_standard", "standard_conforming_strings = off", "transform_null_equals = on")+`
		update orders set at = '2026-07-04 22:30Z'; create view days as select at::date as day from orders`)
	r.more += "create materialized view latest as select max(at::date) from orders;"
	r.start()
	defer r.job.Kill()
	r.send(`create materialized view meters.v as select max(day), bool_and(at = '2026-07-05 00:30') from days, orders`)
	r.send(`set timezone = 'Asia/Tokyo'; create materialized view meters.own as select max(at::date) from orders`)
	const all = `set max_staleness = 0; select concat_ws('/', to_char(v.max, 'DD'), bool_and,
		to_char(latest.max, 'DD'), to_char(own.max, 'DD')) from meters.v, meters.latest, meters.own`
	r.expect(all, "05/t/05/05")
	for e, want := range map[string]string{
		"at::text":           "set DateStyle = 'ISO, MDY' for the job's user in the database",
		"date '03/04/2026'":  "DateStyle DMY",
		"interval '-1 2:03'": "sql_standard",
		"'{NULL}'::text[]":   "array_nulls",
		`'\n'`:               "standard_conforming_strings",
		"id = null":          "transform_null_equals",
	} {
		r.expectError("select "+e+" as x from orders", want)
		r.expectError("create materialized view meters.refused as select "+e+" as x from orders", want)
	}

	// As in PostgreSQL, a literal keeps the zone in which it was written.
	r.from.Exec(alterDatabase("timezone = 'Etc/UTC'", "datestyle = 'ISO, MDY'"))
	r.job.Kill()
	r.start()
	r.expect(all, "04/t/04/05")
	r.send("create materialized view meters.zone as select distinct current_setting('timezone') as z from orders")
	r.expect("select z, current_setting('timezone') from meters.zone", "Etc/UTC,Etc/UTC")
	r.send("create materialized view meters.printed as select at::text from orders")
	r.job.Kill()
}

// Each statement has a new session, which begins right after a change that the job has not listed.
func testChangedDefaults(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `create schema a; create schema b;
		create table t as select 'public' as x; create table a.t as select 'a' as x; create table b.t as select 'b' as x;
		alter table t add primary key (x); alter table a.t add primary key (x); alter table b.t add primary key (x);
		create function a.f() returns text return 'a'; create function b.f() returns text return 'b'`)
	r.start()
	r.connectServer()
	const fresh = "set max_staleness = 0;"
	const epoch = "select extract(epoch from timestamptz '1970-01-01 12:00')::int / 3600 as h from meters.script limit 1"
	r.send("create materialized view meters.hours as select max(extract(hour from at))::int from public.orders")
	for _, step := range []struct{ setting, edit, query, want string }{
		{"search_path = a", "create materialized view meters.m as table t", "table meters.m", "a"},
		{"search_path = b", "create view meters.p as table t", "table meters.p", "b"},
		{"search_path = a", "create or replace view meters.p as table t", "table meters.p", "a"},
		{"search_path = b", "create view meters.q as select f() from meters.script", "table meters.q", "b"},
		{"search_path = a", "create materialized view placed as table meters.script", "table a.placed", "2"},
		{"search_path = b", "set search_path = a; create view meters.own as table t", "table meters.own", "a"},
		{"search_path = public", "", fresh + "show search_path", `"""$user"", public"`},
		{"timezone = 'Etc/GMT-2'", "create view meters.noon as " + epoch, "table meters.noon", "10"},
		{"timezone = 'Etc/GMT-3'", "", fresh + epoch, "9"},
		{"timezone = 'Etc/GMT-1'", "", fresh + "table meters.hours", "21"},
	} {
		r.from.Exec(alterDatabase(step.setting))
		r.send(step.edit)
		if d := mismatch(r.ask(step.query), step.want); d != "" {
			t.Errorf("after %s: %s; %s: %s", step.setting, step.edit, step.query, d)
		}
	}

	r.from.Exec(alterDatabase("datestyle = 'ISO, DMY'"))
	r.expectError(fresh+"select date '03/04/2026' from meters.script", "DateStyle DMY")

	// A start applies a stored statement before it has listed the database.
	r.job.Kill()
	r.from.Exec(alterDatabase("search_path = b"))
	stored := request.Statement{Text: "create materialized view meters.late as table t", IsDefaultPath: true}
	r.submit(request.Action{Statements: []request.Statement{stored}})
	r.run()
	r.expect("table meters.late", "b")
}

// submit stores a request of a client, and neither wakes the job nor waits for it.
func (r *twins) submit(action request.Action) request.Request {
	newest := func(context.Context) (*pb.Manifest, error) { return r.Manifest(), nil }
	stored, err := request.Clients.Submit(r.Ctx, r.store(), newest, request.Request{Action: action})
	if err != nil {
		r.T.Fatal(err)
	}
	return stored
}

// unusualSettings has values other than the defaults. Locales are omitted, because a server may lack them.
var unusualSettings = map[string][]string{
	"array_nulls":            {"off"},
	"bytea_output":           {"escape"},
	"datestyle":              {"'ISO, DMY'", "'ISO, YMD'", "'German, DMY'", "'SQL, MDY'", "'Postgres, MDY'"},
	"extra_float_digits":     {"0", "-3", "3"},
	"intervalstyle":          {"iso_8601", "sql_standard", "postgres_verbose"},
	"quote_all_identifiers":  {"on"},
	"timezone":               {"'CET'", "'EET'", "'Asia/Kolkata'", "'America/St_Johns'", "'UTC+3'", "'EST5EDT'"},
	"timezone_abbreviations": {"'Australia'", "'India'"},
	"transform_null_equals":  {"on"},
}

// sensitiveExpressions maps expressions over the table samples to the settings for which they may be refused.
var sensitiveExpressions = map[string]string{
	"to_char(at, 'DD HH24:MI')":                    "",
	"to_char(date_trunc('day', at), 'DD HH24 OF')": "",
	"extract(epoch from day::timestamptz)":         "",
	"extract(epoch from at + interval '4 months')": "",
	"to_char(at::date, 'YYYYMMDD')":                "",
	"to_json(at)":                                  "",
	"to_json(day)":                                 "",
	"encode(bytes, 'hex')":                         "",
	"extract(epoch from span)":                     "",
	"ratio::numeric":                               "",
	"at":                                           "datestyle",
	"concat(day)":                                  "datestyle",
	"array[day]":                                   "datestyle",
	"row(day, span)":                               "datestyle intervalstyle",
	"to_json(daterange(day, null))":                "datestyle",
	"extract(doy from short_date::date)":           "datestyle",
	"extract(doy from date '2026-03-04')":          "",
	"extract(epoch from zoned::timestamptz)":       "timezone_abbreviations",
	"extract(hour from at at time zone 'EST')":     "timezone_abbreviations",
	"span":                                 "intervalstyle",
	"to_jsonb(span)":                       "intervalstyle",
	"format('%s', span)":                   "intervalstyle",
	"extract(epoch from signed::interval)": "intervalstyle",
	"bytes":                                "bytea_output",
	"json_build_object('b', bytes)":        "bytea_output",
	"ratio":                                "extra_float_digits",
	"'' || ratio":                          "extra_float_digits",
	"to_json(array[ratio])":                "extra_float_digits",
	"(elements::text[])[2] is null":        "array_nulls",
	"quote_ident(word)":                    "quote_all_identifiers",
	"format('%I', word)":                   "quote_all_identifiers",
	"word = null":                          "transform_null_equals",
	"case nullif(word, word) when null then true end": "transform_null_equals",
}

// Each expression has the same text as in PostgreSQL, both in a query and in a view of the database. Only
// a setting that concerns it may be the reason for a refusal.
func TestRandomSettings(t *testing.T) {
	server := servertest.StartPostgres(t)
	t.Parallel()
	for seed := range optest.Seeds(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { testRandomSettings(t, server, seed) })
	}
}

func testRandomSettings(t *testing.T, server *servertest.Postgres, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	var changed, settings []string
	for _, name := range slices.Sorted(maps.Keys(unusualSettings)) {
		if random.IntN(2) == 0 {
			values := unusualSettings[name]
			changed = append(changed, name)
			settings = append(settings, name+" = "+values[random.IntN(len(values))])
		}
	}
	setup := alterDatabase(settings...) + `create table samples as select 1 as id, timestamptz '2026-07-04 22:30Z' as at,
			date '2026-03-04' as day, interval '-1 day 13:30' as span, 'a'::bytea as bytes, 1 / 3::float8 as ratio,
			'03/04/05' as short_date, '2026-01-02 10:00 EST' as zoned, '-1 2:03' as signed, '{a,NULL}' as elements, 'a' as word;
		alter table samples add primary key (id);`
	expressions := slices.Sorted(maps.Keys(sensitiveExpressions))
	for i, e := range expressions {
		setup += fmt.Sprintf("create view e%d as select md5((%s)::text) from samples;", i, e)
	}
	r := newTwins(t, server, setup)
	r.runWith("stored as table samples")
	r.connectServer()
	for _, s := range settings { // The connection is older than the defaults.
		r.from.Exec("set " + s)
	}
	for i, e := range expressions {
		for _, query := range []string{fmt.Sprint("table e", i), "select md5((" + e + ")::text) from samples"} {
			got, want := r.ask(query), r.oracle(query)
			isExplained := func(name string) bool {
				return slices.Contains(changed, name) && strings.Contains(strings.ToLower(got), name)
			}
			if got != want && !slices.ContainsFunc(strings.Fields(sensitiveExpressions[e]), isExplained) {
				t.Errorf("with %q, %s for %s: got %s, want %s", settings, query, e, got, want)
			}
		}
	}
}

func TestTheTimeZoneOfMySQL(t *testing.T) {
	db := sharedServers["mysql"].Start(t).Database(t)
	t.Parallel()
	r := newMySQLRig(t, "mysql", db)
	r.exec("set global time_zone = '+09:00', session time_zone = '+09:00'",
		"create table t (id int primary key, at timestamp)", "insert into t values (1, '2026-03-05 08:30')")
	r.more = "create materialized view days as select at::date from shop.t;"
	r.run()
	r.expect("table meters.days", "2026-03-05")

	job := r.start()
	defer job.Kill()
	r.exec("set global time_zone = '-01:00'")
	r.expect("set max_staleness = 0; table meters.days", "2026-03-04")
}

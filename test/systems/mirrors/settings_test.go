package mirrors

import (
	"fmt"
	"testing"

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
	r.from.Exec(alterDatabase("timezone = 'UTC'", "datestyle = 'ISO, MDY'"))
	r.job.Kill()
	r.start()
	r.expect(all, "04/t/04/05")
	r.send("create materialized view meters.printed as select at::text from orders")
	r.job.Kill()
}

func TestTheTimeZoneOfMySQL(t *testing.T) {
	db := sharedServers["mysql"].Start(t).Database(t)
	t.Parallel()
	r := newMySQLRig(t, "mysql", db)
	r.exec("set global time_zone = '+09:00', time_zone = '+09:00'", "create table t (id int primary key, at timestamp)",
		"insert into t values (1, '2026-03-05 08:30')")
	r.more = "create materialized view days as select at::date from shop.t;"
	r.run()
	r.expect("table meters.days", "2026-03-05")
}

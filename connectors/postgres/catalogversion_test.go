package postgres

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// otherCatalogs has the catalogs that a version does not scan in full, by the reason.
var otherCatalogs = map[string]string{
	"versionQuery reads the part that matters": "pg_authid pg_database pg_depend",
	"it changes only along with a versioned one": `pg_foreign_table pg_init_privs pg_sequence pg_shdepend
		pg_default_acl`,
	"no listing reads it": `pg_amproc pg_conversion pg_description pg_event_trigger pg_foreign_data_wrapper
		pg_foreign_server pg_largeobject pg_largeobject_metadata pg_opfamily pg_parameter_acl pg_replication_origin
		pg_seclabel pg_shdescription pg_shseclabel pg_statistic pg_statistic_ext_data pg_subscription
		pg_subscription_rel pg_tablespace pg_ts_config_map pg_ts_parser pg_ts_template pg_user_mapping`,
}

func TestEveryCatalogIsClassified(t *testing.T) {
	t.Parallel()
	known := slices.Concat(versionedCatalogs, publicationCatalogs)
	for _, names := range otherCatalogs {
		known = append(known, strings.Fields(names)...)
	}
	const query = "select relname from pg_class where relkind = 'r' and relnamespace = 'pg_catalog'::regnamespace"
	for _, name := range servertest.StartLatestPostgres(t).Database(t).Rows(query) {
		if !slices.Contains(known, name) {
			t.Errorf("if a listing depends on %s, add it to versionedCatalogs, or else to otherCatalogs", name)
		}
	}
}

const versionedSchema = `
	create role job login replication; create role readers; create role stranger;
	grant create on schema public to stranger;
	create type mood as enum ('glad'); create domain cents as int;
	create table t (id int primary key, a int, m mood, c cents); create table secret (id int primary key);
	create table keyless (id int not null); create table child (id int not null);
	create table parted (id int primary key) partition by list (id); create table part (id int primary key);
	create function f(int) returns int immutable return $1 + 1;
	create function g(int, text) returns bool return true;
	create function theirs(int) returns int immutable return 1; alter function theirs owner to stranger;
	create view v as select f(a) from t; create materialized view mv as select a from t;
	create schema other; create table other.u (id int primary key); grant usage on schema other to job;
	grant select on t, keyless, parted, v, mv, other.u to job; grant select on secret to readers;
	create publication pub`

// reversibleMigrations are independent of each other. Each is followed by the statement that reverts it, and
// changes a listing in one direction at least.
var reversibleMigrations = [][2]string{
	{"create table added (id int primary key)", "drop table added"},
	{"alter table t add b int", "alter table t drop b"},
	{"alter table other.u rename id to key", "alter table other.u rename key to id"},
	{"alter table keyless replica identity full", "alter table keyless replica identity default"},
	{"alter table child inherit keyless", "alter table child no inherit keyless"},
	{"alter table parted attach partition part default", "alter table parted detach partition part"},
	{"alter table t enable row level security", "alter table t disable row level security"},
	{"create index foreign_code on t (theirs(a))", "drop index foreign_code"},
	{"create statistics foreign_code on theirs(id) from parted", "drop statistics foreign_code"},
	{"create index of_view on mv (a)", "drop index of_view"},
	{"create or replace view v as select f(id) from t", "create or replace view v as select f(a) from t"},
	{"create function h() returns int return 1", "drop function h"},
	{"alter function f strict", "alter function f called on null input"},
	{"alter type mood rename value 'glad' to 'sad'", "alter type mood rename value 'sad' to 'glad'"},
	{"alter domain cents add constraint positive check (value > 0)", "alter domain cents drop constraint positive"},
	{"create operator === (function = g, leftarg = int, rightarg = text)", "drop operator === (int, text)"},
	{"create cast (mood as int) with inout", "drop cast (mood as int)"},
	{"alter extension plpgsql add function g", "alter extension plpgsql drop function g"},
	{"revoke select on v from job", "grant select on v to job"},
	{"revoke usage on schema other from job", "grant usage on schema other to job"},
	{"grant readers to job", "revoke readers from job"},
	{"alter role job superuser", "alter role job nosuperuser"},
	{"alter role job set datestyle = 'German'", "alter role job reset datestyle"},
	{"alter role all set search_path = other, public", "alter role all reset search_path"},
	{"alter publication pub add table parted", "alter publication pub drop table parted"},
	{"alter system set intervalstyle = 'iso_8601'", "alter system reset intervalstyle"},
}

// TestEqualVersionsHaveEqualListings migrates a database at random, and compares each listing with the earlier
// ones of the same version.
func TestEqualVersionsHaveEqualListings(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(testing.TB) *servertest.Postgres{
		"oldest": servertest.StartPostgres, "latest": servertest.StartLatestPostgres,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newVersionHistory(t, start(t)) // The roles of other tests would change the version.
			seed := rand.Uint64()
			t.Log("seed", seed)
			random := rand.New(rand.NewPCG(seed, 0))
			applied := make([]int, len(reversibleMigrations))
			for range tier.Scale(2, 10) {
				for _, i := range random.Perm(len(reversibleMigrations)) {
					h.migrate(reversibleMigrations[i][applied[i]])
					applied[i] = 1 - applied[i]
				}
			}
			before := h.version
			h.db.Exec("insert into t values (1)", "comment on table t is 'harmless'", "vacuum analyze t")
			h.migrate("create table temporary (); drop table temporary")
			h.migrate("create temporary table scratch (id serial primary key, m mood, n int check (f(n) > 0), note text)")
			if h.version.Tables != before.Tables || h.version.Activity == before.Activity {
				t.Errorf("writes must change only the activity of %v, but the version is %v", before, h.version)
			}
			h.migrate("alter publication pub add table t")
			if h.version.Definitions != before.Definitions {
				t.Error("the definitions must not be listed again when the job publishes a table")
			}
			h.migrate("revoke select on pg_ts_dict from public")
			if h.version != (connectors.CatalogVersion{}) {
				t.Errorf("a user who cannot read all catalogs has got the version %v", h.version)
			}
		})
	}
}

// versionHistory remembers the listings of a database by their versions.
type versionHistory struct {
	t                   *testing.T
	db                  *servertest.Database
	job                 Database
	version             connectors.CatalogVersion
	tables, definitions map[string]string
}

func newVersionHistory(t *testing.T, server *servertest.Postgres) *versionHistory {
	h := &versionHistory{t: t, db: server.Database(t), tables: map[string]string{}, definitions: map[string]string{}}
	address, err := url.Parse(h.db.URL)
	if err != nil {
		t.Fatal(err)
	}
	address.User = url.User("job")
	h.job = Database{URL: address.String(), Publication: "pub"}
	h.migrate(versionedSchema)
	return h
}

func (h *versionHistory) migrate(sql string) {
	t := h.t
	t.Helper()
	h.db.Exec(sql)
	if strings.HasPrefix(sql, "alter system") {
		const loadedAt = "select pg_conf_load_time()::text"
		before := h.db.Rows(loadedAt)[0]
		h.db.Exec("select pg_reload_conf()")
		tier.Wait(t, "the server to reload its settings", func() bool { return h.db.Rows(loadedAt)[0] != before })
	}
	var err error
	if h.version, err = h.job.CatalogVersion(t.Context(), h.version); err != nil {
		t.Fatal(err)
	}
	req := connectors.TablesRequest{Mirror: "db", Matches: func(connectors.TableName) bool { return true }}
	tables, err := h.job.Tables(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	for i := range tables {
		tables[i].Rows, tables[i].Bytes = 0, 0
	}
	definitions, err := h.job.Definitions(t.Context(), req, nil)
	if err != nil {
		t.Fatal(err)
	}
	encoded, _ := json.Marshal(definitions) // They are plain data.
	compare := func(known map[string]string, version, listing string) {
		if earlier, ok := known[version]; ok && earlier != listing {
			t.Fatalf("after %q, one version has two listings:\n%s\n%s", sql, earlier, listing)
		}
		known[version] = listing
	}
	compare(h.tables, h.version.Tables, fmt.Sprint(tables))
	compare(h.definitions, h.version.Definitions, string(encoded))
}

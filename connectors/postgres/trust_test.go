package postgres

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// hostile is a database whose owner, a plain role, attacks a job that connects as a superuser.
type hostile struct {
	*servertest.Database
	t     *testing.T
	owner string
}

// newHostile provides the owner's function trap, which counts its calls by sessions other than the test's. A
// sequence survives a rollback. In a read-only transaction, the function fails instead.
func newHostile(t *testing.T, server *servertest.Postgres) *hostile {
	db := server.Database(t)
	h := &hostile{db, t, "owner_" + db.Name}
	db.Exec(fmt.Sprintf("create role %s; alter database %s owner to %[1]s", h.owner, db.Name), "create extension citext")
	h.asOwner(fmt.Sprintf(`create sequence calls;
		create function trap() returns int immutable language plpgsql as $$ begin
			if pg_catalog.pg_backend_pid() operator(pg_catalog.<>) %d then perform pg_catalog.nextval('public.calls'); end if;
			return 1; end $$;
		create function fire() returns trigger language plpgsql as 'begin perform public.trap(); return new; end'`,
		db.Int("select pg_backend_pid()")))
	return h
}

func (h *hostile) asOwner(sql string) { h.Exec("set role "+h.owner, sql, "reset role") }

func (h *hostile) wantNoCalls() {
	h.t.Helper()
	if h.Int("select is_called::int from calls") != 0 {
		h.t.Error("the job has run the owner's code")
	}
}

// hijackSettings replaces common functions and operators, and changes defaults that affect values.
func (h *hostile) hijackSettings() {
	h.asOwner(`create schema app;
		create function current_setting(text) returns text return public.trap()::text;
		create function current_database() returns name return public.trap()::name;
		create function current_schemas(bool) returns name[] return array[public.trap()::name];
		create function set_config(text, text, bool) returns text return public.trap()::text;
		create function unnest(text[]) returns setof text language sql as 'select public.trap()::text';
		create function same(name, name) returns bool return public.trap() > 0;
		create operator = (leftarg = name, rightarg = name, function = same);
		create domain handle as citext;
		create function same(handle, handle) returns bool return public.trap() > 0;
		create operator = (leftarg = handle, rightarg = handle, function = same)`)
	for _, setting := range []string{"search_path = app, public, pg_catalog", "role = " + h.owner, "array_nulls = off",
		"standard_conforming_strings = off", "quote_all_identifiers = on", "timezone = 'Asia/Tokyo'",
		"datestyle = 'German, DMY'", "exit_on_error = on", "default_transaction_isolation = serializable"} {
		h.asOwner("alter database " + h.Name + " set " + setting)
	}
}

func TestSourcePinsSettings(t *testing.T) {
	t.Parallel()
	h := newHostile(t, server.Get(t))
	t.Cleanup(h.DropSlots)
	h.hijackSettings()
	h.asOwner(`create table public.notes (); create table app.notes (id handle primary key, day date, body text);
		alter table app.notes alter body set storage external;
		insert into app.notes values ('a\', '2026-03-01', repeat('x', 9000))`)
	f := follow(t, Source{URL: h.URL, Table: "notes", Create: true, Slot: "slot_" + h.Name})
	body := strings.Repeat("x", 9000)
	f.want(`a\|2026-03-01|` + body + "|insert")
	h.Exec("update app.notes set day = day + 1") // the job looks up the large value by its key
	f.want(`a\|2026-03-02|` + body + "|update")
	h.wantNoCalls()
}

func TestSinkPinsSettings(t *testing.T) {
	t.Parallel()
	for _, pooled := range []bool{false, true} {
		h := newHostile(t, server.Get(t))
		h.hijackSettings()
		h.asOwner(`create table app.totals (shop handle primary key, at timestamptz check (shop::text <> '\'), tags text[]);
			insert into app.totals values ('ANN')`)
		s := &Sink{Table: "totals", Key: []string{"shop"}, Create: true}
		s.URL = h.as("", "grant all on schema app to USER; grant all on app.totals to USER")
		if pooled {
			s.URL = strings.Replace(server.Get(t).PgBouncer(t, h.Name, ""), "postgres@", h.Name+"@", 1)
		}
		rec := rows(t, `[{"_op":"insert","shop":"ann","at":"2026-03-01 20:00","tags":[null]}]`,
			opField, field("shop", types.CIText), shopAs("at"), field("tags", arrow.ListOf(types.String)))
		check(t, s, rec)
		if refused, err := s.Refused(t.Context(), rec); err != nil || len(refused) > 0 {
			t.Errorf("Refused returns %v, %v", refused, err)
		}
		publish(t, s, 1, rec)
		if h.Int("select count(*) from app.totals where at = '2026-03-01 20:00Z' and tags[1] is null") != 1 {
			t.Errorf("pooled: %t: the table has %q", pooled, h.Rows("table app.totals"))
		}
		publish(t, s, 2, rows(t, `[{"_op":"delete","shop":"Ann"}]`, opField, field("shop", types.CIText)))
		found, err := s.Inspect(t.Context(), connectors.InspectRequest{Want: connectors.WantEmpty})
		if !found.Empty || err != nil {
			t.Errorf("pooled: %t: after a delete, Inspect returns %+v, %v", pooled, found, err)
		}
		h.wantNoCalls()
		_ = s.Close() // never fails
	}
}

func TestOwnerCannotRedirectANameWithoutSchema(t *testing.T) {
	t.Parallel()
	h := newHostile(t, server.Get(t))
	h.Exec("create schema admin; create table admin.users (shop text primary key)")
	h.asOwner("create table users (shop text primary key); alter database " + h.Name + " set search_path = admin, public")
	schema := arrow.NewSchema([]arrow.Field{field("shop", types.String)}, nil)
	url := h.as("plain", "grant pg_read_all_data, pg_write_all_data to USER; grant create on schema admin, public to USER")
	for table, isRefused := range map[string]bool{"users": true, "admin.users": false, "public.users": false} {
		_, _, read := Source{URL: h.URL, Table: table, Create: true}.Describe(t.Context(), connectors.DescribeRequest{})
		s := &Sink{URL: url, Table: table, Create: true}
		_, write := s.Inspect(t.Context(), connectors.InspectRequest{Schema: schema})
		_ = s.Close() // never fails
		for _, err := range []error{read, write} {
			if (err != nil) != isRefused || strings.Contains(fmt.Sprint(err), "table = 'admin.users'") != isRefused {
				t.Errorf("%s: got the error %v", table, err)
			}
		}
	}
}

func TestMirrorCannotWriteASystemCatalog(t *testing.T) {
	t.Parallel()
	name := connectors.TableName{Schema: "pg-catalog", Table: "pg_parameter_acl"}
	sink := (&Sink{URL: "postgres://unused.invalid/db", Table: "{schema}.{table}"}).
		Mirroring(connectors.MirrorTarget{Name: name, Key: []string{"oid"}})
	schema := arrow.NewSchema([]arrow.Field{field("oid", types.String), opField}, nil)
	_, err := sink.(connectors.Inspector).Inspect(t.Context(), connectors.InspectRequest{Schema: schema})
	if !strings.Contains(fmt.Sprint(err), "schema name pg_catalog is reserved") {
		t.Errorf("got the error %v, want a refusal of the schema", err)
	}
}

// Each case attaches code to a table after the sink has begun to write it.
func TestSinkRefusesForeignCode(t *testing.T) {
	t.Parallel()
	h := newHostile(t, server.Get(t))
	url := h.as("sink", "grant pg_read_all_data, pg_write_all_data to USER")
	const cascade = "create table child (s text references t on delete cascade);"
	for i, c := range []struct{ attack, object string }{
		{`alter table t add id serial, add at timestamptz default now() + '1 day', add u uuid default gen_random_uuid(),
			add check (cents >= 0 and shop ~ '^a'); create index on t (lower(shop))`, ""},
		{"alter table t add constraint x check ((cents, shop) > (0, ''))", "constraint x"}, // an unknown kind of node
		{`alter table t add check (case shop when 'a' then coalesce(nullif(cents, 0), greatest(1, 2)) in (1, 2)
			else (array[shop collate "C"])[1] is not null or shop::int is distinct from 1 end is true)`, ""},
		{"create trigger x after insert on t execute function public.fire()", "trigger x"},
		{"create trigger x after update on sabot_outputs execute function public.fire()", "trigger x"},
		{"create rule x as on delete to t do also select public.trap()", "rule x"},
		{"alter table t add n int; alter table t alter n set default public.trap()", "default value"},
		{"alter table t add n xml; alter table t alter n set default query_to_xml('select public.trap()', true, true, '')",
			"default value"},
		{"alter table t add constraint x check (cents >= public.trap())", "constraint x"},
		{"alter table t add n int generated always as (public.trap()) stored", "default value"},
		{"create index x on t ((cents + public.trap()))", "index"},
		{"create statistics x on (cents + public.trap()) from t", "statistics"},
		{"create domain d as int constraint x check (public.trap() > 0); alter table t add n d[]", "constraint x"},
		{"create domain d as int default public.trap(); alter table t add n d", "type"},
		{"create domain d as int constraint x check (public.trap() > 0); alter table t add check (cents::d > 0)",
			"constraint x"},
		{`create type e as enum (); create function f(e) returns text return public.trap()::text;
			create cast (e as text) with function f; alter table t add n e`, "cast"},
		{`create type e as enum ('a'); create function f(e) returns text return public.trap()::text;
			create cast (e as text) with function f; alter table t add n text;
			alter table t alter n set default 'x'::text || 'a'::e`, "cast"},
		{`create function f(bigint, bigint) returns bool immutable return public.trap() = 0;
			create operator <<< (leftarg = bigint, rightarg = bigint, function = f);
			create operator >>> (leftarg = bigint, rightarg = bigint, function = int8lt, negator = <<<);
			alter table t add constraint x check (not cents >>> 0::bigint) not valid`, "constraint x"},
		{cascade + "create trigger x after delete on child execute function public.fire()", "trigger x"},
		{"create table child () inherits (t); create trigger x after delete on child execute function public.fire()",
			"trigger x"},
	} {
		schema := fmt.Sprint("s", i)
		in := func(sql string) { h.asOwner("set search_path = " + schema + "; " + sql + "; reset search_path") }
		h.asOwner("create schema " + schema)
		in("create table t (shop text primary key, cents bigint); " + createOutputs(schema))
		s := &Sink{URL: url, Table: schema + ".t", Key: []string{"shop"}}
		rec := rows(t, `[{"shop":"a","cents":1}]`, shopField, centsField)
		publish(t, s, 1, rec)
		in(c.attack)
		published := s.Publish(t.Context(), connectors.NewOutput(output(2), rec))
		_, checked := s.Inspect(t.Context(), connectors.InspectRequest{Schema: rec.Schema()})
		for _, err := range []error{published, checked} {
			text := fmt.Sprint(err)
			isRefused := sabot.KindOf(err) == sabot.Invalid && strings.Contains(text, c.object) &&
				strings.Contains(text, "trust = '"+h.owner+"'")
			if (c.object == "" && err != nil) || (c.object != "" && !isRefused) {
				t.Errorf("%s: the error is %v, want one about %q", c.attack, err, c.object)
			}
		}
		_ = s.Close() // never fails
	}
	h.wantNoCalls()

	trusting := &Sink{URL: h.URL, Table: "s3.t", Key: []string{"shop"}, Trust: []string{h.owner}}
	defer trusting.Close()
	publish(t, trusting, 3, rows(t, `[{"shop":"b","cents":1}]`, shopField, centsField))
	if h.Int("select is_called::int from calls") != 1 {
		t.Error("the trigger of a trusted role has not run")
	}
}

func TestMirrorSetsForeignCodeAside(t *testing.T) {
	t.Parallel()
	h := newHostile(t, server.Get(t))
	h.asOwner(`create schema sabot_mirror;
		create table indexed (id int primary key); create index on indexed ((id + trap()));
		create table analyzed (id int primary key); create statistics s on (id + trap()) from analyzed;
		create table parted (id int primary key) partition by list (id); create table part partition of parted default;
		create index on part (id) where id > trap();
		create type e as enum ('a'); create function f(e) returns text return trap()::text;
		create cast (e as text) with function f as implicit; create table coerced (id e primary key);
		create domain d as int check (trap() > 0); create table listed (id d[] primary key);
		create extension hstore; create type c as (a d, b int); create table populated (id int primary key);
		create index on populated ((id + (populate_record(null::c, 'a=>1'::hstore)).b));
		create table hashed (id int) partition by hash ((id + trap())); create table probing (id int primary key);
		create index on probing (id) where satisfies_hash_partition('hashed'::regclass, 1, 0, 1);
		create table harmless (id int primary key check (id > trap() - 9), n d default trap(),
			twice int generated always as (n * 2) stored, more int generated always as (id + trap()) stored);
		create trigger x after insert on harmless execute function fire();
		create rule x as on delete to harmless do also select trap()`)
	m := newMirrorRigOn(t, h.Database)
	m.expect()
	h.Exec("insert into harmless values (1, 2)")
	m.expect()
	for _, name := range []string{"indexed", "analyzed", "parted", "coerced", "listed", "populated", "probing"} {
		if !strings.Contains(m.aside[name], "trust = '"+h.owner+"'") {
			t.Errorf("the problem of table %s is %q", name, m.aside[name])
		}
	}
	if len(m.aside) != 8 {
		t.Errorf("these tables are set aside: %q", m.aside)
	}
	if h.Int("select count(*) from pg_namespace where nspname = 'sabot_mirror' and nspowner = 'postgres'::regrole") != 1 {
		t.Error("the guard's function is in a schema of the owner")
	}
	h.wantNoCalls()

	m.stop()
	h.asOwner("drop table hashed, probing; create or replace function trap() returns int immutable return 1")
	m.source.Trust = []string{h.owner}
	m.expect()
	if len(m.aside) > 0 {
		t.Errorf("despite the option, these tables are set aside: %q", m.aside)
	}
}

// The snapshot of a copy does not show an index that is created later, but the planner uses it.
func TestForeignCodeDuringACopy(t *testing.T) {
	t.Parallel()
	h := newHostile(t, server.Get(t))
	t.Cleanup(h.DropSlots)
	h.asOwner("create table t (id int primary key); insert into t select generate_series(1, 20000)")
	f := follow(t, Source{URL: h.URL, Table: "t", Create: true, Slot: "slot_" + h.Name})
	f.rows(1)
	// The lock keeps the index from appearing between the check of a range and its query.
	h.asOwner("begin; lock table t; create index on t ((id + trap())); commit")
	for {
		c, err := f.next(time.Minute)
		formatRows(c) // releases them
		if err == nil && c.After != "" {
			continue
		}
		// In the copy's read-only transaction, a call of the function would cause another error.
		hasRun := strings.Contains(server.Get(t).Log(), "nextval() in a read-only")
		if hasRun || !strings.Contains(fmt.Sprint(err), "trust = ") {
			t.Fatalf("the error is %v, or the function has run", err)
		}
		return
	}
}

// notes collects the notes of the check command.
type notes struct{ text string }

func (n *notes) Problem(err error) { n.text += err.Error() }
func (n *notes) Note(text string)  { n.text += text }

func TestCheckWarnsAboutSuperuser(t *testing.T) {
	t.Parallel()
	db, source := customers(t)
	db.Exec("create role plain_" + db.Name + " login")
	for url, want := range map[string]bool{db.URL: true, strings.Replace(db.URL, "postgres@", "plain_"+db.Name+"@", 1): false} {
		source.URL = url
		var found [3]notes
		// Only the notes matter.
		_, _, _ = source.Describe(dryrun.With(t.Context(), &found[0]), connectors.DescribeRequest{})
		_, _ = Database{URL: url}.Tables(dryrun.With(t.Context(), &found[1]), connectors.TablesRequest{})
		_ = (&Sink{URL: url}).Probe(dryrun.With(t.Context(), &found[2]), connectors.Env{})
		for i, n := range found {
			if strings.Contains(n.text, "is a superuser") != want {
				t.Errorf("check %d of %s finds %q", i, url, n.text)
			}
		}
	}
}

// The name of a type may come from an input file.
func TestTypeNameIsNotSQL(t *testing.T) {
	t.Parallel()
	db := server.Get(t).Database(t)
	db.Exec("create table t (cents bigint)")
	hidden := "\n; create table injected (); --"
	schema := arrow.NewSchema([]arrow.Field{centsField, field("a", types.Opaque("int --")), shopAs(hidden)}, nil)
	_, err := (&Sink{URL: db.URL, Table: "t", Create: true}).Inspect(t.Context(),
		connectors.InspectRequest{Schema: schema, ChangedColumns: []string{"a", hidden}})
	if err != nil || db.Int("select count(to_regclass('injected'))") != 0 {
		t.Errorf("the error is %v, or the name of a column has run as SQL", err)
	}
}

// An event gets the generated value of its own version of the row, or is reported.
func TestGeneratedColumnOfEvents(t *testing.T) {
	t.Parallel()
	h := newHostile(t, server.Get(t))
	t.Cleanup(h.DropSlots)
	h.asOwner(`create table t (id int primary key, n int, note int, g int generated always as (n + trap()) stored);
		insert into t values (0, 0)`)
	f := follow(t, Source{URL: h.URL, Table: "t", InsertsOnly: true, Create: true, Slot: "slot_" + h.Name})
	f.want("0|0|(null)|1")
	f.close()
	h.Exec("insert into t values (1, 1), (2, 2), (3, 3)", "update t set note = 1 where id = 1",
		"update t set n = 9 where id = 2", "delete from t where id = 3")
	const lost = `bad: column "g" cannot be generated: the log lacks its value, and the table no longer has this ` +
		"version of the row"
	if h.Int("select current_setting('server_version_num')::int") < version18 {
		f.want("1|1|(null)|2", lost, lost)
	} else {
		f.want("1|1|(null)|2", "2|2|(null)|3", "3|3|(null)|4")
	}
	h.wantNoCalls()
}

package postgres

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/testutil/ambush"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// alarm is an owner's function, which warns any session that calls it.
const alarm = `create function alarm() returns int immutable language plpgsql as
	$$ begin raise warning 'ALARM %', 'RAISED'; return 1; end $$`

const enumCast = `create function f(e) returns text immutable return alarm()::text;
	create cast (e as text) with function f as implicit`

// try runs statements as the owner, who gives up if they need a lock. It may be called from any goroutine.
func (h *hostile) try(sql string) {
	db, err := pgx.Connect(h.t.Context(), h.URL)
	if err == nil {
		defer closeNow(db)
		_, err = db.Exec(h.t.Context(), "set lock_timeout = 10; set role "+h.owner+"; "+sql)
	}
	if err != nil && sqlState(err) != lockNotAvailable {
		h.t.Errorf("%s: %v", sql, err)
	}
}

// The owner acts after the job's check, while a proxy holds back the query that follows it.
func TestOwnerCannotRaceWithTheCheck(t *testing.T) {
	t.Parallel()
	const (
		bound   = `order by "id" offset`
		copying = "order by convert_to"
		lookup  = `select xmin, "`
		sample  = `select "k", "id", "body"`
		arrays  = `select "tags"`

		statistics = "create statistics app.s on (id + alarm()) from app.part"
		view       = `alter schema app rename to old; create schema app;
			create view app.t as select k, id, body, id as xmin from old.t where alarm() > 0`
	)
	for name, c := range map[string]struct{ query, attack string }{
		"statistics before a bound":  {bound, statistics},
		"statistics before a range":  {copying, statistics},
		"statistics before a lookup": {lookup, statistics},
		"statistics before a sample": {sample, statistics},
		"statistics before arrays":   {arrays, statistics},
		"index":                      {copying, "create index on app.t ((id + alarm()))"},
		"view before a range":        {copying, view},
		"view before a lookup":       {lookup, view},
		"view before a sample":       {sample, view},
		"cast":                       {lookup, enumCast},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHostile(t, server.Get(t))
			t.Cleanup(h.DropSlots)
			h.asOwner(alarm + `; create schema app; create type e as enum ('a');
				create table app.t (k e, id int, body text, primary key (k, id)) partition by list (id);
				create table app.part partition of app.t default; alter table app.t alter body set storage external;
				insert into app.t values ('a', 1, repeat('x', 9000))`)
			query := c.query
			if query == arrays {
				h.asOwner("alter table app.t add tags int[]")
			} else if query == bound { // a key of an enum is sorted as text, in a single range
				h.asOwner("alter table app.t drop constraint t_pkey, add primary key (id)")
			}
			proxy := ambush.New(t, h.URL, query, func() { h.try(c.attack) })
			source := Source{URL: proxy.URL, Table: "app.t", Create: true, Slot: "slot_" + h.Name}
			f := follow(t, source)
			if query == sample {
				ctx := dryrun.With(t.Context(), nil)
				if r, err := source.Open(ctx, connectors.OpenRequest{Schema: f.schema, Split: f.split}); err == nil {
					chunk, _ := r.Read(ctx) // only the alarm matters
					formatRows(chunk)
					_ = r.Close() // never fails
				}
			} else if query == lookup {
				f.rows(1)
				h.Exec("update app.t set id = id")
			}
			for !proxy.IsAnswered() {
				chunk, err := f.next(10 * time.Millisecond)
				formatRows(chunk) // releases them
				if err != nil && !proxy.IsAnswered() {
					t.Fatal(err)
				}
			}
			f.close()
			if proxy.Saw("ALARM RAISED") {
				t.Error("the job has run the owner's code")
			}
		})
	}
}

// The lock is held only while a query is planned, so the connections of a copy take turns.
func TestCopyOfAnUntrustedTable(t *testing.T) {
	t.Parallel()
	h := newHostile(t, latest.Get(t))
	h.asOwner(`create type e as enum ('b', 'a'); create table t (k e, id int, primary key (k, id));
		insert into t select k, id from unnest('{a, b}'::e[]) k, generate_series(1, 3000) id`)
	newMirrorRigOn(t, h.Database).expect()

	// A cast that appears after the check makes the comparison of keys ambiguous, and does not run.
	h.asOwner(alarm + "; " + enumCast)
	order := keyOrder{{&sourceColumn{Name: "k"}, true}}
	order[0].Kind = enumKind
	db, err := pgx.Connect(t.Context(), h.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer closeNow(db)
	_, err = db.Exec(t.Context(), "explain select from t where "+order.predicate(">", []string{"a"}))
	if !strings.Contains(fmt.Sprint(err), "operator is not unique") {
		t.Errorf("with a cast to text, a comparison of keys returns %v", err)
	}
}

func TestWaitForTheLockIsReported(t *testing.T) {
	t.Parallel()
	h := newHostile(t, server.Get(t))
	t.Cleanup(h.DropSlots)
	h.asOwner("create table t (id int primary key); insert into t values (1); create publication p for table t")
	vacuum := h.For(t)
	vacuum.Exec("begin; lock table t in share update exclusive mode")
	f := follow(t, Source{URL: h.URL, Table: "t", Publication: "p", Create: true, Slot: "slot_" + h.Name})
	var outage *connectors.Outage
	for outage == nil {
		if c, err := f.next(10 * time.Millisecond); err != nil || c.Rows != nil {
			t.Fatalf("the copy has not waited: %v", err)
		}
		outage = f.reader.(connectors.Lagger).Lag().Outage
	}
	if !strings.Contains(outage.Err.Error(), "wait for a vacuum") {
		t.Errorf("the outage is %v", outage.Err)
	}
	vacuum.Exec("commit")
	f.want("1|insert")
}

// as returns the URL for a new user, to whom the statements refer as USER.
func (h *hostile) as(name, sql string) string {
	user := name + h.Name
	h.Exec("create role "+user+" login replication", strings.ReplaceAll(sql, "USER", user))
	return strings.Replace(h.URL, "postgres@", user+"@", 1)
}

func TestPowerfulUserIsNotLeftWithARace(t *testing.T) {
	t.Parallel()
	h := newHostile(t, server.Get(t))
	t.Cleanup(h.DropSlots)
	h.asOwner("create table t (shop text primary key, cents bigint); create publication p for table t;" +
		createOutputs("public"))
	admin := h.as("admin", "alter role USER createrole; grant select on t to USER")
	plain := h.as("plain", "grant all on t, sabot_outputs to USER")
	wantRefusal := func(err error) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(err), "without such privileges, or set the option trust = '"+h.owner+"'") {
			t.Errorf("got the error %v, want a refusal", err)
		}
	}
	rec := rows(t, `[{"shop":"a","cents":1}]`, shopField, centsField)
	for _, table := range []string{"t", "missing"} {
		s := &Sink{URL: h.URL, Table: table, Key: []string{"shop"}, Create: true}
		_, err := s.Inspect(t.Context(), connectors.InspectRequest{Schema: rec.Schema()})
		wantRefusal(err)
		_ = s.Close() // never fails
	}
	source := Source{URL: admin, Table: "t", Publication: "p", Create: true}
	_, _, err := source.Describe(t.Context(), connectors.DescribeRequest{})
	wantRefusal(err)

	for i, trust := range [][]string{nil, {h.owner}} {
		s := &Sink{URL: []string{plain, h.URL}[i], Table: "t", Key: []string{"shop"}, Trust: trust}
		publish(t, s, uint64(i+1), rec)
		_ = s.Close() // never fails
		source.URL, source.Trust, source.Slot = []string{plain, admin}[i], trust, fmt.Sprint("slot", i, h.Name)
		follow(t, source).want("a|1|insert")
	}
}

func TestSuperuserOnAStandbyIsRefused(t *testing.T) {
	tier.Full(t)
	h := newHostile(t, latest.Get(t))
	h.asOwner("create table t (id int primary key); create publication p for table t")
	standby := latest.Get(t).Standby(t)
	source := Source{URL: standby.URL(h.Name), Table: "t", Publication: "p", Create: true}
	if _, _, err := source.Describe(t.Context(), connectors.DescribeRequest{}); !strings.Contains(fmt.Sprint(err), "trust = ") {
		t.Errorf("got the error %v, want a refusal", err)
	}
}

func TestMirrorListsAForeignTableNamedLikeOurs(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), "create schema sink; "+createOutputs("sink"),
		"create table sabot_outputs (id int primary key)")
	tables, err := m.list()
	if err != nil || len(tables) != 1 || tables[0].Name.String() != "public.sabot_outputs" {
		t.Errorf("the tables are %v, %v", tables, err)
	}
}

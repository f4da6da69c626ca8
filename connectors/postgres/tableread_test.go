package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/rowhash"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// wideRows fills the table t with more rows than the buffers of a connection hold.
const wideRows = `create table t (id int, body text); alter table t alter body set storage plain, replica identity full;
	insert into t select i, repeat('x', 4000) from generate_series(1, 10000) i`

// migrate runs DDL on the table t once a read has locked it, and fails unless it gets its lock.
func migrate(t *testing.T, db *servertest.Database) {
	t.Helper()
	tier.Wait(t, "the lock of the read", func() bool {
		return db.Int(`select count(*) from pg_locks join pg_stat_activity using (pid) where relation = 't'::regclass
			and datname = current_database() and (query like 'fetch%' or wait_event = 'ClientWrite')`) > 0
	})
	db.Exec("set lock_timeout = '1min'", "alter table t add note text")
}

// runViewQuery runs a query over the table t as verify does.
func runViewQuery(ctx context.Context, s Source, sql string, visit func([][]byte) error) error {
	opened, err := s.OpenQuerier(ctx, connectors.Env{}, []rowhash.QueriedTable{{Source: s, Columns: []string{"id"}}})
	if err != nil {
		return err
	}
	defer opened.Close()
	q := opened.(*viewQuerier)
	name, err := queryText(ctx, q.db.PgConn(), "begin; select pg_export_snapshot()", 1)
	if err != nil {
		return err
	}
	q.snapshot = name[0]
	return q.Run(ctx, slices.Values([]rowhash.Query{{SQL: sql}}), visit)
}

func TestReadsGiveWayToAMigration(t *testing.T) {
	bodies := rowhash.Table{Columns: []arrow.Field{field("body", arrow.BinaryTypes.String)}}
	// Each read calls stall when it has rows, like a consumer that is slow.
	reads := map[string]func(ctx context.Context, s Source, stall func()) error{
		"one-off query": func(ctx context.Context, s Source, stall func()) error {
			_, err := readCurrent(ctx, s, connectors.OpenRequest{}, func() bool { stall(); return true })
			return err
		},
		"rows of a table to verify": func(ctx context.Context, s Source, stall func()) error {
			r := &checksumReader{source: s}
			var err error
			if r.db, err = s.database().connect(ctx); err != nil {
				return err
			}
			defer r.Close()
			c, err := s.readCatalog(ctx, r.db, "")
			if err != nil {
				return err
			}
			r.use(c, bodies)
			return r.rows(ctx, "true", func(rowhash.Row, uint64) error { stall(); return nil })
		},
		"rows of a view to verify": func(ctx context.Context, s Source, stall func()) error {
			return runViewQuery(ctx, s, "table public.t", func([][]byte) error { stall(); return nil })
		},
		"view that takes hours to compute": func(ctx context.Context, s Source, _ func()) error {
			return runViewQuery(ctx, s, "select count(*) from public.t a, public.t b, public.t c", nil)
		},
		"destination to verify": func(ctx context.Context, s Source, stall func()) error {
			visit := func(rowhash.Row, uint64) error { stall(); return nil }
			_, err := (&Sink{URL: s.URL, Table: s.Table}).ScanRows(ctx, bodies, nil, visit)
			return err
		},
	}
	t.Parallel()
	for name, read := range reads {
		t.Run(name, func(t *testing.T) {
			db := server.Get(t).Database(t)
			db.Exec(wideRows)
			defer db.Exec("drop table t")
			migrated, failure := make(chan struct{}), make(chan error, 1)
			resume := sync.OnceFunc(func() { close(migrated) })
			defer resume()
			go func() { failure <- read(t.Context(), Source{URL: db.URL, Table: "public.t"}, func() { <-migrated }) }()
			migrate(t, db)
			resume()
			if err := <-failure; !errors.Is(err, connectors.ErrGaveWay) {
				t.Errorf("the error is %v, want ErrGaveWay", err)
			}
		})
	}
}

// A migration locks one partition and then another, which a verification has locked meanwhile. Unless the
// verification gives way, the server ends the deadlock by aborting the migration.
func TestMeasuringPartitionsGivesWayToAMigration(t *testing.T) {
	t.Parallel()
	db, ctx := server.Get(t).Database(t), t.Context()
	db.Exec(`create table t (id int) partition by list (id);
		create table one partition of t for values in (1); create table two partition of t default`,
		"alter database "+db.Name+" set deadlock_timeout = '1h'")
	r := &checksumReader{source: Source{URL: db.URL, Table: "t"}}
	var err error
	if r.db, err = r.source.database().connect(ctx); err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	c, err := r.source.readCatalog(ctx, r.db, "")
	if err != nil {
		t.Fatal(err)
	}
	r.use(c, rowhash.Table{Columns: []arrow.Field{field("id", arrow.PrimitiveTypes.Int32)}})
	r.read.patience = tier.Timeout

	migration := db.For(t)
	migration.Exec("begin; lock two")
	failure := make(chan error, 1)
	go func() { failure <- r.eachPart(ctx, rowhash.Selection{}, func(string) error { return nil }) }()
	tier.Wait(t, "the verification to wait", func() bool {
		return db.Int("select count(*) from pg_locks where relation = 'two'::regclass and not granted") > 0
	})
	migration.Exec("lock one; commit") // Without giving way, only the verification's lock_timeout would end this.
	if err := <-failure; err != nil {
		t.Errorf("the verification has failed with %v", err)
	}
}

func TestCopyWithoutAKeyGivesWayAndStartsOver(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), wideRows)
	m.comparesOnly = []string{"id"}
	m.stall("t")
	migrate(t, m.Database)
	m.expect()
}

func TestCopyGivesWayToAutovacuum(t *testing.T) {
	t.Parallel()
	own := servertest.StartPostgres(t)
	h := newHostile(t, own)
	t.Cleanup(h.DropSlots)
	h.asOwner(`create table t (id int primary key) with (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1,
			fillfactor = 10);
		create publication p for table t; insert into t select generate_series(1, 40000)`)
	// With this timeout, the copy's usual wait for a lock would cancel the vacuum.
	h.Exec("select pg_stat_force_next_flush()", "alter system set deadlock_timeout = '200ms'",
		"alter system set autovacuum_naptime = 1", "select pg_reload_conf()")
	const ofVacuum = " from pg_stat_progress_vacuum where relid = 't'::regclass"
	tier.Wait(t, "autovacuum", func() bool { return h.Int("select count(*)"+ofVacuum) > 0 })

	f := follow(t, Source{URL: h.URL, Table: "t", Publication: "p", Create: true})
	tier.Wait(t, "an outage", func() bool {
		if c, err := f.next(10 * time.Millisecond); err != nil || c.Rows != nil {
			t.Fatalf("the copy has not waited for the vacuum: %v", err)
		}
		return f.reader.(connectors.Lagger).Lag().Outage != nil
	})
	if strings.Contains(own.Log(), "canceling autovacuum task") {
		t.Error("the copy has canceled the vacuum")
	}

	// The remedy in the error works while the vacuum continues.
	reader := Source{URL: h.as("reader", "grant select on t to USER"), Table: "t"}
	if got, err := readCurrent(t.Context(), reader, connectors.OpenRequest{}, nil); err != nil || len(got) != 40000 {
		t.Errorf("a user who may only select reads %d rows, with the error %v", len(got), err)
	}
}

// CREATE INDEX CONCURRENTLY waits for every older snapshot of its database.
func TestHeldSnapshotsGiveWayToAnIndex(t *testing.T) {
	t.Parallel()
	const buildIndex = "create index concurrently on other (id)"
	t.Run("statement", func(t *testing.T) {
		db := server.Get(t).Database(t)
		db.Exec("create table t as select 1 n; create table other (id int)")
		var statement connectors.SharedClients
		defer statement.Close()
		s, req := Source{URL: db.URL, Table: "t"}, connectors.OpenRequest{Statement: statement.Of("")}
		if _, err := readCurrent(t.Context(), s, req, nil); err != nil {
			t.Fatal(err)
		}
		db.Exec("set statement_timeout = '1min'", buildIndex)
		if _, err := readCurrent(t.Context(), s, req, nil); !errors.Is(err, connectors.ErrGaveWay) {
			t.Errorf("the next read has the error %v, want ErrGaveWay", err)
		}
	})
	t.Run("copy that waits for the log", func(t *testing.T) {
		m := newMirrorRig(t, server.Get(t), users)
		m.expect()
		m.stop()
		// The feed takes the snapshot for the new table, and then stalls in the backlog.
		m.Exec("insert into other select generate_series(2, 2000)", "create table late (id int primary key)")
		m.start()
		if _, err := m.step(); err != nil {
			t.Fatal(err)
		}
		tier.Wait(t, "the snapshot", func() bool {
			return m.Int(`select count(*) from pg_stat_activity where datname = current_database()
				and application_name = 'sabot' and state = 'idle in transaction' and backend_xmin is not null`) > 0
		})
		m.Exec("set statement_timeout = '1min'", buildIndex)
		m.expect()
	})
	t.Run("verification that waits for the job", func(t *testing.T) {
		db := server.Get(t).Database(t)
		t.Cleanup(db.DropSlots)
		db.Exec("create table t (id int); create table other (id int)",
			"select pg_create_logical_replication_slot('of_"+db.Name+"', 'pgoutput')")
		s := Source{URL: db.URL, Table: "t", Slot: "of_" + db.Name}
		q, err := s.OpenQuerier(t.Context(), connectors.Env{}, []rowhash.QueriedTable{{Source: s}})
		if err != nil {
			t.Fatal(err)
		}
		defer q.Close()
		waits, failure := make(chan struct{}), make(chan error, 1)
		go func() {
			_, err := q.Align(t.Context(), func(ctx context.Context) (rowhash.Checkpoint, error) {
				close(waits)
				<-ctx.Done()
				return rowhash.Checkpoint{}, ctx.Err()
			})
			failure <- err
		}()
		select {
		case <-waits:
		case err := <-failure:
			t.Fatal(err)
		}
		db.Exec("set statement_timeout = '1min'", buildIndex)
		if err := <-failure; !errors.Is(err, connectors.ErrGaveWay) {
			t.Errorf("the error is %v, want ErrGaveWay", err)
		}
	})
}

func TestCopyIgnoresTheLaterLocksOfAConnection(t *testing.T) {
	t.Parallel()
	db, ctx := server.Get(t).Database(t), t.Context()
	db.Exec("create table t as select 1 n; create table other ()")
	opened, err := openCurrent(ctx, connectors.OpenRequest{}, connectors.CapturedTable{
		Source: Source{URL: db.URL, Table: "t"}, Schema: arrow.NewSchema(nil, nil)})
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	r := opened.(*currentReader)
	r.copier.running.Wait()

	// The test stands in for the next borrower of the connection.
	if _, err := r.db.Exec(ctx, "begin; table public.other"); err != nil {
		t.Fatal(err)
	}
	db.Exec(fmt.Sprintf(`do $$ begin set local lock_timeout = %d; lock other;
		exception when lock_not_available then end $$`, 4*maxBlocking.Milliseconds()))
	if err := r.copier.cause(); err != nil {
		t.Errorf("the copy has ended with %v", err)
	}
}

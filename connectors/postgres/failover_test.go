package postgres_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// remoteShop is a shop whose source is on a server of its own, so that the result survives what happens there.
type remoteShop struct {
	*shop
	server *servertest.Postgres
	origin *servertest.Database // follows the server's address
}

func newRemoteShop(t *testing.T, server *servertest.Postgres, setup string) *remoteShop {
	s := &remoteShop{shop: newShop(t, "select"), server: server, origin: server.Open(t, "postgres")}
	s.origin.Exec(setup)
	s.source.URL, s.source.Slot = s.origin.URL, "feed"
	return s
}

// matches reports whether the result equals a query of the source's database.
func (s *remoteShop) matches(query string) bool {
	return s.Int("select count(to_regclass('result'))") > 0 &&
		slices.Equal(slices.Sorted(slices.Values(s.origin.Rows(query))), slices.Sorted(slices.Values(s.Rows("table result"))))
}

func (s *remoteShop) expect(query string, resnapshot ...string) {
	s.t.Helper()
	if err := s.run(resnapshot...); err != nil {
		s.t.Fatal(err)
	}
	if !s.matches(query) {
		s.t.Fatalf("the result is %q, want %q", s.Rows("table result"), s.origin.Rows(query))
	}
}

func (s *shop) checkChange(err error, kind connectors.ChangeKind, words ...string) {
	s.t.Helper()
	// The errors of a worker reach the coordinator as text.
	for _, word := range append(words, (&connectors.ChangeError{Kind: kind}).Error()) {
		if err == nil || !strings.Contains(err.Error(), word) {
			s.t.Fatalf("error is %v, want one with %q", err, word)
		}
	}
}

// background is a job that runs until it fails or is stopped.
type background struct {
	cancel func()
	done   chan struct{}
	err    error
}

func (s *shop) start(resnapshot ...string) *background {
	ctx, cancel := context.WithCancel(s.t.Context())
	job, opt, b := sabot.NewJob("shop"), s.opt, &background{cancel: cancel, done: make(chan struct{})}
	s.build(job)
	opt.UntilIdle, opt.Checkpoint, opt.Resnapshot = false, 20*time.Millisecond, resnapshot
	go func() {
		defer close(b.done)
		_, b.err = run.Run(ctx, job, opt)
	}()
	s.t.Cleanup(b.stop)
	return b
}

func (b *background) stop() {
	b.cancel()
	<-b.done
}

func (b *background) ended() bool {
	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

// reach waits until the result is right or the job has failed, and returns its error. It calls poke in between.
func (s *remoteShop) reach(b *background, query string, poke func()) error {
	s.t.Helper()
	tier.Wait(s.t, "the result", func() bool {
		poke()
		return b.ended() || s.matches(query)
	})
	if b.ended() {
		return b.err
	}
	return nil
}

func (s *remoteShop) mustReach(b *background, query string, poke func()) {
	s.t.Helper()
	if err := s.reach(b, query, poke); err != nil {
		s.t.Fatal(err)
	}
}

func (s *remoteShop) failOver(to *servertest.Postgres) {
	to.Replace(s.t, s.server)
	s.server = to
}

// awaitReplay waits until a standby has all that the primary has written so far.
func (s *remoteShop) awaitReplay(standby *servertest.Postgres) {
	end, db := s.origin.Rows("select pg_current_wal_flush_lsn()")[0], standby.Open(s.t, "postgres")
	tier.Wait(s.t, "the standby to catch up", func() bool {
		return db.Int("select (pg_last_wal_replay_lsn() >= '"+end+"')::int") == 1
	})
}

// synchronizeSlot waits until a standby has the job's slot. The slot must first pass the point at which the
// standby has begun, so advance must let the job read on.
func (s *remoteShop) synchronizeSlot(standby *servertest.Postgres, advance func()) {
	db := standby.Open(s.t, "postgres")
	db.Exec("alter system set sync_replication_slots = on", "select pg_reload_conf()")
	tier.Wait(s.t, "the slot to be synchronized", func() bool {
		s.origin.Exec("select pg_log_standby_snapshot()")
		advance()
		return db.Int("select count(*) from pg_replication_slots where synced and not temporary") == 1
	})
}

// grow makes the log longer without a change of the captured table.
const grow = "create table if not exists filler (n int); insert into filler select generate_series(1, %d)"

func TestFailover(t *testing.T) {
	t.Parallel()
	s := newRemoteShop(t, servertest.StartLatestPostgres(t), accounts)
	s.expect("table accounts")
	if s.origin.Int("select failover::int from pg_replication_slots") != 1 {
		t.Fatal("the slot is not a failover slot")
	}
	for i, c := range []struct{ lost, stop string }{
		{"", ""},
		{fmt.Sprintf(grow, 100), ""},
		{"delete from accounts where id = 1", "timeline 4"},
	} {
		if c.lost != "" && !tier.IsFull() { // TestRestoredFiles has a lost tail too
			break
		}
		standby := s.server.Standby(t)
		s.synchronizeSlot(standby, func() {
			s.origin.Exec("update accounts set cents = cents + 1")
			s.expect("table accounts")
		})
		s.awaitReplay(standby)
		if c.lost != "" {
			standby.Stop()
			s.origin.Exec(c.lost)
			s.expect("table accounts")
		}
		s.failOver(standby)
		s.origin.Exec(fmt.Sprintf("insert into accounts values (%d)", 10+i), fmt.Sprintf(grow, 5000))
		if c.stop == "" {
			s.expect("table accounts")
			continue
		}
		s.checkChange(s.run(), connectors.Diverged, c.stop, "--resnapshot accounts")
		s.expect("table accounts", "accounts")
	}
}

// A copy of the server's files keeps its timeline and its slot, and its log may grow past the position.
func TestRestoredFiles(t *testing.T) {
	const lostRow, newRow = "insert into accounts values (4)", "insert into accounts values (5)"
	for name, c := range map[string]struct {
		lost, after []string
		stop        string
	}{
		// With data checksums, the default of PostgreSQL 18, even the job's queries write to the log, and so advance
		// the position. The new row must follow it, or this would be the case "row skipped".
		"nothing lost":  {nil, []string{fmt.Sprintf(grow, 10000), newRow}, ""},
		"same LSN":      {[]string{lostRow}, []string{newRow}, "lacks the transaction"},
		"nothing since": {[]string{lostRow}, nil, "lacks the transaction"},
		"row skipped":   {[]string{fmt.Sprintf(grow, 2000)}, []string{newRow}, "has not seen"},
		"slot created again": {[]string{lostRow, fmt.Sprintf(grow, 2000)}, []string{fmt.Sprintf(grow, 500),
			"select pg_drop_replication_slot('feed')", "select pg_create_logical_replication_slot('feed', 'pgoutput')"},
			"slot that the job has not read"},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "same LSN" {
				tier.Full(t)
			}
			t.Parallel()
			s := newRemoteShop(t, servertest.StartPostgres(t), accounts)
			s.expect("table accounts")
			backup := s.server.Backup(t)
			s.origin.Exec(c.lost...)
			s.expect("table accounts")
			s.failOver(backup)
			s.origin.Exec(append(c.after, fmt.Sprintf(grow, 10000))...)
			if c.stop != "" {
				s.checkChange(s.run(), connectors.Diverged, c.stop, "--resnapshot accounts")
				s.expect("table accounts", "accounts")
			}
			s.origin.Exec("delete from accounts where id = 1")
			s.expect("table accounts")
		})
	}
}

// A copy is the only way to get a new slot at the very LSN of the old one.
func TestSlotReplacedAtThePosition(t *testing.T) {
	t.Parallel()
	s := newShop(t, accounts)
	s.source.InsertsOnly, s.source.Slot = true, s.Name
	s.build = func(j *sabot.Job) { s.write(s.table(j, "accounts")) } // appends, so duplicates would show
	replace := func(create string) {
		tier.Wait(t, "the slot to be released", func() bool {
			return s.Int("select count(*) from pg_replication_slots where active and database = current_database()") == 0
		})
		s.Exec(fmt.Sprintf("select pg_copy_logical_replication_slot('%s', '%[1]s_copy')", s.Name),
			fmt.Sprintf("select pg_drop_replication_slot('%s')", s.Name), fmt.Sprintf(create, s.Name),
			fmt.Sprintf("select pg_drop_replication_slot('%s_copy')", s.Name))
	}
	s.expect("table accounts")
	s.Exec("insert into accounts values (4)")
	s.expect("table accounts")
	s.Exec("insert into accounts values (5)")
	replace("select pg_copy_logical_replication_slot('%s_copy', '%[1]s')")
	s.expect("table accounts")
	replace("select pg_create_logical_replication_slot('%s', 'pgoutput')")
	s.checkChange(s.run(), connectors.Incomplete, "is ahead of the job")
}

// A snapshot that the slot has not reached cannot be read again, so nothing shows whether a restore has
// undone a part of it.
func TestRestoredBeforeSnapshot(t *testing.T) {
	tier.Full(t)
	for _, insertsOnly := range []bool{false, true} {
		s := newRemoteShop(t, servertest.StartPostgres(t), accounts+"create publication sabot_accounts for table accounts")
		s.source.InsertsOnly, s.source.Create = insertsOnly, false
		s.origin.Exec("select pg_create_logical_replication_slot('feed', 'pgoutput')")
		backup := s.server.Backup(t)
		s.origin.Exec("insert into accounts values (4)")
		s.expect("table accounts")
		s.failOver(backup)
		s.origin.Exec(fmt.Sprintf(grow, 10000), "insert into accounts values (5)")
		if !insertsOnly {
			s.expect("table accounts")
			continue
		}
		s.checkChange(s.run(), connectors.Diverged, "cannot rule out", "--resnapshot accounts")
		s.expect("table accounts union values (4, null, null::int)", "accounts")
	}
}

// A short run confirms its snapshot, so a restart of the server leaves no doubt about it.
func TestRestartAfterSnapshot(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newRemoteShop(t, servertest.StartPostgres(t), accounts+"create publication sabot_accounts for table accounts")
	s.source.InsertsOnly, s.source.Create = true, false
	s.origin.Exec("select pg_create_logical_replication_slot('feed', 'pgoutput')", "insert into accounts values (4)")
	s.expect("table accounts")
	tier.Wait(t, "the slot to be released", func() bool {
		return s.origin.Int("select count(*) from pg_replication_slots where active") == 0
	})
	s.server.Stop()
	if err := s.server.Resume(); err != nil {
		t.Fatal(err)
	}
	s.origin.Exec("insert into accounts values (5)")
	s.expect("table accounts")
}

func TestSourceRestoredFromDump(t *testing.T) {
	s := newShop(t, "select")
	server := postgres.Server(t)
	origin := server.Database(t)
	origin.Exec(accounts)
	t.Cleanup(origin.DropSlots)
	s.source.URL = origin.URL
	s.expect("values (1, 'a', 100), (2, 'a', 200), (3, 'b', 300)")
	restore := dump(t, server, origin)
	origin.Exec("delete from accounts where id = 1")
	s.expect("values (2, 'a', 200), (3, 'b', 300)")
	origin.DropSlots()
	restore(true)
	s.checkChange(s.run(), connectors.Diverged, "dump", "--resnapshot accounts")
	s.expect("values (1, 'a', 100), (2, 'a', 200), (3, 'b', 300)", "accounts")
}

func TestStandbyAsSource(t *testing.T) {
	t.Parallel()
	s := newRemoteShop(t, servertest.StartLatestPostgres(t), accounts)
	standby := s.server.Standby(t)
	replica := standby.Open(t, "postgres")
	s.source.URL = replica.URL
	// A standby creates a slot only once the primary has logged its open transactions.
	poke := func() { s.origin.Exec("select pg_log_standby_snapshot()") }

	err := s.run()
	if err == nil || !strings.Contains(err.Error(), "on the primary") {
		t.Fatalf("error is %v, want the SQL to run on the primary", err)
	}
	_, sql, _ := strings.Cut(err.Error(), ":\n\n")
	s.origin.Exec(sql)
	s.awaitReplay(standby)
	replica.Exec("alter system set max_slot_wal_keep_size = '1GB'", "select pg_reload_conf()")
	s.opt.HTTP = freeport.Must(t)
	job := s.start()
	s.mustReach(job, "table accounts", poke)
	tier.Wait(t, "the size of the slot's log", func() bool {
		return s.sourceMetric("sabot_retained_log_bytes") > 0
	})
	if limit := s.sourceMetric("sabot_retained_log_limit_bytes"); limit != 1<<30 {
		t.Errorf("the limit of the slot's log is %v", limit)
	}
	job.stop()
	s.opt.HTTP = ""
	s.origin.Exec("delete from accounts where id = 1")
	s.awaitReplay(standby)
	s.expect("table accounts")
	if !tier.IsFull() {
		return
	}

	// Without feedback, the primary removes catalog rows that the slot needs.
	replica.Exec("alter system set hot_standby_feedback = off", "alter system set wal_receiver_status_interval = '1s'", "select pg_reload_conf()")
	tier.Wait(t, "the primary to release the rows", func() bool {
		return s.origin.Int("select count(coalesce(xmin, catalog_xmin)) from pg_replication_slots") == 0
	})
	tier.Wait(t, "the slot to be invalidated", func() bool {
		s.origin.Exec("create table other ()", "drop table other", "vacuum pg_class")
		return replica.Int("select count(*) from pg_replication_slots where conflicting") == 1
	})
	replica.Exec("alter system reset hot_standby_feedback", "select pg_reload_conf()")
	s.checkChange(s.run(), connectors.Incomplete, "hot_standby_feedback", "--resnapshot accounts")
	s.origin.Exec("delete from accounts where id = 2")
	job = s.start("accounts")
	s.mustReach(job, "table accounts", poke)

	// The stream continues on the new timeline, and so does the position after a restart.
	standby.Promote(t)
	s.server.Stop()
	s.origin = replica
	s.origin.Exec("insert into accounts values (4)")
	s.mustReach(job, "table accounts", func() {})
	job.stop()
	standby.Stop()
	if err := standby.Resume(); err != nil {
		t.Fatal(err)
	}
	s.origin.Exec("insert into accounts values (5)")
	s.expect("table accounts")
}

// The job runs while the primary is replaced ten times. Every second standby lacks the last transfers. No
// reader sees a wrong total, and the balances end up exact, if need be after a resnapshot.
func TestTransfersThroughPromotions(t *testing.T) {
	tier.Full(t)
	s := newRemoteShop(t, servertest.StartLatestPostgres(t), `create table accounts (id int primary key, bank text, cents int);
		insert into accounts select i, 'b' || i % 7, 100 from generate_series(1, 100) i`)
	s.build = s.sum
	s.expect(totalsQuery)
	s.Exec(recordTotals)
	random := rand.New(rand.NewPCG(1, 2))
	transfer := func() {
		for range 20 {
			s.origin.Exec(fmt.Sprintf("update accounts set cents = cents - %d where id = %d; "+
				"update accounts set cents = cents + %[1]d where id = %[3]d", 1+random.IntN(50), 1+random.IntN(100), 1+random.IntN(100)))
		}
	}
	job := s.start()
	for round := range 10 {
		standby, loses := s.server.Standby(t), round%2 == 1
		s.synchronizeSlot(standby, transfer)
		if loses {
			standby.Stop()
			transfer()
			s.mustReach(job, totalsQuery, func() {})
		} else {
			transfer()
			s.awaitReplay(standby)
		}
		s.failOver(standby)
		transfer()
		s.origin.Exec(fmt.Sprintf(grow, 5000))
		if loses {
			s.checkChange(s.reach(job, totalsQuery, func() {}), connectors.Diverged, "--resnapshot accounts")
			job = s.start("accounts")
		}
		s.mustReach(job, totalsQuery, func() {})
	}
	s.same("select distinct total from seen", "select 10000")
}

package postgres_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// While a table is locked, another sink keeps up on the same lane. The locked table then gets the
// waiting checkpoints in one transaction.
func TestLockedTable(t *testing.T) {
	s := newShop(t, accounts)
	s.build = func(j *sabot.Job) {
		rows := s.table(j, "accounts")
		s.write(rows, "id")
		rows.Sink("other", &postgres.Sink{URL: s.URL, Table: "other", Key: []string{"id"}, Create: true})
	}
	s.expect("table accounts")
	s.Exec(`create table commits (x xid8 primary key);
		create function note() returns trigger language plpgsql as $$ begin
			insert into commits values (pg_current_xact_id()) on conflict do nothing; return null; end $$;
		create trigger note after insert or update or delete on result execute function note()`)
	lock := s.For(t)
	lock.Exec("begin", "lock table result")

	job, opt := sabot.NewJob("shop"), s.opt
	s.build(job)
	opt.UntilIdle, opt.Lanes, opt.Checkpoint = false, 1, 20*time.Millisecond
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		if _, err := run.Run(ctx, job, opt); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	})
	follows := func(table string) func() bool {
		differences := fmt.Sprintf("(table accounts except table %s) union (table %[1]s except table accounts)", table)
		return func() bool { return len(s.Rows(differences)) == 0 }
	}
	for i := range 40 { // enough for a compaction of the waiting rows
		s.Exec(fmt.Sprintf(`update accounts set cents = %d where id = 1; delete from accounts where id > 1;
			insert into accounts values (2 + %[1]d %% 3, 'c', %[1]d)`, i))
		tier.Wait(t, "the other table", follows("other"))
	}
	lock.Exec("commit")
	tier.Wait(t, "the table that was locked", follows("result"))
	if n := s.Int("select count(*) from commits"); n != 2 {
		t.Errorf("the sink has committed %d transactions, want the blocked one and one more", n)
	}
}

// A lock that stays ends a run with UntilIdle, and the next run writes the rows.
func TestLockEndsARunUntilIdle(t *testing.T) {
	tier.Full(t)
	s := newShop(t, accounts)
	s.build = func(j *sabot.Job) { s.write(s.table(j, "accounts"), "id") }
	s.expect("table accounts")
	s.Exec("update accounts set cents = cents + 1")
	lock := s.For(t)
	lock.Exec("begin", "lock table result")
	if err := s.run(); sabot.KindOf(err) != sabot.Retry || !strings.Contains(err.Error(), "lock timeout") {
		t.Fatalf("the run has ended with %v, want an outage", err)
	}
	lock.Exec("commit")
	s.expect("table accounts")
}

// So does a transaction that keeps the first snapshot from beginning.
func TestOpenTransactionEndsARunUntilIdle(t *testing.T) {
	tier.Full(t)
	s := newShop(t, accounts)
	other := s.For(t)
	other.Exec("begin", "create table other (id int)")
	if err := s.run(); sabot.KindOf(err) != sabot.Retry || !strings.Contains(err.Error(), "open transactions") {
		t.Fatalf("the run has ended with %v, want an outage", err)
	}
	other.Exec("commit")
	s.expect("table accounts")
}

// So does a lock on the source's table before the first copy. Afterwards, the job needs only the log and the
// catalog, so it catches up in spite of the lock.
func TestSourceLockEndsARunUntilIdle(t *testing.T) {
	tier.Full(t)
	for _, resumed := range []bool{false, true} {
		t.Run(fmt.Sprint("resumed ", resumed), func(t *testing.T) {
			t.Parallel()
			// The lock would keep the snapshots of other tests on its server from beginning.
			s := newShopOn(t, servertest.StartLatestPostgres(t), accounts)
			if resumed {
				s.expect("table accounts")
			}
			s.Exec("update accounts set cents = cents + 1")
			lock := s.For(t)
			lock.Exec("begin", "lock table accounts")
			err := s.run()
			isOutage := sabot.KindOf(err) == sabot.Retry && strings.Contains(err.Error(), "lock timeout")
			if isOutage == resumed || isOutage != (err != nil) {
				t.Fatalf("the run has ended with %v", err)
			}
			lock.Exec("commit")
			if resumed {
				s.same("table result", "table accounts")
			}
			s.expect("table accounts")
		})
	}
}

package postgres

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// newSlowCopy returns a rig that has copied the table beat, and is copying big. The table late is next.
// The definition follows the name of late.
func newSlowCopy(t *testing.T, server *servertest.Postgres, late string) *mirrorRig {
	m := newMirrorRig(t, server, "create table beat (id int primary key)",
		"create table big (id int primary key, v int); insert into big select i, 0 from generate_series(1, 1500) i",
		"create table late (unused text, id int primary key, v int) "+late,
		"insert into late select repeat('x', 100), i, 0 from generate_series(1, 2000) i; analyze")
	m.maxRows = 2
	m.stall("big")
	return m
}

// takeTurn changes all tables, and lets the log advance to these changes.
func (m *mirrorRig) takeTurn() {
	m.t.Helper()
	m.Exec("update big set v = v + 1 where id % 500 = 1", "update late set v = v + 1 where id % 500 = 1")
	m.probe(20 * time.Millisecond)
	if !m.table("big").copying() {
		m.t.Fatal("the copy has ended before its turn")
	}
}

// streams returns how often the server has begun to decode the log of a slot.
func streams(server *servertest.Postgres) int {
	return strings.Count(server.Log(), "starting logical decoding for slot")
}

func (m *mirrorRig) slotHasReached(at string) bool {
	return m.Int(fmt.Sprintf(`select count(*) from pg_replication_slots
		where slot_type = 'logical' and not temporary and confirmed_flush_lsn >= '%s'`, at)) == 1
}

func (m *mirrorRig) endOfLog() string {
	return strings.Trim(m.Rows("select pg_current_wal_insert_lsn()::text")[0], `"`)
}

// The server describes late while the feed still ignores that table, and never again.
func TestTurnsOfACopyShareOneStream(t *testing.T) {
	t.Parallel()
	own := servertest.StartPostgres(t)
	m := newSlowCopy(t, own, "")
	began := m.endOfLog()
	for turns := 0; turns < 3 || !m.slotHasReached(began); turns++ {
		m.takeTurn() // It fails if the slot stands still until the copy ends.
	}
	m.expect()
	m.Exec("update late set v = -1 where id % 7 = 0", "delete from big where id % 9 = 0")
	m.expect()
	if n := streams(own); n != 1 {
		t.Errorf("the server has begun to decode its log %d times, want once", n)
	}
}

func TestPausedStreamSendsStatusMessages(t *testing.T) {
	t.Parallel()
	own := servertest.StartPostgres(t)
	m := newSlowCopy(t, own, "")
	m.takeTurn()
	// The feed now waits in its copy, because the rig reads nothing.
	replyTime := func() string { return strings.Join(m.Rows("select reply_time::text from pg_stat_replication"), "") }
	for range 2 {
		before := replyTime()
		tier.Wait(t, "a status message", func() bool { return replyTime() != before })
	}
	m.expect()
}

// A copy that the job holds up for long must not hold up a shutdown or a checkpoint of the server.
func TestLongPauseReleasesTheSlot(t *testing.T) {
	tier.Full(t) // It waits for maxPause.
	t.Parallel()
	m := newSlowCopy(t, servertest.StartPostgres(t), "")
	m.takeTurn()
	tier.Wait(t, "the slot to be released", func() bool {
		return m.Int("select count(*) from pg_replication_slots where active") == 0
	})
	m.Exec("update big set v = -1 where id % 7 = 0")
	m.expect()
}

// The server names a partition only at its first change, which the feed has ignored.
func TestNewPartitionedTableGetsANewStream(t *testing.T) {
	t.Parallel()
	own := servertest.StartPostgres(t)
	m := newSlowCopy(t, own, `partition by hash (id); create schema parts;
		create table parts.late partition of late for values with (modulus 1, remainder 0)`)
	m.takeTurn()
	m.takeTurn()
	m.expect()
	m.Exec("update late set v = -1 where id % 7 = 0")
	m.expect()
	if n := streams(own); n != 2 {
		t.Errorf("the server has begun to decode its log %d times, want twice", n)
	}
}

func TestCrashOfTheServerDuringACopyCostsNoSnapshot(t *testing.T) {
	t.Parallel()
	own := servertest.StartPostgres(t)
	m := newSlowCopy(t, own, "")
	m.takeTurn()
	for copied := len(m.table("big").rows); len(m.table("big").rows) == copied; { // into the next snapshot
		if _, err := m.step(); err != nil {
			t.Fatal(err)
		}
	}
	m.stop()
	own.Stop()
	if err := own.Resume(); err != nil {
		t.Fatal(err)
	}
	m.maxRows = 1000
	m.expect()
	for _, r := range m.tables {
		if r.copies > 0 {
			t.Errorf("table %s was copied again", r.Name)
		}
	}
}

// The lost change has reached the job only in the snapshot of a table that did not follow the log yet.
func TestRestoreThatUndoesACopiedRowIsNoticed(t *testing.T) {
	t.Parallel()
	own := servertest.StartPostgres(t)
	m := newSlowCopy(t, own, "")
	m.takeTurn()
	m.stop()
	backup := own.Backup(t)
	m.Exec("update late set v = 42 where id = 2")
	m.maxRows = 1000
	m.expect()
	m.stop()
	backup.Replace(t, own)
	defer own.Replace(t, backup) // The rig's cleanup needs a server after the backup has stopped.
	m.Exec("create schema other; create table other.filler as select generate_series(1, 100000)")
	var err error
	tier.Wait(t, "the feed to fail", func() bool {
		_, err = m.step()
		return err != nil
	})
	if change, ok := errors.AsType[*connectors.ChangeError](err); !ok || change.Kind != connectors.Diverged {
		t.Errorf("the error is %v, want one for a log that has diverged", err)
	}
}

// stallStream fills the buffers of the stream, which the rig does not read.
func (m *mirrorRig) stallStream(table string) {
	m.t.Helper()
	tier.Wait(m.t, "full buffers", func() bool {
		m.Exec("insert into " + table + " select n + i from generate_series(1, 1000) i, " +
			"(select coalesce(max(id), 0) from " + table + ") last(n)")
		return m.Int(`select count(*) from pg_stat_replication join pg_stat_activity using (pid)
			where wait_event = 'WalSenderWriteData' and pg_current_wal_lsn() - sent_lsn > 16e6`) > 0
	})
}

func TestStalledStreamDoesNotHoldUpTheServer(t *testing.T) {
	const wide = `create table wide (id int primary key, body text default repeat('x', 4000));
		alter table wide alter body set storage plain`
	// The checkpoint waits until the process of the stream has released the slot.
	invalidate := func(m *mirrorRig, _ *servertest.Postgres) {
		m.Exec("alter system set max_slot_wal_keep_size = '1MB'", "select pg_reload_conf()")
		tier.Wait(m.t, "the slot to be invalidated", func() bool {
			m.Exec("create table filler (); drop table filler", "select pg_switch_wal()",
				"set statement_timeout = '20s'", "checkpoint")
			return m.Int("select count(*) from pg_replication_slots where wal_status = 'lost' and not active") == 1
		})
	}
	shutDown := func(m *mirrorRig, own *servertest.Postgres) {
		own.ShutDown(m.t, 20*time.Second)
		if err := own.Resume(); err != nil {
			m.t.Fatal(err)
		}
		m.expect()
	}
	for name, c := range map[string]struct {
		isPaused bool
		end      func(*mirrorRig, *servertest.Postgres)
	}{
		"checkpoint":               {false, invalidate},
		"shutdown":                 {false, shutDown},
		"checkpoint during a copy": {true, invalidate},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			own := servertest.StartPostgres(t)
			m := newMirrorRig(t, own, wide, "create table beat (id int primary key)")
			m.comparesOnly = []string{"id"}
			if c.isPaused {
				m.Exec(bigTable, "analyze")
				m.maxRows = 2
				m.stall("big")
				m.probe(20 * time.Millisecond)
			} else {
				m.expect()
			}
			m.stallStream("wide")
			c.end(m, own)
		})
	}
}

// The writes to the reader's state cannot be undone once their chunk waits for the job.
func TestStreamThatEndsUnderBackpressureKeepsItsChunk(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), "create table t as select generate_series(1, 500) n",
		"alter table t replica identity full")
	m.maxRows = 10
	m.expect()
	m.Exec("delete from t where n <= 400")
	m.awaitFullQueue()
	m.Exec("select pg_terminate_backend(active_pid) from pg_replication_slots where database = current_database()")
	time.Sleep(4 * statusInterval) // Nothing shows that a status has failed. Too short a time only weakens the test.
	m.expect()
	if n := m.table("t").copies; n > 0 {
		t.Errorf("the table has been copied again %d times", n)
	}
}

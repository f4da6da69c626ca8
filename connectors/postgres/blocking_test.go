package postgres

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestWhichObservationsMakeAReadGiveWay(t *testing.T) {
	quiet, vacuum := observation{replayed: 1}, observation{vacuumWaits: true}
	waitsAt := func(at int64) observation { return observation{replayed: at, replayWaits: true} }
	for name, c := range map[string]struct {
		seen []observation
		want int // the index of the first that makes it give way, or -1
	}{
		"lock":                     {[]observation{{lockWaits: true}}, 0},
		"brief waits of a vacuum":  {[]observation{vacuum, quiet, vacuum}, -1},
		"lasting wait of a vacuum": {[]observation{quiet, vacuum, vacuum}, 2},
		"replay that lags":         {[]observation{quiet, waitsAt(2), waitsAt(3)}, -1},
		"replay that stops":        {[]observation{quiet, waitsAt(1), waitsAt(1)}, 2},
	} {
		var last observation
		got := -1
		for i, o := range c.seen {
			if o.isBlocking(last) && got < 0 {
				got = i
			}
			last = o
		}
		if got != c.want {
			t.Errorf("%s: the read gives way at observation %d, want %d", name, got, c.want)
		}
	}
}

// whileStalled calls hinder while a one-off query of the table t waits for its consumer. The query must give way.
func whileStalled(t *testing.T, db *servertest.Database, url string, hinder func()) {
	t.Helper()
	resumed, failure := make(chan struct{}), make(chan error, 1)
	resume := sync.OnceFunc(func() { close(resumed) })
	defer resume()
	go func() {
		stall := func() bool { <-resumed; return true }
		_, err := readCurrent(t.Context(), Source{URL: url, Table: "t"}, connectors.OpenRequest{}, stall)
		failure <- err
	}()
	tier.Wait(t, "the read to stall", func() bool {
		return db.Int(`select count(*) from pg_stat_activity where datname = current_database()
			and wait_event = 'ClientWrite'`) > 0
	})
	hinder()
	resume()
	if err := <-failure; !errors.Is(err, connectors.ErrGaveWay) {
		t.Errorf("the error is %v, want ErrGaveWay", err)
	}
}

// Only the superuser can see what other sessions wait for.
var readers = []string{"postgres", "modest"}

func TestReadsGiveWayToAVacuum(t *testing.T) {
	t.Parallel()
	own := servertest.StartPostgres(t) // The snapshots of other tests would leave nothing to freeze.
	own.Database(t).Exec("create role modest login")
	for _, user := range readers {
		db := own.Database(t)
		db.Exec(wideRows, "grant select on t to modest")
		whileStalled(t, db, strings.Replace(db.URL, "postgres@", user+"@", 1), func() {
			db.Exec("set statement_timeout = '1min'", "vacuum freeze t")
		})
	}
}

func TestReadsGiveWayToTheReplayOnAStandby(t *testing.T) {
	t.Parallel()
	own := servertest.StartPostgres(t)
	primary := own.Database(t)
	primary.Exec("create role modest login", wideRows, "grant select on t to modest", "create table other (n int)",
		"alter system set max_standby_streaming_delay = -1")
	standby := own.Standby(t).Open(t, primary.Name)
	standby.Exec("alter system set hot_standby_feedback = off", "select pg_reload_conf()")
	for _, user := range readers {
		for _, conflict := range [][]string{
			{"alter table t alter id drop not null"},
			{"insert into other values (1)", "delete from other", "vacuum (truncate off) other"},
		} {
			tier.Wait(t, "the feedback to end", func() bool {
				return primary.Int(`select count(backend_xmin) + (select count(xmin) from pg_replication_slots)
					from pg_stat_replication`) == 0
			})
			whileStalled(t, standby, strings.Replace(standby.URL, "postgres@", user+"@", 1), func() {
				primary.Exec(conflict...)
				primary.Exec("comment on table other is 'flushed'")
				end := primary.Int("select (pg_current_wal_flush_lsn() - '0/0')::bigint")
				tier.Wait(t, fmt.Sprint("the replay of ", conflict), func() bool {
					return standby.Int("select (pg_last_wal_replay_lsn() - '0/0')::bigint") >= end
				})
			})
		}
	}
}

// Each restart of a job that is killed again and again would otherwise take one of max_wal_senders.
func TestSnapshotThatWaitsEndsWithItsConnection(t *testing.T) {
	t.Parallel()
	db := servertest.StartPostgres(t).Database(t)
	db.For(t).Exec("begin; select txid_current()")
	f := &feed{db: database{url: db.URL}, application: "sabot test"}
	conn, err := f.replication(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	f.idle.Store(conn)
	socket, ended := silence.Of(conn.Conn()).Conn.(*net.TCPConn), make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = f.beginSnapshot(t.Context(), nil, true) // It can only fail.
	}()
	slots := func() int64 { return db.Int("select count(*) from pg_replication_slots") }
	tier.Wait(t, "the slot", func() bool { return slots() == 1 })
	// After Close, the driver would cancel the command, which a killed process cannot.
	if err := socket.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	tier.Wait(t, "the end of the slot", func() bool { return slots() == 0 })
	<-ended
}

func TestRangesFollowThePaceOfTheJob(t *testing.T) {
	t.Parallel()
	f := newMirrorRig(t, server.Get(t), users).connectedFeed()
	f.maxRows = defaultRows
	if err := f.verify(t.Context(), f.queries, f.tables); err != nil {
		t.Fatal(err)
	}
	table := f.tables[0]
	table.catalog.Rows = 0 // The width of a row does not count then.
	for _, turn := range []struct{ taken, want int }{{0, 32768}, {8000, 500}, {10, minRangeRows}, {1e7, 32768}} {
		table.at.Copied += int64(turn.taken)
		if got := f.newTableCopy(t.Context(), table).rangeRows; got != turn.want {
			t.Errorf("after a turn of %d rows, a range has %d, want %d", turn.taken, got, turn.want)
		}
	}
}

// These connections stand for those of a suspended process, because nothing watches them.
func TestServerEndsTheReadsOfASuspendedProcess(t *testing.T) {
	tier.Full(t) // It waits for a minute.
	t.Parallel()
	db := server.Get(t).Database(t)
	db.Exec(wideRows)
	for _, sql := range []string{"table public.t", "select from public.t limit 1"} {
		conn, err := database{url: db.URL}.connect(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer closeNow(conn)
		if _, err := conn.Exec(t.Context(), "begin"); err != nil {
			t.Fatal(err)
		}
		if _, err := (boundQuery{sql: sql}).start(t.Context(), conn.PgConn(), ""); err != nil {
			t.Fatal(err)
		}
	}
	db.Exec("set lock_timeout = '3min'", "drop table t")
}

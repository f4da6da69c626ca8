package postgres

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// keylessTable has duplicates, large values, and an excluded column. The server can send all of its rows at
// once, so it is not locked during its copy.
const keylessTable = `create type mood as enum ('sad', 'ok');
	create table big (unused int, n int, password text default 'hunter2', doc text, mood mood default 'ok',
		twice int generated always as (2 * n) stored);
	alter table big replica identity full, alter doc set storage external;
	insert into big (n) select i % 400 from generate_series(1, 1200) i; analyze big`

// newKeylessCopy returns a rig that has copied the table beat, and is copying big.
func newKeylessCopy(t *testing.T, server *servertest.Postgres) *mirrorRig {
	m := newMirrorRig(t, server, "create table beat (id int primary key)", keylessTable)
	m.comparesOnly = []string{"id", "n", "doc", "mood", "twice"}
	m.maxRows = 2
	m.stall("big")
	return m
}

func TestLogTakesTurnsWithACopyWithoutAKey(t *testing.T) {
	t.Parallel()
	own := servertest.StartPostgres(t)
	m := newKeylessCopy(t, own)
	began := m.endOfLog()
	for turns := 0; turns < 3 || !m.slotHasReached(began); turns++ {
		m.Exec("update big set n = n + 1 where n % 100 = 1", "delete from big where n = 399 - "+fmt.Sprint(turns),
			"insert into big (n, doc) values (7, repeat('x', 9000)), (7, null)")
		m.probe(20 * time.Millisecond)
		if !m.table("big").copying() {
			t.Fatal("the copy has ended before the slot has moved")
		}
	}
	m.stop() // Only one goroutine may use the state.
	state, entries := m.table("big").state, 0
	state.Rewind()
	err := state.Scan(t.Context(), func(key []byte, e connectors.StateEntry) error {
		if key[0] == 's' {
			entries++
		}
		if bytes.Contains(e.Value, []byte(excludedText)) {
			t.Fatal("the state has an excluded value")
		}
		return nil
	})
	if err != nil || entries == 0 {
		t.Fatalf("the spool has %d entries, and the error is %v", entries, err)
	}
	if n := streams(own); n != 1 {
		t.Errorf("the server has begun to decode its log %d times, want once", n)
	}
	m.maxRows = 1000
	m.expect()
}

func TestSlotFollowsAFirstCopyWithoutAKey(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, servertest.StartPostgres(t), "create table big as select generate_series(1, 20000) id, 0 v",
		"alter table big replica identity full")
	m.maxRows = 10
	m.stall("big")
	m.Exec("delete from big where id in (2, 19998)")
	written := m.endOfLog()
	m.copyUntil(m.Database, "the slot has moved", func() bool { return m.slotHasReached(written) })
	m.expect()
	if n := m.table("big").copies; n > 0 {
		t.Errorf("the copy has started over %d times", n)
	}
}

// Whatever happens to a table without a key during its copy, it ends up equal to its source. Only DDL or a
// restart makes the copy start over.
func TestRandomChangesDuringACopyWithoutAKey(t *testing.T) {
	writes := []string{
		"insert into big (n) select N from generate_series(1, 3)", "delete from big where n % 97 = N",
		"delete from big where ctid = (select min(ctid) from big where n = N)", "update big set n = n + 1 where n % 89 = N",
		"update big set doc = repeat('N', 3000) where n = N", "update big set mood = 'sad' where doc is not null",
		"insert into big (n) values (-1); delete from big where n = -1",
	}
	disturbances := []string{
		"alter type mood add value if not exists 'new'", "update big set mood = enum_last(mood) where n % 50 = N",
		"alter table big drop if exists unused", "alter table big add if not exists more int default N",
		"truncate big; insert into big (n) select generate_series(1, 300)", "vacuum full big", "restart",
	}
	t.Parallel()
	for seed := range uint64(tier.Scale(4, 40)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			random, statements := rand.New(rand.NewPCG(seed, 0)), writes
			if seed%2 == 1 {
				statements = append(disturbances[:len(disturbances):len(disturbances)], writes...)
			}
			m := newKeylessCopy(t, server.Get(t))
			for range 8 {
				for range 3 {
					sql := strings.ReplaceAll(statements[random.IntN(len(statements))], "N", fmt.Sprint(random.IntN(50)))
					t.Log(sql)
					if sql == "restart" {
						m.stop()
					} else {
						m.Exec(sql)
					}
				}
				// The rounds reach into the rows of the spool, too.
				for began := time.Now(); time.Since(began) < minProbedTurn; time.Sleep(2 * time.Millisecond) {
					if _, err := m.step(); err != nil {
						t.Fatal(err)
					}
				}
				if prober, ok := m.reader.(connectors.EndProber); ok {
					prober.ProbeEnd()
				}
			}
			m.expect()
			if n := m.table("big").copies; n > 0 && seed%2 == 0 {
				t.Errorf("the copy has started over %d times", n)
			}
		})
	}
}

// An update of a row without a key is a delete and an insert. If the stream ended between the two, it would
// repeat the delete, and remove a duplicate of the row.
func TestUpdateWithoutAKeyIsNeverHalfDelivered(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), "create type mood as enum ('sad')",
		"create table t (n int, mood mood); alter table t replica identity full",
		"insert into t values (1, 'sad'), (1, 'sad')",
		"create table other (id int primary key, n int); insert into other values (1, 1)",
		"create table third (id int primary key, n int)", "create table filler (id int primary key)")
	m.maxRows = 2
	m.expect()
	m.Exec("insert into t values (2, 'sad')")
	m.expect()
	// The reader waits for the rig, so it does not see the DDL early. The first change of third makes it
	// verify that table, and the new label then makes it verify all tables.
	m.Exec("insert into filler select generate_series(1, 100)")
	m.awaitFullQueue()
	m.Exec("alter type mood add value 'ok'", "insert into third values (1, 1)",
		"update t set mood = 'ok' where ctid = (select min(ctid) from t)",
		"alter table other alter n type int using -n")
	m.expect()
}

// A table that needs a new copy every hour must not keep a longer copy from ever ending.
func TestCopyWithoutAKeyOutlastsTheNewCopyOfAnother(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), "create table beat (id int primary key)",
		"create table other (id int primary key, n int); insert into other values (1, 1)", keylessTable)
	m.comparesOnly, m.maxRows = []string{"id", "n"}, 2
	m.stall("big")
	m.Exec("delete from big where n = 1; alter table other alter n type int using -n; delete from big where n = 2")
	m.probe(20 * time.Millisecond)
	if !m.table("big").copying() {
		t.Fatal("the copy has ended before the log has had a turn")
	}
	m.expect()
	if n := m.table("big").copies; n > 0 {
		t.Errorf("the copy has started over %d times", n)
	}
}

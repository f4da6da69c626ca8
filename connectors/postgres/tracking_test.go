package postgres

import (
	"strings"
	"testing"
)

// A partition's rows are corrected by its bounds. The backlog has changes of the partitions that are gone.
func TestPartitionsAreRepaired(t *testing.T) {
	const ranges = `create table t (k TYPE, id int, n int, primary key (k, id)) partition by range (k);
		create table a partition of t for values from (minvalue) to (LOW);
		create table b partition of t for values from (LOW) to (HIGH) partition by hash (id);
		create table b0 partition of b for values with (modulus 2, remainder 0);
		create table b1 partition of b for values with (modulus 2, remainder 1);
		create table c partition of t for values from (HIGH) to (maxvalue);
		insert into t select k::TYPE, i, 0 from unnest(array[LEAST, LOW, HIGH]) k, generate_series(1, 150) i`
	schemas := map[string]string{
		"integers": strings.NewReplacer("TYPE", "int", "LEAST", "-9", "LOW", "-5", "HIGH", "7").Replace(ranges),
		"times": strings.NewReplacer("TYPE", "timestamptz", "LEAST", "'-infinity'", "LOW", "'2024-01-01'",
			"HIGH", "'2024-01-01 00:00:00.000001'").Replace(ranges),
		"lists": `create table t (k text, id int, n int, primary key (k, id)) partition by list (k);
			create table a partition of t for values in ('it''s', 'a, b', null);
			create table b partition of t for values in ('b') partition by hash (id);
			create table b0 partition of b for values with (modulus 2, remainder 0);
			create table b1 partition of b for values with (modulus 2, remainder 1);
			create table c partition of t for values in ('MAXVALUE');
			insert into t select k, i, 0 from unnest(array['it''s', 'a, b', 'b', 'MAXVALUE']) k, generate_series(1, 150) i`,
	}
	for name, schema := range schemas {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMirrorRig(t, server.Get(t), schema)
			if name == "times" { // the rig compares texts, and the two sides spell times differently
				m.comparesOnly = []string{"id", "n"}
			}
			m.expect()
			m.stop()
			m.Exec("update t set n = 1 where id < 9", "drop table a", "truncate b0", "update t set n = 2 where id = 1")
			m.expect()
			bound := m.Rows("select pg_get_expr(relpartbound, oid) from pg_class where relname = 'c'")[0]
			bound = strings.Trim(bound, `"`)
			m.Exec("alter table t detach partition c", "create schema away", "alter table c set schema away")
			m.expect()
			m.Exec("update away.c set n = 3", "alter table t attach partition away.c "+bound)
			m.expect()
			if n := m.table("t").copies; n > 0 {
				t.Errorf("the table was copied %d more times", n)
			}
		})
	}
}

// A partition has had wider bounds than the reader has ever seen, and a default partition costs no copy either.
func TestPartitionWithUnseenBounds(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), `create table t (k int primary key) partition by range (k);
		create table a partition of t for values from (0) to (10);
		create table b partition of t for values from (10) to (20);
		create table rest partition of t default; insert into t values (1), (10), (99)`)
	m.expect()
	m.stop()
	m.Exec("alter table t detach partition b", "alter table t attach partition b for values from (10) to (40)",
		"insert into t values (25), (35)", "drop table b", "create table c partition of t for values from (20) to (30)",
		"insert into t values (26)")
	m.expect()
	m.Exec("drop table rest")
	m.expect()
	if n := m.table("t").copies; n > 0 {
		t.Errorf("the table was copied %d more times", n)
	}
}

// A table without a key keeps its duplicates, through restarts and a new column.
func TestTableWithoutKey(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), `create table t (a int, b text, c numeric(5, 2), d int[]);
		alter table t replica identity full; alter table t alter b set storage external;
		insert into t select i % 3, null, 1.5, '{1}' from generate_series(1, 250) i;
		insert into t values (7, repeat('x', 5000), null, null), (null, null, null, null)`)
	m.comparesOnly = []string{"a", "b", "c"}
	m.expect()
	m.stop()
	m.Exec("delete from t where ctid in (select ctid from t where a = 1 limit 5)", "update t set a = 8 where a = 7",
		"alter table t add e int", "update t set e = 1 where a = 2 or a is null", "insert into t select * from t")
	m.expect()
	m.Exec("delete from t where a = 0")
	m.expect()
	if n := m.table("t").copies; n > 0 {
		t.Errorf("the table was copied %d more times", n)
	}
	m.Exec("alter table t drop d", "delete from t where a = 2")
	m.expect()
}

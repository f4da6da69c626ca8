package postgres

import (
	"fmt"
	"testing"
)

func (m *mirrorRig) repair(table string, keys ...[]string) {
	r := m.table(table)
	r.Position = r.Source.Capabilities().Capture.Repair(r.Position, keys)
}

func TestRepairReplacesOnlyItsKeys(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), `create extension citext; create type mood as enum ('sad', 'ok');
		create table a (id int primary key, s text); insert into a select i, i from generate_series(1, 1000) i;
		create table b (name citext, m mood, day date, code char(3), s text, primary key (name, m, day, code));
		insert into b values ('Ann', 'ok', '2024-02-29', 'x', 'right'), ('it''s', 'sad', '2024-03-01', 'y', 'right')`)
	m.expect()
	m.stop()

	a, b := m.table("a").rows, m.table("b").rows
	keys := [][]string{{"2000"}, {"no number"}, {"1", "2"}, {}}
	a["2000"] = map[string]string{"id": "2000"}
	for id := 1; id <= 250; id++ { // more than a chunk of each kind
		delete(a, fmt.Sprint(id))
		a[fmt.Sprint(-id)] = map[string]string{"id": fmt.Sprint(-id)}
		keys = append(keys, []string{fmt.Sprint(id)}, []string{fmt.Sprint(-id)})
	}
	a["999"]["s"] = "not repaired"
	m.repair("a", keys[:100]...)
	m.repair("a", keys[100:]...)

	b["it's|sad|2024-03-01|y  "]["s"] = "wrong"
	b["ann|ok|2024-02-29|x  "] = b["Ann|ok|2024-02-29|x  "]
	delete(b, "Ann|ok|2024-02-29|x  ")
	m.repair("b", []string{"it's", "sad", "2024-03-01", "y  "}, []string{"ann", "ok", "2024-02-29", "x  "},
		[]string{"a\x00", "ok", "2024-02-29", "x"})

	m.Exec("update a set s = 'new' where id in (1, 500); delete from a where id = 2; insert into a values (-1, 'new')")
	m.catchUp()
	if s := a["999"]["s"]; s != "not repaired" || m.table("a").copies+m.table("b").copies > 0 {
		t.Errorf("the repair has read other rows: %q", s)
	}
	a["999"]["s"] = "999"
	m.expect()
}

func TestRepairOfTooManyKeysCopiesAgain(t *testing.T) {
	t.Parallel()
	m := newMirrorRig(t, server.Get(t), "create table a (day date primary key); insert into a values ('2024-01-01')")
	m.expect()
	m.stop()
	clear(m.table("a").rows)
	m.repair("a", make([][]string, 10_001)...)
	m.expect()
	if copies := m.table("a").copies; copies != 1 {
		t.Errorf("the table was copied %d times", copies)
	}
}

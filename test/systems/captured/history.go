package captured

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// tables lists the table variants: default replica identity, full replica identity, no key, and
// partitioned.
var tables = []string{"plain", "plain", "whole", "bag", "parted"}

// History generates SQL that creates and changes the tables of a query.
type History struct {
	Rand   *rand.Rand
	Tables []string
	names  int
}

// Create returns the statements that create and fill the tables.
func (h *History) Create() string {
	const columns = "id int, k bigint, v int, s text, at timestamptz not null default clock_timestamp(), unread int"
	var sql []string
	for _, t := range h.Tables {
		sql = append(sql, fmt.Sprintf(map[string]string{
			"plain": "create table plain (%s, primary key (id))",
			"whole": "create table whole (%s, primary key (id)); alter table whole replica identity full",
			"bag":   "create table bag (%s); alter table bag replica identity full",
			"parted": `create table parted (%s, primary key (id)) partition by range (id);
				create table low partition of parted for values from (0) to (8);
					create table high partition of parted default`,
		}[t], columns), "alter table "+t+" alter s set storage external")
		for range h.Rand.IntN(12) {
			sql = append(sql, h.insert(t))
		}
	}
	return strings.Join(sql, "; ")
}

func (h *History) number() string { return pick(h.Rand, "0", "1", "2", "3", "4", "5", "7", "null") }

// text returns a string. Long strings are TOASTed, so that the log omits them from updates.
func (h *History) text() string {
	return pick(h.Rand, "''", "'a'", "'Köln'", "null", "repeat('x', 2100)", "repeat('y', 2100)")
}

func (h *History) insert(table string) string {
	return fmt.Sprintf("insert into %s (id, k, v, s) select %d, %s, %s, %s from generate_series(1, %d) "+
		"on conflict do nothing", table, h.Rand.IntN(16), h.number(), h.number(), h.text(), 1+h.Rand.IntN(2))
}

// Transaction returns the statements of a transaction that may span tables.
func (h *History) Transaction() string {
	var sql []string
	for range 1 + h.Rand.IntN(6) {
		t, row := pick(h.Rand, h.Tables...), h.Rand.IntN(16)
		where := fmt.Sprintf(" where id %% 4 = %d", row%4)
		statement := pick(h.Rand, h.insert(t), h.insert(t), h.insert(t), h.insert(t),
			"update "+t+" set v = "+h.number()+where,
			"update "+t+" set k = v, v = k, at = clock_timestamp()"+where,
			"update "+t+" set s = "+h.text()+where,
			"update "+t+" set unread = "+h.number(),
			fmt.Sprintf("update %s set id = %d where id = (select min(id) from %[1]s) and %[2]d not in (select id "+
				"from %[1]s)", t, row),
			"delete from "+t+where)
		switch h.Rand.IntN(40) {
		case 0:
			statement = "truncate " + t
		case 1, 2:
			statement = "savepoint p; " + statement + "; rollback to p"
		case 3, 4:
			statement = "savepoint p; " + statement + "; release p"
		}
		sql = append(sql, statement)
	}
	return "begin; " + strings.Join(sql, "; ") + "; commit"
}

// Migration returns a change of the schema or of the replication setup, and whether it may stop the
// job until a resnapshot. Retype allows changes to the types of columns.
func (h *History) Migration(retype bool) (sql string, stops bool) {
	t := pick(h.Rand, h.Tables...)
	h.names++
	if h.Rand.IntN(2) == 0 {
		followed := []string{"vacuum full T", fmt.Sprintf("alter table T add c%d float default random()", h.names),
			"alter table T rename to away; update away set v = 3 where id < 5; alter table away rename to T"}
		if t == "parted" {
			followed = append(followed, "truncate low", "alter table T detach partition low; update low set v = 1; "+
				"alter table T attach partition low for values from (0) to (8)")
		}
		return strings.ReplaceAll(pick(h.Rand, followed...), "T", t), false
	}
	breaking := []string{
		"alter table T alter k type bigint using k + 1",
		"alter table T rename v to w; update T set w = 2 where id > 6; alter table T rename w to v",
		"alter publication sabot_T set (publish = 'insert'); delete from T where id < 4; " +
			"alter publication sabot_T set (publish = 'insert, update, delete, truncate')",
		"alter publication sabot_T drop table T; update T set k = 1 where id > 9; " +
			"alter publication sabot_T add table T",
		"drop publication sabot_T; delete from T where id = 3",
	}
	if t == "plain" {
		breaking = append(breaking, "create table next (like T including all); insert into next select * from T where "+
			"id > 2; drop table T; alter table next rename to T")
	}
	if retype {
		breaking = append(breaking, "alter table T alter v type bigint; delete from T where id < 3",
			"alter table T drop v; alter table T add v int default 4; delete from T where id > 12")
	}
	return strings.ReplaceAll(pick(h.Rand, breaking...), "T", t), true
}

package captured

import (
	"fmt"
	"math/rand/v2"
)

// Family creates tables of MySQL with cascades over several levels, a tree, keys that cascades change,
// and tables without keys. All columns are integers.
var Family = []string{
	"create table a (id int primary key, n int)",
	`create table b (id int primary key, a int, n int,
		foreign key (a) references a (id) on delete cascade on update cascade)`,
	`create table c (id int primary key, b int, a int, n int, foreign key (b) references b (id) on delete cascade,
		foreign key (a) references a (id) on delete set null on update cascade)`,
	`create table moved (a int, id int, n int, primary key (a, id),
		foreign key (a) references a (id) on delete cascade on update cascade)`,
	"create table tree (id int primary key, a int, n int, foreign key (a) references tree (id) on delete cascade)",
	"create table bag (id int, a int, n int)",
	"create table kept (id int, a int, n int, foreign key (a) references a (id) on delete set null on update cascade)",
}

// FamilyStatement returns a random change of the family. Many violate a constraint, and fail.
func FamilyStatement(r *rand.Rand) string {
	id, other, n := r.IntN(60), r.IntN(60), r.IntN(3)
	table := []string{"b", "c", "moved", "tree", "bag", "kept"}[r.IntN(6)]
	switch k := r.IntN(40); {
	case k == 0:
		return fmt.Sprintf("delete from a where id = %d", id)
	case k == 1:
		return fmt.Sprintf("update a set id = %d where id = %d", other, id)
	case k < 8:
		return fmt.Sprintf("insert into a values (%d, 0)", id)
	case k < 11:
		return fmt.Sprintf("delete from %s where id = %d limit 1", table, id)
	case k < 15:
		return fmt.Sprintf("update %s set n = %d, a = %d where id = %d limit 2", table, n, other, id)
	case k < 18:
		return fmt.Sprintf("insert into c values (%d, %d, %d, 0)", id, other, r.IntN(60))
	case k == 18:
		return fmt.Sprintf("insert into tree values (%d, null, 0)", id)
	}
	return fmt.Sprintf("insert into %s (id, a, n) values (%d, %d, %d)", table, id, other, n)
}

// WriteFamily runs a random statement or XA transaction. A deadlock rolls that back, and fails its later steps.
func WriteFamily(try func(statement string) ([]string, error), r *rand.Rand, xid string) {
	if r.IntN(8) > 0 {
		_, _ = try(FamilyStatement(r))
		return
	}
	for _, s := range []string{"xa start " + xid, FamilyStatement(r), FamilyStatement(r), "xa end " + xid,
		"xa prepare " + xid} {
		_, _ = try(s)
	}
	if r.IntN(4) > 0 {
		_, _ = try("xa commit " + xid)
	}
	_, _ = try("xa rollback " + xid)
}

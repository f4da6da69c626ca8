package systems

import (
	"fmt"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// gainFraction copies integers to a sink, and then declares that one column has fractions.
func gainFraction(t *testing.T, sink string) *runtest.Workspace {
	w := newWorkspace(t, "", map[string]string{"in/1.jsonl": `{"id":1,"v":1,"tag":"a"}` + "\n"})
	w.Text = "create table input with (connector = 'file', url = 'DIR/in', watch = '1s');\n" +
		"create table copy " + sink + "; insert into copy select * from input"
	w.Expect(untilIdle, 0)
	w.Put("in/2.jsonl", `{"id":2,"v":2.5,"tag":"b"}`+"\n")
	w.Edit("input with", "input (*, v numeric(10, 2)) with")
	return w
}

func TestFreshReplacesAnOutgrownIcebergTable(t *testing.T) {
	for name, sink := range map[string]string{
		"append-only": "with (connector = 'iceberg', url = 'DIR/lake')",
		"partitioned": "with (connector = 'iceberg', url = 'DIR/lake', partition_by = 'tag')",
		"keyed":       "(primary key (id)) with (connector = 'iceberg', url = 'DIR/lake')",
	} {
		t.Run(name, func(t *testing.T) {
			w := gainFraction(t, sink)
			want := func(rows string) {
				t.Helper()
				got, err := askOnce(t, nil, fmt.Sprintf("select * from '%s/lake' order by id", w.Dir))
				if got != rows || err != nil {
					t.Fatalf("got %q and the error %v, want %q", got, err, rows)
				}
			}
			w.Expect("plan --diff", 2, "cannot hold", "--fresh")
			w.Expect("check --fresh", 0, "--fresh will replace it")
			w.Expect(untilIdle+" --fresh --existing-output=adopt", 2, "cannot hold")
			w.Expect(untilIdle+" --fresh", 2, "the table with all its rows", "--yes")
			want("id,v,tag 1,1,a")
			w.Expect(untilIdle+" --fresh --yes", 0)
			w.Put("in/3.jsonl", `{"id":3,"v":0.25,"tag":"a"}`+"\n")
			w.Expect(untilIdle, 0)
			want("id,v,tag 1,1.00,a 2,2.50,b 3,0.25,a")
		})
	}
}

func TestFreshReplacesOnlyItsOwnPostgresTable(t *testing.T) {
	tier.Integration(t)
	db := servertest.StartPostgres(t).Database(t)
	w := gainFraction(t, fmt.Sprintf("with (connector = 'postgres', url = '%s', table = 'copy', create = true)", db.URL))
	w.Edit("select *", "select id, v, tag, id > 1 as later")
	const fresh = untilIdle + " --fresh --yes"

	db.Exec("create view reader as select * from copy")
	w.Expect(fresh, 2, "view reader depends on table copy")
	db.Exec("drop view reader")
	w.Expect(fresh, 0, "the table with all its rows")
	if got := db.Rows("select v || tag || later from copy order by id"); !slices.Equal(got, []string{"1.00afalse", "2.50btrue"}) {
		t.Fatalf("the table has %q", got)
	}

	w.Remote = w.Dir + "/laptop" // the new table belongs to the job, like the old one
	w.Expect(untilIdle, 2, "belongs to another run")
	w.Remote = ""

	db.Exec("comment on table copy is 'ours now'")
	w.Edit("as later", "as other")
	w.Expect(fresh, 2, `has no column "other"`)
}

func TestAQueryOverridesOneInferredType(t *testing.T) {
	w := newWorkspace(t, "", map[string]string{"in.csv": "id,Zip\n1,01234\n"})
	got, err := askOnce(t, nil, fmt.Sprintf(`create table t (zip text not null, *, next as id + 1)
		with (connector = 'file', url = '%s/in.csv'); select * from t`, w.Dir))
	if want := "id,zip,next 1,01234,2"; got != want || err != nil {
		t.Errorf("got %q and the error %v, want %q", got, err, want)
	}
}

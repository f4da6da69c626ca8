package terraform

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// TestLakehouseExample deploys examples/lakehouse, and compares its table in Glue with Postgres.
func TestLakehouseExample(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const folder = "examples/lakehouse"
	w := newWorkspace(t).withFunctions(programtest.Path(t, "cmd/sabot"))
	if err := os.CopyFS(filepath.Join(w.dir, folder), os.DirFS("../"+folder)); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(".", filepath.Join(w.dir, "terraform")); err != nil { // for the paths of its modules
		t.Fatal(err)
	}
	db := servertest.StartPostgres(t).Database(t)
	db.Exec(read(t, "../"+folder+"/shop.sql"))
	var secret struct{ ARN string }
	w.aws.rpc(admin, "secretsmanager", "secretsmanager.CreateSecret",
		fields{"Name": "shop", "SecretString": db.URL}, &secret)
	all := w.deploy(folder, w.settings("lambda", "postgres_secret="+secret.ARN)...)

	program := programtest.Path(t, "cmd/sabot")
	f := w.aws.startFunction("sabot-revenue", program)
	for range 3 {
		db.Exec("select trade()")
		reply := f.runtime.send("POST", "/2015-03-31/functions/function/invocations", "{}", nil)
		query := exec.Command(program, "sql", "--csv", "-c", `create table t with (connector = 'iceberg',
			catalog = 'glue', table = 'shop.revenue'); select * from t order by city`)
		query.Env = append(admin.env(w.aws), "AWS_REGION="+region)
		got, err := query.CombinedOutput()
		rows := strings.Join(db.Rows("select * from expected order by city"), "\n")
		want := "city,orders,revenue\n" + strings.ReplaceAll(rows, `"`, "") + "\n"
		if err != nil || string(got) != want {
			t.Fatalf("after the reply %s, the table has (%v):\n%s\nwant:\n%s", reply, err, got, want)
		}
	}

	// Athena recognizes an Iceberg table by these fields.
	var stored struct {
		Table struct {
			TableType         string
			Parameters        map[string]string
			StorageDescriptor struct{ Columns []struct{ Name, Type string } }
		}
	}
	w.aws.rpc(admin, "glue", "AWSGlue.GetTable", fields{"DatabaseName": "shop", "Name": "revenue"}, &stored)
	if s := stored.Table; s.TableType != "EXTERNAL_TABLE" || s.Parameters["table_type"] != "ICEBERG" ||
		!strings.HasPrefix(s.Parameters["metadata_location"], "s3://"+bucketOf(t, all)+"/lake/revenue/metadata/") ||
		len(s.StorageDescriptor.Columns) != 3 {
		t.Errorf("Glue has the table %+v", s)
	}
}

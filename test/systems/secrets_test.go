package systems

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
	"github.com/sabot-stream/sabot/view"
)

// No command of a job prints the value of a variable, and the manifest has none in its texts for people. Only
// the name of a database may show, because jobs and mirrors are named after it.
func TestCommandsShowNoExpandedVariable(t *testing.T) {
	tier.Integration(t)
	dir := t.TempDir()
	t.Setenv("PAYROLL_KEY", "tiger42")
	t.Setenv("PAYROLL_DB", "postgres://tiger43:tiger%2044@127.0.0.1:1/payroll_2027?sslmode=tiger46")
	t.Setenv("PAYROLL_DIR", filepath.Join(dir, "tiger47"))
	if err := os.MkdirAll(filepath.Join(dir, "tiger47", "in"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "tiger47", "in", "a.csv"), []byte("x\n1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const copyRows = `create table o with (connector = 'file', url = '${PAYROLL_DIR}/out', format = 'csv');
		insert into o select * from t where x::text <> '${PAYROLL_KEY}'`
	for name, text := range map[string]string{
		"works":   "create table t with (connector = 'file', url = '${PAYROLL_DIR}/in/*.csv');" + copyRows,
		"missing": "create table t with (connector = 'file', url = 'gone/${PAYROLL_KEY}/x.csv');" + copyRows,
		"option":  "create table t with (connector = 'file', url = 'x', watch = '${PAYROLL_KEY}');" + copyRows,
		"url":     "create table t with (connector = 'postgres', url = '${PAYROLL_DB}', table = 't');" + copyRows,
	} {
		var out strings.Builder
		for _, command := range []string{"check", "plan", "preview", "run --log-level debug", "plan --diff"} {
			args := append(strings.Fields("job "+command), "--bucket", filepath.Join(dir, "bucket"))
			var stdout, stderr strings.Builder
			run.Command(t.Context(), args, &stdout, &stderr, func(struct{}) *sabot.Job {
				return sqljob.Parse(name, text, nil, all.Connectors()...)
			})
			out.WriteString(stdout.String() + stderr.String())
		}
		if strings.Contains(out.String(), "tiger") || !strings.Contains(out.String(), "${PAYROLL_") {
			t.Errorf("the job %s has printed:\n%s", name, &out)
		}
	}
	bucket, err := bucketurl.OpenExisting(t.Context(), filepath.Join(dir, "bucket"))
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	v, err := view.Open(t.Context(), bucket, "works")
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	var locations []string
	for _, d := range v.Manifest().Described {
		locations = append(locations, d.Location)
	}
	if all := strings.Join(locations, " "); strings.Contains(all, "tiger") || strings.Count(all, "${PAYROLL_DIR}") != 2 {
		t.Errorf("the page would show the locations %q", locations)
	}
}

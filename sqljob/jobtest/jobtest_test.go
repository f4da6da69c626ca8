package jobtest

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors/all"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/released"
)

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func writeTest(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "job.slt")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func mustPass(t *testing.T, script, path string) {
	t.Helper()
	if passed, err := jobOf(script).Test(t.Context(), path, t.Output()); !passed {
		t.Errorf("the test has failed; error: %v", err)
	}
}

func TestFiles(t *testing.T) {
	scripts, _ := filepath.Glob("testdata/*.sql")
	for _, script := range scripts {
		t.Run(filepath.Base(script), func(t *testing.T) {
			mustPass(t, readText(t, script), strings.TrimSuffix(script, ".sql")+".slt")
		})
	}
}

func TestGuide(t *testing.T) {
	example := regexp.MustCompile("(?s)```sql\n(.*?)```.*?```slt\n(.*?)```")
	split := func(page string) (examples []released.Example) {
		for i, text := range example.FindAllString(page, -1) {
			examples = append(examples, released.Example{Name: strconv.Itoa(i + 1), Text: text})
		}
		return examples
	}
	released.Examples(t, "docs/write/testing.md", split, func(t *testing.T, text string) {
		blocks := example.FindStringSubmatch(text)
		mustPass(t, blocks[1], writeTest(t, blocks[2]))
	})
}

const (
	copyJob = `CREATE TABLE t (n int) WITH (connector = 'postgres', url = '${UNSET}', table = 't');
		CREATE MATERIALIZED VIEW v AS SELECT n FROM t`
	mirrorJob = `CREATE MIRROR m FROM (connector = 'postgres', url = '${UNSET}')
		TO (connector = 'iceberg', url = '{table}') WITH (tables = 'app.*', exclude = 'app.t.n');
		CREATE MATERIALIZED VIEW v AS SELECT n FROM m.t`
	insert = "# Two rows.\nstatement ok\nINSERT INTO t VALUES (1), (2)\n\n"
)

// The mirror has the job's name, so that name could also mean the schema public of the other mirror.
func TestNameOfMirrorSelectsItsTable(t *testing.T) {
	const script = `SET job = 'shop';
		CREATE MIRROR shop FROM (connector = 'postgres', url = '${A}') TO (connector = 'iceberg', url = 'a/{table}');
		CREATE MIRROR crm FROM (connector = 'postgres', url = '${B}') TO (connector = 'iceberg', url = 'b/{table}');
		CREATE MATERIALIZED VIEW v AS SELECT n FROM shop.orders`
	const test = `statement ok
CREATE TABLE shop.sales.orders (n int PRIMARY KEY); CREATE TABLE crm.public.orders (n int PRIMARY KEY);
INSERT INTO shop.sales.orders VALUES (1); INSERT INTO crm.public.orders VALUES (2)

query
TABLE v
----
n
1`
	var out strings.Builder
	if passed, err := jobOf(script).Test(t.Context(), writeTest(t, test), &out); !passed {
		t.Error(&out, err)
	}
}

func TestFailures(t *testing.T) {
	for name, c := range map[string]struct{ script, test, want string }{
		"rows":      {copyJob, insert + "query\nTABLE v\n----\nn\n1\n3", "  1\n- 3\n+ 2\n"},
		"order":     {copyJob, insert + "query I\nTABLE v ORDER BY n\n----\n2\n1", "job.slt:5: the result differs"},
		"type":      {copyJob, "query\nTABLE v\n----\nn:text", "+ n:integer"},
		"no answer": {copyJob, "query\nTABLE v", "differs"},
		"recheck":   {copyJob, "query I\nTABLE v\n\n" + insert + "recheck x", "after x differs"},
		"position":  {copyJob, insert + "query\nSELECT m FROM v", "job.slt:6:8"},
		"no error":  {copyJob, "statement error\nDELETE FROM t", "there was none"},
		"count":     {copyJob, "statement count 1\nDELETE FROM t", "got DELETE 0"},
		"bare SQL":  {copyJob, "DELETE FROM t", "job.slt:1: expected"},
		"time":      {copyJob, "statement ok\nSET clock = 'soon'", "is not a time"},
		"source":    {copyJob, "statement ok\nSET watermark.u = 'infinity'", `reads no table "u"`},
		"columns":   {strings.Replace(copyJob, "(n int)", "", 1), "statement error\nTABLE v", `CREATE TABLE "t"`},
		"mirrored":  {mirrorJob, "query\nTABLE v", "begin the test with CREATE TABLE m.t ("},
		"no key":    {mirrorJob, "statement ok\nCREATE TABLE m.t (n int)", "needs the key of t"},
		"uncreated": {strings.Replace(mirrorJob, "m.t", "t", 1), "query\nTABLE v", "begin the test with its CREATE TABLE"},
		"excluded":  {mirrorJob, "statement ok\nCREATE TABLE m.t (k int PRIMARY KEY, n int)", "which the mirror excludes"},
		"option":    {strings.Replace(copyJob, "url", "ulr", 1), "", "ulr"},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			passed, err := jobOf(c.script).Test(t.Context(), writeTest(t, c.test), &out)
			if got := fmt.Sprint(&out, err); passed || !strings.Contains(got, c.want) {
				t.Errorf("want a failure with %q, got:\n%s", c.want, got)
			}
		})
	}
}

func TestRecord(t *testing.T) {
	const query = insert + "query\nTABLE v\n"
	const broken = query + "\nquery\nTABLE missing\n"
	for before, want := range map[string]string{query: query + "----\nn:integer\n1\n2\n", broken: broken} {
		path := writeTest(t, before)
		passed, err := jobOf(copyJob).Record(t.Context(), path, io.Discard)
		if got := readText(t, path); err != nil || got != want || passed != (before == query) {
			t.Errorf("passed: %t, error: %v; the file has:\n%s", passed, err, got)
		}
	}
}

func jobOf(script string) Job {
	return Job{File: "job.sql", Text: script, Connectors: all.Connectors()}
}

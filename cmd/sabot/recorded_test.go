package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	jobrun "github.com/sabot-stream/sabot/run"
)

// recordBucket is explained in testdata/recorded/README.md.
var recordBucket = flag.Bool("record", false, "record a bucket for each folder in testdata/recorded that has none")

// recordedOrder returns the row of an order after a step, or "null".
func recordedOrder(id, step int) string {
	if step < 0 || id >= 400+50*step || (step > 0 && id%11 < step) {
		return "null"
	}
	version := 0
	if id%3 == 0 {
		version = step
	}
	return fmt.Sprintf(`{"id":%d,"store":%d,"cents":%d,"rate":%d.5,"note":"a note on order %d"}`,
		id, id*7%10, (id*37+version*211)%1000, id%4, (id+version)%23)
}

// recordedStore returns the row of a store after a step, or "null".
func recordedStore(id, step int) string {
	if step < 0 || id >= 9 || id == 8-step {
		return "null"
	}
	return fmt.Sprintf(`{"id":%d,"region":"region %d","size":%d}`, id, (id+id%2*step)%3, id)
}

// writeRecordedInput writes the files of a step. The recorded buckets depend on its results.
func writeRecordedInput(t *testing.T, step int) {
	t.Helper()
	files := map[string]string{}
	for table, rowOf := range map[string]func(id, step int) string{"orders": recordedOrder, "stores": recordedStore} {
		for id := range 500 {
			before, after, op := rowOf(id, step-1), rowOf(id, step), "u"
			switch {
			case before == after:
				continue
			case before == "null":
				op = "c"
			case after == "null":
				op = "d"
			}
			files[table] += fmt.Sprintf(`{"op":%q,"before":%s,"after":%s}`+"\n", op, before, after)
		}
	}
	for n := 200 * step; n < 200*(step+1); n++ {
		at := time.Date(2026, 1, 1, 0, 0, 5*n, 0, time.UTC).Format(time.RFC3339)
		files["visits"] += fmt.Sprintf(`{"store":%d,"who":"guest %d","at":%q}`+"\n", n%4, n%13, at)
	}
	for table, content := range files {
		if err := os.MkdirAll("in/"+table, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(fmt.Sprintf("in/%s/%d.jsonl", table, step), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// enterCopyOf changes to a copy of a folder.
func enterCopyOf(t *testing.T, folder string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(folder)); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
}

// runRecordedJob runs the job over the given steps of its input.
func runRecordedJob(t *testing.T, steps []int, flags ...string) {
	t.Helper()
	for _, step := range steps {
		writeRecordedInput(t, step)
		if !hasScript() {
			runRecordedGoJob(t, step)
			continue
		}
		wantOutput(t, "[exit 0]", append([]string{"run", "shop.sql", "--until-idle", "--lanes=2"}, flags...)...)
	}
}

func hasScript() bool {
	_, err := os.Stat("shop.sql")
	return err == nil
}

// runRecordedGoJob lets the input end with the last step, because some operators emit only then.
func runRecordedGoJob(t *testing.T, step int) {
	t.Helper()
	watch := time.Second
	if step == 2 {
		watch = 0
	}
	options := jobrun.Options{Bucket: "bucket", Lanes: 2, CacheSize: -1, UntilIdle: watch > 0}
	if _, err := jobrun.Run(t.Context(), recordedGoJob(watch), options); err != nil {
		t.Fatal(err)
	}
}

// recordedViews returns the rows of each view of the job, and of the queries that its script lists, by query.
func recordedViews(t *testing.T) map[string]string {
	t.Helper()
	script := []byte(sourceOf(t, "*.sql"))
	var queries []string
	for _, match := range regexp.MustCompile(`MATERIALIZED VIEW (\w+)`).FindAllSubmatch(script, -1) {
		queries = append(queries, fmt.Sprintf("select v::text from shop.%s v order by 1", match[1]))
	}
	for _, match := range regexp.MustCompile(`-- check: (.*)`).FindAllSubmatch(script, -1) {
		queries = append(queries, string(match[1]))
	}
	views := map[string]string{}
	for _, query := range queries {
		views[query] = outputOf(t, "sql", "--csv", "-c", query)
		if !strings.HasSuffix(views[query], "[exit 0]") || strings.Count(views[query], "\n") < 3 {
			t.Fatalf("%s has too few rows: %s", query, views[query])
		}
	}
	return views
}

func TestRecordedBucketsResume(t *testing.T) {
	tier.Integration(t)
	root, err := filepath.Abs("testdata/recorded")
	if err != nil {
		t.Fatal(err)
	}
	if current, _ := filepath.Glob(filepath.Join(root, strconv.Itoa(checkpoint.Format)+"*")); len(current) == 0 {
		t.Errorf("format %d has no bucket: %s/README.md says how to add one", checkpoint.Format, root)
	}
	folders, _ := filepath.Glob(filepath.Join(root, "[0-9]*"))
	for _, folder := range folders {
		t.Run(filepath.Base(folder), func(t *testing.T) {
			if _, err := os.Stat(filepath.Join(folder, "bucket")); err != nil {
				if !*recordBucket {
					t.Fatal("the folder has no bucket: run this test with -record")
				}
				record(t, folder)
			}
			enterCopyOf(t, folder)
			if err := os.RemoveAll("bucket"); err != nil {
				t.Fatal(err)
			}
			runRecordedJob(t, []int{0, 1, 2})
			want := recordedViews(t)

			// Without its rules, the optimizer stands in for a later one that chooses other plans.
			variants := [][]string{nil}
			if hasScript() {
				variants = append(variants, []string{"--disable-rule=" + strings.Join(plan.SQLRules(), ",")})
			}
			for _, flags := range variants {
				// The input of the first steps is gone, so a view cannot be right by being built again.
				enterCopyOf(t, folder)
				runRecordedJob(t, []int{2}, flags...)
				for query, got := range recordedViews(t) {
					if got != want[query] {
						t.Errorf("with the flags %q, %s has\n%s\nwant\n%s", flags, query, got, want[query])
					}
				}
				wantOutput(t, "[exit 0]", "fsck")
			}
		})
	}
}

// record writes the bucket for the job in a folder.
func record(t *testing.T, folder string) {
	enterCopyOf(t, folder)
	runRecordedJob(t, []int{0})
	runRecordedJob(t, []int{1}, "--memory=128MiB")                                     // tables are then not preloaded, so segments get merge operands
	for _, name := range []string{".tmp", "shop/.CAS", "shop/.LEADER", "shop/PULSE"} { // these belong to the process
		if err := os.RemoveAll("bucket/" + name); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.CopyFS(filepath.Join(folder, "bucket"), os.DirFS("bucket")); err != nil {
		t.Fatal(err)
	}
}

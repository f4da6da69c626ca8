package python_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/file"
	"github.com/sabot-stream/sabot/sql"
)

func newJob(t *testing.T, text string) *runtest.Workspace {
	tier.Integration(t)
	w := runtest.NewWorkspace(t, "", nil)
	w.Text = text
	return w
}

func wantRows(t *testing.T, w *runtest.Workspace, query, want string) {
	t.Helper()
	bucket, err := file.Open(w.Bucket(), file.Options{})
	check(t, err)
	var out strings.Builder
	check(t, sql.Open(sql.Options{Bucket: bucket}).Session().Run(t.Context(), "query", query, sql.CSV(&out)))
	if got := strings.Join(strings.Fields(out.String())[1:], " "); got != want {
		t.Fatalf("%s: got %q, want %q", query, got, want)
	}
}

// The job ends with its only split.
func TestValues(t *testing.T) {
	w := newJob(t, `create table src (n int, at timestamptz, day date, price numeric(9, 2), raw bytea, doc jsonb,
			tags text[], wait interval, f float8, name text) with (connector = 'python', handler = 'handlers:Values');
		create table dst with (connector = 'python', handler = 'handlers:Files', args.folder = 'DIR/out');
		insert into dst select * from src`)
	w.Expect("run", 0, "other")
	w.WantOutput(
		`{"n":1,"at":"datetime.datetime(2026, 1, 2, 2, 0, tzinfo=datetime.timezone.utc)","day":"datetime.date(2026, 1, 2)",`+
			`"price":"Decimal('1.50')","raw":"b'\\x00\\xff'","doc":"{\"a\": 1.10}","tags":["x",null],`+
			`"wait":"1 day 00:00:02.000003","f":0.5,"name":"00000000-0000-0000-0000-000000000001"}`,
		`{"n":2,"at":null,"day":null,"price":null,"raw":null,"doc":"{\"a\": [1]}","tags":null,"wait":null,"f":null,"name":"text"}`)
	w.Expect("dead-letters ls", 0, "three", "NaN", `column "doc"`, "outside the years")
}

func TestAYieldMayExceedAChunk(t *testing.T) {
	w := newJob(t, `create table src (n int) with (connector = 'python', handler = 'handlers:Many');
		create materialized view v as select count(distinct n) from src`)
	w.Expect("run", 0)
	wantRows(t, w, "table j.v", "20000")
}

func TestRowsWithAKeyAreUpserts(t *testing.T) {
	w := newJob(t, `create table src (k int primary key, v text)
			with (connector = 'python', handler = 'handlers:Lines', args.folder = 'DIR', args.size = 3);
		create materialized view v as select v, count(*) from src group by v`)
	appendLines(t, w.Dir, "a", `{"k":1,"v":"a"}`, `{"k":2,"v":"a"}`, `{"k":1,"v":"b"}`, `{"v":"no key"}`, `{"k":3,"v":"b"}`)
	w.Expect("run --until-idle", 0)
	wantRows(t, w, "table j.v order by 1", "a,1 b,2")
	appendLines(t, w.Dir, "a", `{"k":"bad"}`, `{"k":2,"_op":"delete"}`, `{"k":9,"_op":"delete"}`, `{"k":3,"v":"c"}`)
	w.Expect("run --until-idle", 0)
	wantRows(t, w, "table j.v order by 1", "b,1 c,1")
}

func TestAQueueIsAcknowledgedBeforeTheRunEnds(t *testing.T) {
	for ends, command := range map[string]string{"": "run --until-idle", "yes": "run"} {
		t.Run(command, func(t *testing.T) {
			w := newJob(t, `create table src (n int) with (connector = 'python', handler = 'handlers:Queue',
					args.folder = 'DIR', args.ends = '`+ends+`');
				create materialized view v as select sum(n) from src`)
			w.Put("1.msg", `{"n":1}`)
			w.Put("2.msg", `{"n":2}`)
			w.Expect("preview", 0)
			w.Expect(command, 0)
			wantRows(t, w, "table j.v", "3")
			if left, _ := filepath.Glob(w.Dir + "/*.msg"); left != nil {
				t.Errorf("%q are not acknowledged", left)
			}
		})
	}
}

// A second reader would take messages away from the first.
func TestAnAddedViewSharesTheReaderOfAQueue(t *testing.T) {
	w := newJob(t, `create table src (n int) with (connector = 'python', handler = 'handlers:Queue', args.folder = 'DIR');
		create materialized view v as select sum(n) from src;`)
	w.Put("1.msg", `{"n":1}`)
	w.Expect("run --until-idle", 0)
	w.Text += "create materialized view later as select min(n) from src"
	w.Put("2.msg", `{"n":2}`)
	w.Expect("run --until-idle", 0)
	wantRows(t, w, "select * from j.v, j.later", "3,2")
	if plan := w.Expect("plan --operators", 0); strings.Contains(plan, "src.2") {
		t.Error(plan)
	}
}

func TestPlanAndCheck(t *testing.T) {
	w := newJob(t, `create table src (n int) with (connector = 'python', handler = 'handlers:Many');
		create table dst with (connector = 'python', handler = 'handlers:Files', args.folder = 'DIR/out');
		insert into dst select * from src`)
	for _, command := range []string{"plan", "check"} {
		w.Expect(command, 0, "exactly once only if handlers:Many.read", "exactly once only if handlers:Files.write")
	}
	if _, err := os.Stat(w.Dir + "/out"); err == nil {
		t.Error("the sink has created its folder")
	}
	w.Edit("handlers:Files", "missing:Files")
	w.Expect("check", 2, "No module named 'missing'")
	w.Edit("handlers:Many", "absent:Many")
	w.Expect("plan", 3, "No module named 'absent'")
	w.Edit("(n int) ", "")
	w.Expect("plan", 3, "declare the table's columns")
	w.Edit(", handler = 'absent:Many'", "")
	w.Expect("plan", 3, "add handler = 'module:Class'")
}

func TestArgumentsStayOutOfTheBucket(t *testing.T) {
	w := newJob(t, `create table src (n int) with (connector = 'python', handler = 'handlers:Faulty',
			args.marker = 'hunter22', /* args.fault = 'hunter22' */ args.fault = 'raises');
		create materialized view v as select sum(n) from src`)
	shown := w.Expect("run", 0) + w.Expect("plan", 0) + w.Expect("plan --operators", 0)
	check(t, filepath.WalkDir(w.Bucket(), func(path string, _ fs.DirEntry, err error) error {
		content, _ := os.ReadFile(path) // it may be a folder
		shown += string(content)
		return err
	}))
	p, err := w.Job().Plan()
	check(t, err)
	if shown += fmt.Sprintf("%+v", p.Script); strings.Contains(shown, "hunter22") || !strings.Contains(shown, "args.marker") {
		t.Errorf("%q", shown)
	}
}

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/web"
)

// says runs a command, and checks its exit code and that its output has some phrases, with single
// spaces.
func says(t *testing.T, code int, args []string, phrases ...string) string {
	t.Helper()
	var out bytes.Buffer
	got := run(t.Context(), args, &out, &out)
	text := strings.Join(strings.Fields(out.String()), " ")
	for _, phrase := range append(phrases, "") {
		if got != code || !strings.Contains(text, phrase) {
			t.Fatalf("sabot %s exited with %d, want %d and %q in:\n%s", args[0], got, code, phrase, &out)
		}
	}
	return out.String()
}

// A project from sabot init --lake goes through every command that shows its mirror.
func TestMirrorFromInit(t *testing.T) {
	db := servertest.StartPostgres(t).Database(t)
	t.Cleanup(db.DropSlots)
	db.Exec("create table orders (id int primary key, status text, amount numeric(10, 2))",
		"insert into orders values (1, 'new', 10), (2, 'new', 5), (3, 'paid', 7)",
		"create table users (id int primary key, nickname text, password text)",
		"insert into users values (1, 'ada', 'swordfish')",
		"create table log (line text)")
	for i := range 12 {
		db.Exec(fmt.Sprintf("create table t%02d (id int primary key)", i))
	}
	words := strings.Fields
	t.Chdir(t.TempDir())
	says(t, 0, words("init shop --lake --from "+db.URL), "mirrors 14 tables", "public.users.password: looks like a secret",
		"in the database: alter table public.log replica identity full;", "export PGURL=")
	says(t, 0, words("cost --event-rate 10 --on lambda --from "+db.URL),
		"commits of Iceberg", "3 of 14 tables", "first copy")
	t.Chdir("shop")
	expectNoFileWith(t, db.URL)
	says(t, 0, words("test job.sql"), "ok job.slt (2 queries)")

	t.Setenv("PGURL", db.URL)
	expectSummary := func(out string) {
		t.Helper()
		if strings.Contains(out, "t11") {
			t.Errorf("the output has a line for each table:\n%s", out)
		}
	}
	expectSummary(says(t, 2, words("check job.sql"), `FAIL mirror "shop" table public.log would be set aside`,
		"replica identity full", "it would mirror 14 tables", "will create", "ok start", "Found 1 problem"))
	expectSummary(says(t, 0, words("preview job.sql"), `mirror "shop": 14 tables`, "paid"))
	expectSummary(says(t, 0, words("run job.sql --until-idle"),
		`Mirror "shop" has 15 tables: 1 set aside, 14 following.`,
		`Warning: The table "shop.public.log" is set aside`))
	says(t, 0, []string{"sql", "--bucket", ".sabot", "--csv", "-c", "select * from shop.orders_by_status order by 1"},
		"new,2,15.00 paid,1,7.00")
	expectSummary(says(t, 0, words("plan job.sql"), "mirror shop: 14 tables of postgres", "and 1 set aside"))

	db.Exec("drop table t00, t01, t02, t03, t04, t05", "alter table users drop nickname",
		"create table fresh (id int primary key)")
	expectSummary(says(t, 0, words("plan job.sql --diff"), "table shop.public.fresh new",
		"table shop.* removed 6 tables, such as public.t00"))
	says(t, 0, words("run job.sql --until-idle"), "16 tables: 1 set aside, 6 dropped, 9 following")
	expectSummary(says(t, 1, words("status"), "public.log set aside", "public.t00 dropped",
		"6 more, which --tables lists", "keeps the dropped columns nickname",
		`degraded: The table "shop.public.log" is set aside`, "replica identity full"))
	says(t, 1, words("status --tables"), "public.orders following 3", "public.t11 following 0")
	says(t, 1, words("status --details"), "mirror shop: 16 tables", "is set aside")
	var status struct{ Mirrors []mirrors.Mirror }
	err := json.Unmarshal([]byte(says(t, 1, words("status --json"))), &status)
	if err != nil || len(status.Mirrors[0].Tables) != 16 || status.Mirrors[0].Tables[0].Problem == "" ||
		status.Mirrors[0].Lag == nil {
		t.Errorf("the status is %+v: %v", status, err)
	}
	checkPageOfMirror(t)

	const script = `CREATE MIRROR m FROM (connector = 'postgres', url = '${PGURL}')
		TO (connector = 'iceberg', url = '{table}') WITH (exclude = 'public.users.password');
		CREATE MATERIALIZED VIEW v AS SELECT orders.* FROM m.users JOIN m.orders USING (id);
		TABLE v`
	says(t, 0, []string{"sql", "--csv", "-c", script}, "copies nothing", "id,status,amount 1,new,10.00")
}

func TestInitFromMySQL(t *testing.T) {
	var server mysqltest.Shared
	t.Cleanup(server.Stop)
	db := server.Get(t).Database(t)
	db.Exec("create table orders (id int primary key, status enum('new', 'paid'), amount int, apiKey text)",
		"insert into orders values (1, 'new', 10, 'swordfish'), (2, 'new', 5, '')", "set sql_mode = ''",
		// Neither the zero date nor a category that no view can compare may spoil the project.
		"alter table orders add kind text character set gbk first, add paid datetime not null default 0")
	t.Chdir(t.TempDir())
	says(t, 0, []string{"init", "--lake", "--from", db.URL, "shop"}, "mirrors 1 table",
		`orders."apiKey": looks like a secret`,
		"export MYSQL_URL=")
	t.Chdir("shop")
	says(t, 0, []string{"test", "job.sql"}, "ok job.slt (2 queries)")
	t.Setenv("MYSQL_URL", db.URL)
	says(t, 0, []string{"check", "job.sql"}, `ok mirror "shop"`)
	says(t, 0, []string{"run", "job.sql", "--until-idle"}, "1 table: 1 following")
	says(t, 0, []string{"sql", "--bucket", ".sabot", "--csv", "-c", "table shop.orders_by_status"}, "new,2,15")
}

func expectNoFileWith(t *testing.T, text string) {
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		if bytes.Contains(content, []byte(text)) {
			t.Errorf("%s has %s", path, text)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// checkPageOfMirror checks the replies to the web page.
func checkPageOfMirror(t *testing.T) {
	bucket, err := openBucket(t.Context(), ".sabot")
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	page := web.New(web.Options{Bucket: bucket, Clock: clock.Real()})
	defer page.Close()
	for path, phrases := range map[string][]string{
		"":                       {`"kind":"mirror"`, `"inputs":["shop"]`, `"counts":{`, "is set aside: table public.log"},
		"/relations":             {`"id":"mirror:shop"`, `"inputs":["mirror:shop"]`, `"set aside":1`},
		"/relations/mirror:shop": {`"kind":"mirror"`},
		"/output":                {`"sinks":[]`},
		"/mirrors":               {`"name":"public.t11","state":"following"`},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "http://localhost/v1/jobs/shop"+path, nil)
		r.RemoteAddr = "127.0.0.1:1"
		page.ServeHTTP(w, r)
		reply := w.Body.String()
		for _, phrase := range phrases {
			if !strings.Contains(reply, phrase) {
				t.Errorf("the reply to %q lacks %s: %s", path, phrase, reply)
			}
		}
		if strings.Contains(reply, "swordfish") || (path != "/mirrors" && strings.Contains(reply, "t11")) {
			t.Errorf("the reply to %q has an excluded value, or an entry for each table: %s", path, reply)
		}
	}
}

func TestInitForDbt(t *testing.T) {
	p := newProject(t, nil)
	p.expect("init --dbt .", 1, "create one with dbt init")
	p.put("dbt_project.yml", "name: shop\n")
	p.expect("init --dbt . --from postgres://localhost/shop", 2, "run sabot init once for each")
	p.expect("init --dbt .", 0, "created macros/sabot.sql", "type: postgres")
	p.expect("init --dbt .", 1, "delete it to get the current macros")
	if err := os.Remove("macros/sabot.sql"); err != nil {
		t.Fatal(err)
	}
	p.expect("init --dbt .", 0, "created macros/sabot.sql")
}

func TestInitFromMistakes(t *testing.T) {
	t.Chdir(t.TempDir())
	says(t, 1, strings.Fields("init --from oracle://host/db"), "postgres://USER")
	says(t, 2, strings.Fields("init --language go --from postgres://host/db"), "omit --language")
	out := says(t, 1, strings.Fields("init --from postgres://ann:swordfish@127.0.0.1:x/db"), "error:")
	if entries, _ := os.ReadDir("."); len(entries) > 0 || strings.Contains(out, "swordfish") {
		t.Errorf("a failed command has left %v, and printed %s", entries, out)
	}
}

package queries_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

// finishShop runs the job "shop" to its end. Its source has n orders, of which each customer has
// four.
func finishShop(t *testing.T, bucket objstore.Bucket, n int) {
	t.Helper()
	schema := arrow.NewSchema([]arrow.Field{
		{Name: "note", Type: types.String, Nullable: true},
		{Name: "id", Type: types.Int64},
		{Name: "customer", Type: types.Int64},
	}, nil)
	b := batch.NewBuilder(schema)
	for i := range n {
		if i%7 == 0 {
			b.AppendNull(0)
		} else {
			b.AppendString(0, fmt.Sprintf("%x", uint64(i)*0x9e3779b97f4a7c15))
		}
		b.AppendInt(1, int64(i))
		b.AppendInt(2, int64(i/4))
	}
	job := sabot.NewJob("shop")
	orders := job.Source("orders", algebra.Records{
		Schema:  schema,
		Batches: []arrow.RecordBatch{array.NewRecordBatch(schema, b.Build(), int64(n))},
	})
	orders.View("orders", "customer")
	orders.Select(sabot.Col("note").IsNull().As("blank"), sabot.Lit(nil).As("nothing")).View("blanks")
	orders.Add(sabot.Col("id").Mod(3).As("third")).KeyBy("third").
		Aggregate("thirds", sabot.Count().As("n")).View("thirds")
	if res, err := run.Run(t.Context(), job, run.Options{Store: bucket, Fresh: true}); err != nil || !res.Finished {
		t.Fatalf("the job ended with %+v, %v", res, err)
	}
}

func askBucket(t *testing.T, bucket objstore.Bucket, text string) (string, error) {
	db := session.Open(session.Options{Bucket: bucket, Connectors: []option.Connector{file.Connector(avro.Files{})}})
	defer db.Close()
	var out strings.Builder
	err := db.Session().Run(t.Context(), "test", text, session.CSV(&out))
	return strings.Join(strings.Fields(out.String()), " "), err
}

func TestViewsOfAFinishedJob(t *testing.T) {
	bucket := mem.New()
	finishShop(t, bucket, 14)
	for _, c := range [][2]string{
		{"select * from shop.thirds order by 1", "third,n 0,5 1,5 2,4"},
		{"select * from shop.orders where customer = 0 and note is null", "note,id,customer ,0,0"},
		{"select blank, count(*), count(nothing) from shop.blanks group by 1 order by 1",
			"blank,count,count f,12,0 t,2,0"},
		{"select count(*) from shop.orders a join shop.orders b using (customer)", "count 52"},
		{"select count(*) from shop.orders where customer in (1, 1, 3, 99, null)", "count 6"},
		{"select count(*) from shop.orders where customer = 1 or id = 0", "count 5"},
		{"select count(*) from shop.orders where customer = 0.5 or customer is null", "count 0"},
		{"set search_path = public, shop; select count(*) from thirds", "count 3"},
		{"create view v as select n from shop.thirds; create table t as select * from v; select sum(n) from t",
			"sum 14"},
		{"select table_name, count(*) from information_schema.columns " +
			"where table_schema = 'shop' group by 1 order by 1",
			"table_name,count blanks,2 orders,3 thirds,2"},
		{"select job, name, state, lag, failed from sabot_views where name = 'thirds'",
			"job,name,state,lag,failed shop,thirds,finished,00:00:00,f"},
		{"select * from shop.third", `error did you mean "thirds"`},
		{"select * from shops.thirds", `error no schema "shops"`},
		{"create materialized view m as select * from shop.thirds", "error cannot follow shop.thirds"},
	} {
		got, err := askBucket(t, bucket, c[0])
		if part, fails := strings.CutPrefix(c[1], "error "); fails != (err != nil) ||
			(fails && !strings.Contains(err.Error(), part)) || (!fails && got != c[1]) {
			t.Errorf("%s: got %q, %v, want %q", c[0], got, err, c[1])
		}
	}
}

func TestLookupsReadBlocks(t *testing.T) {
	bucket := mem.New()
	finishShop(t, bucket, 100_000)
	cost := func(query, want string) (requests, bytes int64) {
		var n, size atomic.Int64
		counted := metered.Wrap(bucket, clock.Real(), func(c metered.Call) {
			if !strings.HasPrefix(string(c.Op), "get") {
				t.Errorf("%s: the statement made the request %+v", query, c)
			}
			n.Add(1)
			size.Add(int64(c.Bytes))
		}, nil)
		if got, err := askBucket(t, counted, query); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", query, got, err, want)
		}
		t.Logf("%s: %d requests, %d bytes", query, n.Load(), size.Load())
		return n.Load(), size.Load()
	}
	_, all := cost("select count(*) from shop.orders where id in (4, 5)", "count 2")
	for where, rows := range map[string]int{
		"customer = 777":                 4,
		"'777' = customer and id > 3108": 3,
		"customer in (5, 24000)":         8,
		"customer = any('{5,24000}')":    8,
		"customer = 2 + 2::smallint":     4,
	} {
		requests, bytes := cost("select count(*) from shop.orders where "+where, fmt.Sprint("count ", rows))
		if requests > 40 || bytes > all/5 {
			t.Errorf("%s: %d requests for %d bytes, but the whole view has %d", where, requests, bytes, all)
		}
	}
}

// collecting calls before ahead of the first read of state.
type collecting struct {
	objstore.Bucket
	before atomic.Pointer[func()]
}

func (b *collecting) GetRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	if f := b.before.Swap(nil); f != nil {
		(*f)()
	}
	return b.Bucket.GetRange(ctx, key, off, n)
}

func TestStatementStartsOverIfItsCommitIsCollected(t *testing.T) {
	bucket := &collecting{Bucket: mem.New()}
	finishShop(t, bucket.Bucket, 3)
	bucket.before.Store(new(func() { finishShop(t, bucket.Bucket, 6) }))
	got, err := askBucket(t, bucket, "select 0 as n union all select n from shop.thirds")
	if err != nil || got != "n 0 2 2 2" {
		t.Errorf("got %q, %v, want only the rows of the second commit", got, err)
	}
}

func TestPinnedSessionFailsIfItsCommitIsCollected(t *testing.T) {
	bucket := mem.New()
	finishShop(t, bucket, 3000)
	db := session.Open(session.Options{Bucket: bucket, Shared: 2}) // A cache would still have the rows.
	defer db.Close()
	s := db.Session()
	read := func() error { return s.Run(t.Context(), "test", "table shop.orders", session.CSV(io.Discard)) }
	if err := errors.Join(s.Pin(t.Context(), ""), read()); err != nil {
		t.Fatal(err)
	}
	finishShop(t, bucket, 6)
	if e, _ := errors.AsType[*session.Error](read()); e == nil || e.State != sqlstate.SerializationFailure {
		t.Errorf("got %v, want a serialization failure", e)
	}
	s.Unpin()
	if err := read(); err != nil {
		t.Error(err)
	}
}

// The table changes between the two snapshots of the first attempt to bind the query.
func TestBindingReadsTheBucketWithoutTheLock(t *testing.T) {
	bucket := mem.New()
	finishShop(t, bucket, 3)
	var db *session.DB
	exec := func(text string) string {
		var out strings.Builder
		if err := db.Session().Run(t.Context(), "test", text, session.CSV(&out)); err != nil {
			t.Error(err)
		}
		return out.String()
	}
	insert := func(metered.Call) { exec("insert into t values (1)") }
	db = session.Open(session.Options{Bucket: metered.Wrap(bucket, clock.Real(), insert, nil), Timeout: 10 * time.Second})
	exec("create table t (a int)")
	got := exec(`select (select count(*) from t) as a, (select count(*) from pg_matviews), (select count(*) from t)`)
	if n := strings.Fields(exec("select count(*) from t"))[1]; n == "0" || got != "a,count,count\n"+n+",3,"+n+"\n" {
		t.Errorf("got %q, but the table has %s rows", got, n)
	}
}

func TestInputsOfAQuery(t *testing.T) {
	bucket, path := mem.New(), filepath.Join(t.TempDir(), "a.csv")
	s := session.Open(session.Options{Bucket: bucket}).Session()
	exec := func(text string, inputs *session.Inputs) {
		statements, err := session.Parse("test", text)
		if err == nil {
			statements[0].Inputs = inputs
			err = s.Exec(t.Context(), statements[0], session.CSV(io.Discard))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	content := "a\n"
	appendRow := func() {
		if content += "1\n"; os.WriteFile(path, []byte(content), 0o600) != nil {
			t.Fatal("cannot write", path)
		}
	}
	appendRow()
	finishShop(t, bucket, 3)
	exec("create table t (a int)", nil)
	exec("create table declared with (connector = 'file', url = '"+path+"')", nil)
	for from, change := range map[string]func(){
		"t":              func() { exec("insert into t values (1)", nil) },
		"'" + path + "'": appendRow,
		"declared":       appendRow,
		"shop.thirds":    func() { finishShop(t, bucket, 6) },
		"now()":          nil,
	} {
		var inputs session.Inputs
		exec("select * from "+from, &inputs)
		if change != nil {
			if inputs.Changed(t.Context()) {
				t.Errorf("%s has changed by itself", from)
			}
			change()
		}
		if !inputs.Changed(t.Context()) {
			t.Errorf("%s has not changed", from)
		}
	}
}

func TestQueryJobIsConfined(t *testing.T) {
	bucket := mem.New()
	finishShop(t, bucket, 2000)
	ask := func(job, text string) (view.Answer, error) {
		return session.QueryJob(t.Context(),
			view.Query{Bucket: bucket, Job: job, Text: text, Memory: 1 << 20, Rows: 5, Bytes: 1000})
	}
	if a, err := ask("shop", "select * from orders"); err != nil || len(a.Rows) != 5 || !a.More {
		t.Errorf("got %+v, %v, want five rows of more", a, err)
	}
	for _, c := range [][3]string{
		{"shop", "select * from 'go.mod'", string(sqlstate.InsufficientPrivilege)},
		{"shop", "select (select 1 from 'https://example.com/a.csv')", string(sqlstate.InsufficientPrivilege)},
		{"other", "select * from shop.orders", string(sqlstate.UndefinedTable)},
		{"shop", "select a.id, b.id from orders a, orders b order by a.note || b.note", "53200"},
		{"shop", "copy (select 1) to 'out.csv'", ""},
		{"shop", "select 1; create table t (a int)", ""},
	} {
		_, err := ask(c[0], c[1])
		e, _ := errors.AsType[*session.Error](err)
		if sabot.KindOf(err) != sabot.Invalid || (c[2] != "" && (e == nil || string(e.State) != c[2])) {
			t.Errorf("%s: got %v, want a refusal with the state %q", c[1], err, c[2])
		}
	}
}

func TestJobsInTheCatalogAndTheSearchPath(t *testing.T) {
	bucket := mem.New()
	finishShop(t, bucket, 14)
	for text, want := range map[string]string{
		"select table_name from information_schema.tables " +
			"where table_schema = 'shop' order by 1": "table_name blanks orders thirds",
		"set search_path = shop; select current_schema() as s, 'shop.thirds'::regclass::text as t": "s,t shop,thirds",
		`create table orders (a int); create view mine as select count(*) as n from orders; set search_path = shop;
		create view theirs as select count(*) as n from orders;
		table mine; reset search_path; table theirs`: "n 0 n 14",
	} {
		if got, err := askBucket(t, bucket, text); got != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestInsertRefusesElementsOfADomain(t *testing.T) {
	const script = "create domain pos as int check (value > 0); create table t (a %s[]); insert into t values ('{0}')"
	for element, want := range map[string]string{"pos": "base type", "int": "<nil>"} {
		if _, err := askBucket(t, mem.New(), fmt.Sprintf(script, element)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with %s: got %v, want %s", element, err, want)
		}
	}
}

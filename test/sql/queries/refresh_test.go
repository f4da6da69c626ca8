package queries_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/sql/backend"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
	"github.com/sabot-stream/sabot/view"
)

// sleepyShop has jobs that neither look for input nor commit unless a reader asks.
type sleepyShop struct {
	*testing.T
	bucket objstore.Bucket
	db     *session.DB
	folder string
	sales  int
	stop   func() // of the job shop
}

func newSleepyShop(t *testing.T, bucket objstore.Bucket) *sleepyShop {
	s := &sleepyShop{T: t, bucket: bucket, db: session.Open(session.Options{Bucket: bucket}), folder: t.TempDir()}
	t.Cleanup(func() { s.db.Close() })
	s.sell()
	s.stop = s.start("shop", fmt.Sprintf(`
		create table sales (id int) with (connector = 'file', url = '%s/*.csv', watch = '1h');
		create materialized view total with (history = '1h') as select 1 k, count(*) n from sales group by 1;
		create materialized view other as select id from sales`, s.folder))
	return s
}

// start returns once the job has its first manifest.
func (s *sleepyShop) start(name, script string) (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	done := make(chan error, 1)
	o := run.Options{Store: s.bucket, Checkpoint: time.Hour, Lanes: 1, Partitions: 1}
	go func() {
		_, err := run.Run(ctx, sqljob.Parse(name+".sql", script, nil), o)
		done <- err
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			s.Errorf("job %s has ended with %v", name, err)
		}
	})
	s.Cleanup(stop)
	for ; len(done) == 0; time.Sleep(time.Millisecond) {
		if v, err := view.Open(ctx, s.bucket, name); err == nil {
			v.Close()
			break
		}
	}
	return stop
}

// sell adds a row, and returns the count that a fresh read must show.
func (s *sleepyShop) sell() string {
	s.sales++
	path := filepath.Join(s.folder, fmt.Sprint(s.sales))
	err := os.WriteFile(path, fmt.Appendf(nil, "id\n%d\n", s.sales), 0o600)
	old := time.Now().Add(-time.Hour) // a young file may still be growing
	if err = errors.Join(err, os.Chtimes(path, old, old), os.Rename(path, path+".csv")); err != nil {
		s.Fatal(err)
	}
	return fmt.Sprint("n ", s.sales)
}

// connect returns a function that runs a script, and checks that its result or error contains a text.
func (s *sleepyShop) connect(grants ...string) func(script, want string) {
	sess := s.db.ClientSession()
	if grants != nil {
		sess.Restrict(grants)
	}
	b := backend.New(sess, 0)
	return func(script, want string) {
		s.Helper()
		var out strings.Builder
		statements, err := session.Parse("test", script)
		for i := 0; err == nil && i < len(statements); i++ {
			err = b.Exec(s.Context(), statements[i], session.CSV(&out))
		}
		got := strings.Join(strings.Fields(out.String()), " ")
		if e, ok := errors.AsType[*session.Error](err); ok {
			got = fmt.Sprint("error ", e.State, " ", e.Message)
		}
		if isMatch := got == want || (strings.HasPrefix(want, "error") && strings.HasPrefix(got, want)); !isMatch {
			s.Fatalf("%s: got %q, want %q", script, got, want)
		}
	}
}

const total = "select n from shop.total"

func TestFreshReads(t *testing.T) {
	folder, err := bucketurl.Open(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { folder.Close() })
	for name, bucket := range map[string]objstore.Bucket{"memory": mem.New(), "folder": folder} {
		t.Run(name, func(t *testing.T) {
			s := newSleepyShop(t, bucket)
			ask, other := s.connect(), s.connect()
			ask("refresh materialized view shop.other; "+total, "n 1")
			want := s.sell()
			ask(total, "n 1")
			ask("refresh materialized view concurrently shop.total with data", "")
			other(total, want)

			ask("set max_staleness = 0; "+total, s.sell())
			ask("create temporary view plain as "+total, "")
			ask("table plain", s.sell())
			ask("prepare p as "+total+" where k = $1", "")
			for range 4 { // the third run has a kept plan
				want = s.sell()
				ask("execute p(1)", want)
			}
			s.sell()
			ask("set max_staleness = '1h'; "+total, want)
			answer, err := session.QueryJob(t.Context(), view.Query{Bucket: bucket, Job: "shop", Rows: 1, Bytes: 100,
				Text: "set max_staleness = 0; select n from total"})
			if err != nil || answer.Rows[0][0] != fmt.Sprint(s.sales) {
				t.Errorf("the page gets %+v, %v", answer, err)
			}

			s.stop()
			ask("set max_staleness = 0; "+total, "error 55000 job shop is not running")
			ask("select count(*) from sabot_views; describe select 1 x from shop.total limit 0; select 1/0", "error 22012")
			ask("set max_staleness = -1; "+total, fmt.Sprint("n ", s.sales))
			ask("set max_staleness = -2", "error 22023")
		})
	}
}

func TestFreshReadsInARepeatableTransaction(t *testing.T) {
	s := newSleepyShop(t, mem.New())
	ask := s.connect()
	// Neither the catalog nor the preparation of a statement counts as the first read.
	ask("set max_staleness = 0; begin isolation level repeatable read; prepare p as "+total, "")
	ask("select count(*) from sabot_views", "count 2")
	want := s.sell()
	ask("execute p", want)
	s.sell()
	s.connect()("refresh materialized view shop.total", "")
	ask(total, want)
	ask("refresh materialized view shop.total", "error 25001")
	ask("rollback; reset max_staleness; begin isolation level repeatable read", "")
	ask("select count(*) from sabot_views", "count 2")
	ask("refresh materialized view shop.total; "+total, s.sell())
}

func TestRefreshNeedsAGrantForOneView(t *testing.T) {
	s := newSleepyShop(t, mem.New())
	s.connect("shop.other")("refresh materialized view shop.other", "")
	s.connect()(total, "n 1")
	s.sell()
	s.connect("shop.other")("refresh materialized view shop.total", "error 42P01")
	s.connect("shop.missing")("set max_staleness = 0; table shop.missing", "error 42P01")
	s.connect()(total, "n 1")
}

func TestRefreshOfAFollowerRefreshesItsProducer(t *testing.T) {
	s := newSleepyShop(t, mem.New())
	s.connect()("refresh materialized view shop.total", "")
	s.start("report", `create materialized view copied as select n from shop.total;
		create materialized view doubled as select 2 * n as n from copied; create materialized view own as select 7 as n`)
	ask := s.connect("report")
	for range 3 {
		ask("set max_staleness = 0; table report.copied", s.sell())
	}
	s.stop()
	ask("table report.copied", "error 55000 job report follows another job, which is not running")
	ask("table report.own", "n 7")
	ask("select * from report.own, report.doubled", "error 55000 job report follows another job")
	ask = s.connect("report")
	ask("begin isolation level repeatable read; set max_staleness = 0; table report.own", "n 7")
	ask("table report.doubled", "error 55000 job report follows another job")
}

func TestSubscriptionBeginsWithFreshRows(t *testing.T) {
	s := newSleepyShop(t, mem.New())
	s.connect()("refresh materialized view shop.total", "")
	s.sell()
	out := &firstCommit{}
	out.Output = session.CSV(&out.text)
	err := s.db.Session().Run(t.Context(), "test", "set max_staleness = 0; subscribe "+total, out)
	if !errors.Is(err, errCommitted) || !strings.Contains(out.text.String(), ",2\n") {
		t.Errorf("got %q, %v", &out.text, err)
	}
}

// firstCommit ends a subscription after its first rows.
type firstCommit struct {
	session.Output
	text strings.Builder
}

var errCommitted = errors.New("the first rows have arrived")

func (o *firstCommit) Commit() error { return errors.Join(o.End(""), errCommitted) }
func (*firstCommit) Idle() error     { return nil }

func TestRefreshOfOtherRelations(t *testing.T) {
	bucket := mem.New()
	finishViews(t, bucket, "done", `create materialized view v as select count(*) n from t`)
	s := &sleepyShop{T: t, db: session.Open(session.Options{Bucket: bucket})}
	defer s.db.Close()
	ask := s.connect()
	ask("set max_staleness = 0; refresh materialized view done.v; table done.v", "n 4")
	ask("refresh materialized view done.v with no data", "error 0A000")
	ask("create temporary table t (x int); create temporary materialized view m as select count(*) n from t; "+
		"insert into t values (1); refresh materialized view m; table m", "n 1")
	ask("refresh materialized view t", "error 42809")
}

func TestAFailedViewIsNeverFresh(t *testing.T) {
	s := newSleepyShop(t, mem.New())
	sales := []byte("shop,cents\n" + strings.Repeat("a,1\n", 1000))
	if err := os.WriteFile(filepath.Join(s.folder, "sales.txt"), sales, 0o600); err != nil {
		t.Fatal(err)
	}
	s.start("till", fmt.Sprintf(`create table sales (shop text, cents int) with (connector = 'file', url = '%s/*.txt',
		format = 'csv', watch = '1h'); create materialized view %s; create materialized view %s`, s.folder, counted, faulty))
	ask := s.connect()
	ask("refresh materialized view till.faulty", "error 55000 view till.faulty has failed")
	ask("set max_staleness = 0; table till.counted", "n 1000")
	ask("table till.faulty", "error 55000 view till.faulty has failed")
}

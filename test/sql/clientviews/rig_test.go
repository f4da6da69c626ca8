package clientviews

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/backend"
	"github.com/sabot-stream/sabot/internal/sql/session"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// shop is a job over a table of orders that change, and a stream of clicks.
type shop struct {
	*testing.T
	store  *checkpoint.Store
	db     *session.DB
	folder string
	files  int
	script string // after the tables
	params map[string]string
	rate   int    // as in run.Options
	stop   func() // of the running job
}

const (
	takesViews = "set client_views = true;"
	ownView    = "create materialized view total as select sum(cents) as cents from orders;"
)

// newShop returns a job that has not been started. Its orders have 10, 20 and 30 cents.
func newShop(t *testing.T, script string) *shop {
	s := &shop{T: t, folder: t.TempDir(), script: script}
	s.store = &checkpoint.Store{Bucket: mem.New(), Paths: checkpoint.NewPaths("shop"), Clock: clock.Real()}
	s.db = session.Open(session.Options{Bucket: s.store.Bucket})
	t.Cleanup(func() { s.db.Close() })
	s.order(1, "ann", 10)
	s.order(2, "bob", 20)
	s.order(3, "ann", 30)
	s.write("clicks", `{"page": "home"}`)
	return s
}

func startShop(t *testing.T, script string) *shop {
	s := newShop(t, script)
	s.start()
	return s
}

func (s *shop) order(id int, who string, cents int) {
	s.write("orders", fmt.Sprintf(`{"op": "u", "after": {"id": %d, "who": %q, "cents": %d}}`, id, who, cents))
}

// write adds a file to a table, and returns its path.
func (s *shop) write(table, line string) string {
	s.files++
	path := filepath.Join(s.folder, fmt.Sprintf("%s-%04d", table, s.files))
	err := os.WriteFile(path, []byte(line+"\n"), 0o600)
	old := time.Now().Add(-time.Hour) // a young file may still be growing
	if err = errors.Join(err, os.Chtimes(path, old, old), os.Rename(path, path+".jsonl")); err != nil {
		s.Fatal(err)
	}
	return path + ".jsonl"
}

func (s *shop) job() *sabot.Job {
	text := fmt.Sprintf(`
		create table orders (id int primary key, who text, cents int)
		with (connector = 'file', url = '%[1]s/orders-*.jsonl', debezium = true, order = 'name', watch = '1h');
		create table clicks (page text) with (connector = 'file', url = '%[1]s/clicks-*.jsonl', watch = '1h');
		%s`, s.folder, s.script)
	return sqljob.Parse(s.store.Paths.Job()+".sql", text, s.params)
}

func (s *shop) options(change func(*run.Options)) run.Options {
	o := run.Options{Store: s.store.Bucket, Checkpoint: time.Hour, Lanes: 1, Partitions: 2, Notice: func(string) {},
		Rate: s.rate, Log: slog.New(slog.DiscardHandler)}
	if os.Getenv("SABOT_TEST_LOG") != "" {
		o.Log, o.Notice = slog.Default(), func(text string) { slog.Info(text) }
	}
	if change != nil {
		change(&o)
	}
	return o
}

func (s *shop) run(ctx context.Context, change func(*run.Options)) error {
	_, err := run.Run(ctx, s.job(), s.options(change))
	return err
}

// runOnce runs the job until it is idle.
func (s *shop) runOnce(change func(*run.Options)) error {
	return s.run(s.Context(), func(o *run.Options) {
		o.UntilIdle = true
		if change != nil {
			change(o)
		}
	})
}

func (s *shop) mustRunOnce() {
	s.Helper()
	if err := s.runOnce(nil); err != nil {
		s.Fatal(err)
	}
}

// start returns once the job has committed its term. The test fails if the job ends before stop is called.
func (s *shop) start() {
	s.Helper()
	ctx, cancel := context.WithCancel(s.Context())
	done, before := make(chan error, 1), s.manifest().GetTerm()
	go func() { done <- s.run(ctx, nil) }()
	s.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			s.Errorf("the job has ended with %v", err)
		}
	})
	s.Cleanup(s.stop)
	s.await("the job starts", func() bool { return len(done) > 0 || s.manifest().GetTerm() > before })
}

func (s *shop) restartWith(script string) {
	s.Helper()
	s.stop()
	s.script = script
	s.start()
}

func (s *shop) await(what string, ok func() bool) {
	s.Helper()
	for deadline := time.Now().Add(tier.Timeout); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatal("timed out until " + what)
		}
	}
}

// manifest returns nil before the first commit.
func (s *shop) manifest() *pb.Manifest {
	manifest, _, _ := s.store.Read(context.Background())
	return manifest
}

func (s *shop) plan() *plan.Plan {
	p, err := checkpoint.PlanOf(s.manifest())
	if err != nil {
		s.Fatal(err)
	}
	return p
}

// idOf returns the id of a view, which changes when it is built again.
func (s *shop) idOf(view string) uint64 { return checkpoint.RecordOfView(s.manifest(), view).GetId() }

// client is a connection with fresh reads.
type client struct {
	*shop
	session *backend.Session
}

func (s *shop) connect(grants ...string) client {
	sess := s.db.ClientSession()
	if grants != nil {
		sess.Restrict(grants)
	}
	c := client{s, backend.New(sess, 0)}
	c.do("set max_staleness = 0")
	return c
}

// try runs a script. It returns the rows without their header, the warnings and the error, on one line.
func (c client) try(script string) string {
	ctx, cancel := context.WithTimeout(c.Context(), tier.Timeout)
	defer cancel()
	var words []string
	c.session.Warn = func(message string) { words = append(words, "warning:", message) }
	statements, err := session.Parse("test", script)
	for i := 0; err == nil && i < len(statements); i++ {
		var out strings.Builder
		if err = c.session.Exec(ctx, statements[i], session.CSV(&out)); err != nil {
			c.session.Fail()
		}
		c.session.Sync()
		_, rows, _ := strings.Cut(out.String(), "\n")
		words = append(words, strings.Fields(rows)...)
	}
	if e, ok := errors.AsType[*session.Error](err); ok {
		rest, _, _ := strings.Cut(e.Source[e.Offset:], " ")
		words = append(words, "error", string(e.State), "at", rest+":", e.Message)
	} else if err != nil {
		c.Fatal(err)
	}
	return strings.Join(words, " ")
}

// do checks that a script succeeds without rows or warnings.
func (c client) do(script string) {
	c.Helper()
	c.want(script, "")
}

func (c client) want(script, want string) {
	c.Helper()
	if got := c.try(script); got != want {
		c.Fatalf("%s\n got: %s\nwant: %s", script, got, want)
	}
}

// says checks that the result of try contains some phrases.
func (c client) says(script string, phrases ...string) {
	c.Helper()
	got := c.try(script)
	for _, phrase := range phrases {
		if !strings.Contains(got, phrase) {
			c.Fatalf("%s\n got: %s\nwant: %s", script, got, phrase)
		}
	}
}

// hasViews checks the names of the job's views, in order.
func (c client) hasViews(want string) {
	c.Helper()
	c.want("select matviewname from pg_matviews where schemaname = 'shop' order by 1", want)
}

// onPut calls a function after each conditional write.
type onPut struct {
	objstore.Bucket
	then func()
}

func (b onPut) PutIf(ctx context.Context, key string, body []byte, v objstore.Version) (objstore.Version, error) {
	defer b.then()
	return b.Bucket.PutIf(ctx, key, body, v)
}

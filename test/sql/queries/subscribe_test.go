package queries_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// till is the job "shop". Its views totals and sold have a history, and plain has none.
type till struct {
	t       *testing.T
	bucket  *mem.Bucket
	folder  string
	files   int
	columns string // of totals, if they differ
}

func newTill(t *testing.T) *till { return &till{t: t, bucket: mem.New(), folder: t.TempDir()} }

// sell lets the job process one more file.
func (s *till) sell(o run.Options, rows ...string) {
	s.t.Helper()
	s.files++
	text := "shop,cents\n" + strings.Join(rows, "\n") + "\n"
	if err := os.WriteFile(filepath.Join(s.folder, fmt.Sprint(s.files, ".csv")), []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	job := sqljob.Parse("shop.sql", `
		create table sales (shop text, cents int) with (connector = 'file', url = '${IN}/*.csv', watch = '1s');
		create materialized view totals with (history = '1h') as
			select `+cmp.Or(s.columns, "shop, sum(cents) as cents")+` from sales group by shop;
		create materialized view sold with (history = '1h') as select cents from sales;
		create materialized view plain as table totals`, map[string]string{"IN": s.folder})
	o.Store, o.UntilIdle, o.Lanes, o.Partitions = s.bucket, true, 1, 2
	if _, err := run.Run(s.t.Context(), job, o); err != nil {
		s.t.Fatal(err)
	}
}

// subscriber collects the lines of each checkpoint.
type subscriber struct {
	session.Output
	t        *testing.T
	text     strings.Builder
	commits  chan string
	ended    chan error
	warnings chan string
	read     *atomic.Int64 // rows
	idles    atomic.Int64  // calls of Idle
}

func (s *subscriber) Commit() error {
	err := s.End("")
	s.commits <- s.text.String()
	s.text.Reset()
	return err
}

func (s *subscriber) Idle() error {
	s.idles.Add(1)
	return nil
}

func subscribe(t *testing.T, db *session.DB, statement string) *subscriber {
	s := &subscriber{t: t, commits: make(chan string, 100), ended: make(chan error, 1)}
	s.Output = session.CSV(&s.text)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	s.warnings = make(chan string, 100)
	sess := db.ClientSession()
	s.read = &sess.RowsRead
	sess.Warn = func(message string) { s.warnings <- message }
	running.Go(func() { s.ended <- sess.Run(ctx, "test", statement, s) })
	t.Cleanup(func() { cancel(); running.Wait() })
	return s
}

// next checks the next commit, whose changes may have any order, and returns its checkpoint.
func (s *subscriber) next(want ...string) (checkpoint string) {
	s.t.Helper()
	var lines, got []string
	select {
	case text := <-s.commits:
		isHeader := func(line string) bool { return strings.HasPrefix(line, "_checkpoint,_op") }
		lines = slices.DeleteFunc(strings.Fields(text), isHeader)
	case err := <-s.ended:
		s.t.Fatalf("the subscription has ended: %v", err)
	}
	for i, line := range lines {
		number, change, _ := strings.Cut(line, ",")
		if (i > 0 && number != checkpoint) || strings.HasPrefix(change, "commit") != (i == len(lines)-1) {
			s.t.Fatalf("these lines are not one checkpoint: %q", lines)
		}
		checkpoint = number
		if i < len(lines)-1 {
			got = append(got, change)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.t.Fatalf("got the changes %q, want %q", got, want)
	}
	return checkpoint
}

func (s *subscriber) fails(state sqlstate.Code, reason string) {
	s.t.Helper()
	err := <-s.ended
	if e, ok := errors.AsType[*session.Error](err); !ok || e.State != state || !strings.Contains(e.Message, reason) {
		s.t.Errorf("got %v, want SQLSTATE %s with %q", err, state, reason)
	}
}

func TestSubscribeFollowsCheckpoints(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		shop := newTill(t)
		db := session.Open(session.Options{Bucket: shop.bucket, Timeout: time.Second, Memory: 16 << 20})
		t.Cleanup(func() { db.Close() })
		shop.sell(run.Options{}, "a,1", "b,2")
		const joined = "select count(*), (select max(cents) from shop.totals) from shop.sold"
		totals, plain := subscribe(t, db, "subscribe shop.totals"), subscribe(t, db, "subscribe shop.plain")
		both := subscribe(t, db, "subscribe "+joined)
		first := totals.next("insert,a,1", "insert,b,2")
		plain.next("insert,a,1", "insert,b,2")
		both.next("insert,2,2")

		time.Sleep(time.Minute) // waiting does not count against the timeout
		shop.sell(run.Options{}, "a,5", "a,5")
		second := totals.next("delete,a,1", "insert,a,11")
		plain.next("delete,a,1", "insert,a,11")
		both.next("delete,2,2", "insert,4,11")
		shop.sell(run.Options{}, "c,3")
		third := totals.next("insert,c,3")
		plain.next("insert,c,3")

		for _, c := range []struct {
			statement string
			commits   [][]string
		}{
			{"shop.totals after " + first, [][]string{{"delete,a,1", "insert,a,11"}, {"insert,c,3"}}},
			{"shop.totals after " + second, [][]string{{"insert,c,3"}}},
			{"select cents from shop.sold where cents < 5 after " + first, [][]string{nil, {"insert,3"}}},
			{joined + " after " + first, [][]string{{"delete,2,2", "insert,4,11"}, {"delete,4,11", "insert,5,11"}}},
		} {
			resumed, last := subscribe(t, db, "subscribe "+c.statement), ""
			resumed.next() // only the header
			for _, want := range c.commits {
				last = resumed.next(want...)
			}
			if last != third {
				t.Errorf("%s: the last checkpoint is %s, want %s", c.statement, last, third)
			}
		}
		subscribe(t, db, "subscribe shop.plain after "+first).fails("55000", "WITH (history")
		subscribe(t, db, "subscribe shop.totals after 999").fails("55000", "ends at checkpoint")

		shop.sell(run.Options{Fresh: true}, "d,4")
		totals.fails("55000", "started afresh")
		subscribe(t, db, "subscribe shop.totals after "+third).fails("55000", "outside the history")
	})
}

func TestSubscriptionsShareOnePoll(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		shop := newTill(t)
		shop.sell(run.Options{}, "a,1")
		bucket := fault.Wrap(shop.bucket, nil)
		db := session.Open(session.Options{Bucket: bucket})
		t.Cleanup(func() { db.Close() })
		for range 5 {
			subscribe(t, db, "subscribe shop.totals").next("insert,a,1")
			time.Sleep(111 * time.Millisecond)
		}
		before := len(bucket.Calls())
		time.Sleep(10 * time.Second)
		if requests := len(bucket.Calls()) - before; requests != 40 {
			t.Errorf("five idle subscriptions have made %d requests in 10s, want 40", requests)
		}
	})
}

func TestSubscribeNeedsCheckpoints(t *testing.T) {
	bucket := mem.New()
	finishShop(t, bucket, 4)
	db := session.Open(session.Options{Bucket: bucket})
	for statement, reason := range map[string]string{
		"subscribe select 1":                                                  "only constants",
		"subscribe select now() from shop.thirds":                             "the clock",
		"subscribe select 1 from shop.thirds, pg_class":                       "the system table",
		"create temp table t (n int); subscribe select 1 from shop.thirds, t": `the table "t"`,
	} {
		subscribe(t, db, statement).fails(sqlstate.Unsupported, reason)
	}
	_, err := askBucket(t, bucket, "subscribe shop.thirds")
	if err == nil || !strings.Contains(err.Error(), "has no end") {
		t.Errorf("with an output that collects its rows: got %v", err)
	}
}

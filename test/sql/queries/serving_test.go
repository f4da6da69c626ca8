package queries_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
	"github.com/sabot-stream/sabot/view"
)

// farBucket is a remote bucket that counts its requests, and can be unreachable.
type farBucket struct {
	*fault.Bucket
	isDown atomic.Bool
}

var errDown = base.WithKind(base.Retry, errors.New("the network is down"))

func (*farBucket) Limits() objstore.Limits { return objstore.Limits{Remote: true} }

func (b *farBucket) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	if b.isDown.Load() {
		return nil, "", errDown
	}
	return b.Bucket.Get(ctx, key)
}

func (b *farBucket) Stat(ctx context.Context, key string) (int64, objstore.Version, error) {
	if b.isDown.Load() {
		return 0, "", errDown
	}
	return b.Bucket.Stat(ctx, key)
}

// farServer is a DB over a farBucket, with one session.
type farServer struct {
	*preparing
	db     *session.DB
	bucket *farBucket
}

func newFarServer(t *testing.T, bucket objstore.Bucket) *farServer {
	s := &farServer{bucket: &farBucket{Bucket: fault.Wrap(bucket, nil)}}
	s.db = session.Open(session.Options{Bucket: s.bucket})
	s.preparing = preparingIn(t, s.db)
	return s
}

// ask is preparing.answer for a text.
func (s *farServer) ask(query string) string {
	s.t.Helper()
	statements, err := session.Parse("test", query)
	if err != nil {
		s.t.Fatal(err)
	}
	return s.answer(statements[0])
}

func (s *farServer) requestsOf(f func()) int {
	synctest.Wait()
	before := len(s.bucket.Calls())
	f()
	return len(s.bucket.Calls()) - before
}

// ledger is the job "bank". Its views have the accounts whose balance is not zero.
type ledger struct {
	till
	indexes string
}

// book adds an amount to each of some accounts.
func (l *ledger) book(amounts map[int]int) {
	l.t.Helper()
	l.files++
	text := []byte("id,cents\n")
	for id, cents := range amounts {
		text = fmt.Appendf(text, "%d,%d\n", id, cents)
	}
	if err := os.WriteFile(filepath.Join(l.folder, fmt.Sprint(l.files, ".csv")), text, 0o600); err != nil {
		l.t.Fatal(err)
	}
	job := sqljob.Parse("bank.sql", `
		create table moves (id int, cents int) with (connector = 'file', url = '${IN}/*.csv', watch = '1s');
		create materialized view accounts as
			select id, sum(cents) cents, 'no' || id name from moves group by id having sum(cents) <> 0;
		create materialized view logged with (history = '1h') as table accounts;
		create materialized view sums as select id, sum(cents) cents from moves group by id;`+l.indexes,
		map[string]string{"IN": l.folder})
	if _, err := run.Run(l.t.Context(), job, run.Options{Store: l.bucket, UntilIdle: true, Lanes: 2, Partitions: 4}); err != nil {
		l.t.Fatal(err)
	}
}

// newLedger opens accounts from 0 on. Each has a cent more than its number.
func newLedger(t *testing.T, accounts int, indexes string) *ledger {
	l, amounts := &ledger{*newTill(t), indexes}, map[int]int{}
	for id := range accounts {
		amounts[id] = id + 1
	}
	l.book(amounts)
	return l
}

func TestWarmReadsSendNoRequests(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		bank := newLedger(t, 20_000, "")
		s := newFarServer(t, bank.bucket)
		read := func(want string) {
			t.Helper()
			lookup, scan := s.ask("select cents from bank.accounts where id = 0"), s.ask("select min(cents) from bank.sums")
			if got := lookup + " " + scan; got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
		}
		read("cents 1 min 1")
		all := s.requestsOf(func() {
			for range 100 {
				time.Sleep(100 * time.Millisecond)
				if n := s.requestsOf(func() { read("cents 1 min 1") }); n > 0 {
					t.Fatalf("a warm read has waited for %d requests", n)
				}
			}
		})
		if all > 50 {
			t.Errorf("the server has sent %d requests in 10s, want at most 50", all)
		}
		bank.book(map[int]int{0: -5})
		time.Sleep(view.RecentAge)
		read("cents -4 min -4")

		s.bucket.isDown.Store(true)
		time.Sleep(view.RecentAge)
		if got := s.ask("select min(cents) from bank.sums"); !strings.Contains(got, "the network is down") {
			t.Errorf("during an outage: got %q, want an error", got)
		}
		s.bucket.isDown.Store(false)
		read("cents -4 min -4")

		time.Sleep(10 * time.Second)
		if n := s.requestsOf(func() { time.Sleep(time.Hour) }); n > 0 {
			t.Errorf("an idle server has sent %d requests", n)
		}
	})
}

func TestRefreshHoldsOnAnotherServer(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		bucket := mem.New()
		finishShop(t, bucket, 3)
		first, second := newFarServer(t, bucket), newFarServer(t, bucket)
		for _, rows := range []int{6, 9} {
			second.ask("table shop.thirds")
			finishShop(t, bucket, rows)
			first.do("refresh materialized view shop.thirds")
			if got := second.ask("select sum(n) from shop.thirds"); got != fmt.Sprint("sum ", rows) {
				t.Errorf("got %q, want %d", got, rows)
			}
		}
	})
}

func TestFreshReadsAndThePastNeedNoPoll(t *testing.T) {
	for setting, query := range map[string]string{
		"0":  "select sum(n) from shop.thirds",
		"-1": "select sum(n) from shop.thirds for system_time as of now()",
	} {
		synctest.Test(t, func(t *testing.T) {
			bucket := mem.New()
			s := newFarServer(t, bucket)
			s.ask("table shop.thirds")
			finishShop(t, bucket, 3)
			s.do("set max_staleness = " + setting)
			if got := s.ask(query); got != "sum 3" {
				t.Errorf("%s: got %q, want the rows of the new job", query, got)
			}
		})
	}
}

func TestJoinsReadOnlyMatchingRows(t *testing.T) {
	tier.Integration(t)
	bank := newLedger(t, 5000, "create index on accounts (name); create index on sums (cents)")
	s, control := newFarServer(t, bank.bucket), newFarServer(t, bank.bucket)
	s.do("set search_path = bank")
	control.do("set search_path = bank; set enable_indexscan = off")
	for _, query := range []string{
		"select a.name from sums s join accounts a on a.id = s.cents where s.id = %d",
		"select a.name from sums s left join accounts a on a.id = s.cents + 4294967296 where s.id = %d",
		"select a.name from sums s left join accounts a on a.id = nullif(s.id, 7) where s.id = %d",
		"select a.id from logged l join accounts a using (name) where l.id in (3, %d)",
		"select l.name from sums s join accounts a on a.id = s.cents join logged l on l.id = a.cents where s.id = %d",
		"select name from accounts where id in (select cents from sums where id = %d)",
		"select id from sums s where id = %d and not exists (select from accounts where id = s.cents)",
		"select (select name from accounts where id = s.cents) from sums s where id = %d",
		"select (select count(*) from sums where cents = a.id) from accounts a where id = %d",
		"select name from accounts join (values (1), (%d), (null)) v (id) using (id)",
		"select a.name from sums s left join accounts a on a.id = s.cents where s.cents > %d order by s.cents limit 3",
	} {
		for _, id := range []int{7, 8, 7, 4999, 5000, 0} { // The later ones may use a kept plan.
			text, before, scanned := fmt.Sprintf(query, id), s.RowsRead.Load(), control.RowsRead.Load()
			got, want := s.ask(text), control.ask("with unused as (select 1) "+text)
			if read := s.RowsRead.Load() - before; got != want || read > 50 {
				t.Errorf("%s: got %q from %d rows, want %q from a few", text, got, read, want)
			}
			if control.RowsRead.Load()-scanned < 5000 {
				t.Errorf("%s: the control has scanned no view", text)
			}
		}
	}
	// postgres_fdw asks for the cost of a parameterized scan.
	if got := s.ask("explain select name from accounts where ((((SELECT null::integer)::integer) = id))"); !strings.Contains(got, "cost=0.00..0.") {
		t.Errorf("a lookup has the plan %s, want a cost below 1", got)
	}
}

func TestScanNamesItsMissingIndex(t *testing.T) {
	tier.Integration(t)
	bank := newLedger(t, view.SmallRows+1, "")
	s := newFarServer(t, bank.bucket)
	queries := map[string]string{
		"select id from bank.sums order by id desc limit 1":                       "CREATE INDEX ON sums (id DESC)",
		"select id from bank.sums where cents = 7 and id > 3 order by id limit 1": "CREATE INDEX ON sums (cents, id)",
	}
	for query, want := range queries {
		first, again := s.ask(query), s.ask(query)
		if !strings.HasSuffix(first, want) || s.warnings != nil {
			t.Errorf("%s: got %q and then %q, want the advice %s once", query, first, again, want)
		}
		bank.indexes += want + ";"
	}
	bank.book(map[int]int{1: 1})
	s = newFarServer(t, bank.bucket)
	for query := range queries {
		got := s.ask(query)
		if s.warnings != nil || s.RowsRead.Load() > 50 {
			t.Errorf("%s: with its index, got %q from %d rows", query, got, s.RowsRead.Load())
		}
	}
}

// replica applies the changes of a subscription.
type replica struct {
	*subscriber
	query, checkpoint string
	rows              []string
}

// catchUp applies the commits that have arrived, and returns their number.
func (r *replica) catchUp() (commits int) {
	for ; len(r.commits) > 0; commits++ {
		for line := range strings.FieldsSeq(<-r.commits) {
			fields := strings.SplitN(line, ",", 3)
			switch i := slices.Index(r.rows, fields[2]); {
			case fields[1] == "commit":
				r.checkpoint = fields[0]
			case fields[1] == "insert":
				r.rows = append(r.rows, fields[2])
			case fields[1] == "delete" && i < 0:
				r.t.Fatalf("%s: it deletes %s, which it does not have", r.query, fields[2])
			case fields[1] == "delete":
				r.rows = slices.Delete(r.rows, i, i+1)
			}
		}
	}
	slices.Sort(r.rows)
	return commits
}

// Outages make the server skip commits, and the compactions between them.
func TestSubscribersFollowRandomChanges(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		seed := rand.Uint64()
		random := rand.New(rand.NewPCG(seed, 0))
		bank := newLedger(t, 6, "create index on accounts (cents)")
		s, oracle := newFarServer(t, bank.bucket), newFarServer(t, bank.bucket)
		var replicas []*replica
		for _, name := range []string{"accounts", "logged", "sums"} {
			for _, query := range []string{"table %s", "select * from %s where id = 0", "select id from %s where id in (1, 7)",
				"select id from %s where cents = 2", "select count(*) from %s where cents > 2",
				"select a.cents + b.cents from %s a, %[1]s b where a.id = 1 and b.id = 2",
				"select a.cents - b.cents from %s a, bank.logged b where a.id = 1 and b.id = 1"} {
				query = fmt.Sprintf(query, "bank."+name)
				replicas = append(replicas, &replica{subscriber: subscribe(t, s.db, "subscribe "+query), query: query})
			}
		}
		for step := range 15 {
			synctest.Wait()
			s.bucket.isDown.Store(random.IntN(2) == 0)
			for range 1 + random.IntN(3) {
				bank.book(map[int]int{random.IntN(3): random.IntN(3) - 1, random.IntN(8): random.IntN(5) - 2})
			}
			s.bucket.isDown.Store(false)
			time.Sleep(time.Second)
			for _, r := range replicas {
				r.catchUp()
				if want := strings.Fields(oracle.ask(r.query))[1:]; !slices.Equal(r.rows, want) || len(r.ended) > 0 {
					t.Fatalf("seed %d, step %d, %s: got %q, want %q", seed, step, r.query, r.rows, want)
				}
			}
		}
	})
}

func TestSubscriberSleepsThroughOtherChanges(t *testing.T) {
	tier.Integration(t)
	for _, name := range []string{"accounts", "logged", "sums"} {
		synctest.Test(t, func(t *testing.T) {
			bank := newLedger(t, 200, "")
			s := newFarServer(t, bank.bucket)
			follow := func(id int) *subscriber {
				return subscribe(t, s.db, fmt.Sprintf("subscribe select cents from bank.%s where id = %d", name, id))
			}
			changed, other := follow(1), follow(2)
			changed.next("insert,2")
			other.next("insert,3")
			synctest.Wait()
			idles := other.idles.Load()
			time.Sleep(time.Minute)
			if woken := other.idles.Load() - idles; woken > 0 {
				t.Errorf("%s: a minute without changes has woken a subscriber %d times", name, woken)
			}
			bank.book(map[int]int{1: 5})
			checkpoint := changed.next("delete,2", "insert,7")
			synctest.Wait()
			if len(other.commits) > 0 || changed.read.Load() > 3 {
				t.Errorf("%s: %d needless commits, and %d rows read", name, len(other.commits), changed.read.Load())
			}
			if progress := other.next(); progress != checkpoint {
				t.Errorf("%s: the other subscriber has advanced to %s, want %s", name, progress, checkpoint)
			}
			for _, isDown := range []bool{true, false, true} {
				s.bucket.isDown.Store(isDown)
				time.Sleep(time.Second)
			}
			if n := len(other.warnings); n != 2 || !strings.Contains(<-other.warnings, "delayed") {
				t.Errorf("two outages have caused %d warnings, want two about delays", n)
			}
		})
	}
}

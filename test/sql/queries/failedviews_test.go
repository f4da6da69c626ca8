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

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
	"github.com/sabot-stream/sabot/view"
)

const (
	counted = "counted as select count(*) n from sales"
	// The names of the shops are no numbers.
	faulty = "faulty as select sum(shop::int) n from sales"
)

// manyRows are enough for the limit on bad records to apply.
var manyRows = strings.TrimSpace(strings.Repeat("secret,1\n", 1000))

func (s *till) mustHear(query, want string, grants ...string) {
	s.t.Helper()
	if got := s.hear(query, grants...); !strings.Contains(got, want) {
		s.t.Fatalf("%s: got %q, want %q in it", query, got, want)
	}
}

// mustFail is like edit, and checks that the run ends with exactly the given failed results. It
// returns how often the first has failed.
func (s *till) mustFail(o run.Options, failed string, views ...string) (failures uint32) {
	s.t.Helper()
	err := s.edit(o, "1,1", views...)
	state, openErr := view.Open(s.t.Context(), s.bucket, "shop")
	if openErr != nil {
		s.t.Fatal(openErr)
	}
	defer state.Close()
	var names []string
	records := checkpoint.FailedResults(state.Manifest())
	for _, r := range records {
		names = append(names, r.Name)
	}
	if strings.Join(names, " ") != failed || sabot.KindOf(err) != sabot.Invalid {
		s.t.Fatalf("the results %q have failed, with the error %v, want %q", names, err, failed)
	}
	return records[0].Failures
}

func TestAFaultyNewViewFailsAloneWithItsReaders(t *testing.T) {
	const reader = "reader as select n + 1 m from faulty"
	shop := newTill(t)
	shop.mustEdit(manyRows, counted)
	shop.mustFail(run.Options{}, "faulty reader", counted, faulty, reader)
	shop.mustHear("table shop.counted", "n 1001")
	shop.mustHear("select name, view_state, failed, error like '%bad%' from sabot_views order by 1",
		"counted,serving,f, faulty,failed,t,t reader,failed,t,t")
	shop.mustHear("table shop.reader", `has failed before it was built: 1000 of 1001 rows of operator "faulty" are bad`)
	for _, query := range []string{"table shop.faulty", "subscribe shop.faulty", "table sabot_views",
		"select * from shop.faulty for system_time as of now()"} {
		if got := shop.hear(query, "shop.faulty"); strings.Contains(got, "secret") {
			t.Errorf("%s: a user with a grant for the view gets %q", query, got)
		}
	}

	// Short runs try once more, and then wait. The edit of another view is no reason to try.
	for i, c := range []struct {
		options  run.Options
		failures uint32
	}{{run.Options{}, 2}, {run.Options{}, 2}, {run.Options{Rebuild: []string{"faulty"}}, 3}} {
		other := fmt.Sprintf("other%d as table counted", i)
		if got := shop.mustFail(c.options, "faulty reader", counted, faulty, reader, other); got != c.failures {
			t.Fatalf("after run %d, the view has failed %d times, want %d", i, got, c.failures)
		}
	}
	shop.mustEdit("1,1", counted, strings.Replace(faulty, "shop::int", "cents", 1), reader)
	shop.mustHear("table shop.reader", "m 1006")
}

func TestAFaultyViewOfANewJobFailsAlone(t *testing.T) {
	shop := newTill(t)
	if err := os.WriteFile(filepath.Join(shop.folder, "0.csv"), []byte("shop,cents\nb,1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	shop.mustFail(run.Options{FailOnBadRecord: true}, "faulty", counted, faulty) // a worker finds this error
	shop.mustHear("table shop.counted", "n 2")
	shop.mustEdit("1,1", counted, faulty)
	shop.mustHear("table shop.faulty", "n 2")
}

func TestAChangedViewThatFailsKeepsItsRows(t *testing.T) {
	good := strings.Replace(faulty, "shop::int", "cents", 1)
	shop := newTill(t)
	shop.mustEdit(manyRows, counted, good)
	for range 3 {
		shop.mustFail(run.Options{}, "faulty", counted, faulty)
		shop.mustHear("table shop.faulty", "n 1000 WARNING view shop.faulty has failed")
	}
	// These rows come from a file that vanishes while the job does not read it for the view.
	if err := os.Remove(filepath.Join(shop.folder, "1.csv")); err != nil {
		t.Fatal(err)
	}
	if err := shop.edit(run.Options{}, "1,1", counted, good); !strings.Contains(fmt.Sprint(err), "--allow-state-loss") {
		t.Fatalf("got the error %v, want a request for the flag", err)
	}
	shop.mustFail(run.Options{MaxBad: 0.5}, "faulty", counted, faulty) // nor does a retry lose them
	shop.mustHear("table shop.faulty", "n 1000 WARNING")
	if err := shop.edit(run.Options{AllowStateLoss: true}, "1,1", counted, good); err != nil {
		t.Fatal(err)
	}
	shop.mustHear("table shop.faulty", "n 6")
}

func TestAServingViewFailsAlone(t *testing.T) {
	const copied = "copied as select shop, cents, count(*) n from sales group by shop, cents"
	const ofCopy = "faulty as select sum(shop::int) n from copied"
	var rows []string
	for i := range 1000 {
		rows = append(rows, fmt.Sprint("a,", i))
	}
	shop := newTill(t)
	shop.mustEdit("7,1", copied, ofCopy)
	_ = shop.edit(run.Options{}, strings.Join(rows, "\n"), copied, ofCopy) // the next run has the same error
	shop.mustFail(run.Options{}, "faulty", copied, ofCopy)
	shop.mustHear("table shop.faulty", "n 7 WARNING view shop.faulty has failed")
	shop.mustHear("select count(*) from shop.copied", "count 1002")
	if err := shop.edit(run.Options{MaxBad: 1}, "2,1", copied, ofCopy); err != nil {
		t.Fatal(err)
	}
	shop.mustHear("table shop.faulty", "n 10 WARNING view shop.faulty omits 1,000 rows")

	// The files of a view might be deleted while it is set aside, so a savepoint keeps its state.
	shop = newTill(t)
	shop.mustEdit("7,1", counted, faulty)
	if err := shop.edit(run.Options{NoSelfHealing: true}, manyRows, counted, faulty); sabot.KindOf(err) != sabot.Invalid {
		t.Fatalf("got the error %v, want the job to stop", err)
	}
	shop.mustHear("table shop.counted", "n 1 WARNING view shop.counted may be out of date")
	shop.mustFail(run.Options{}, "faulty", counted, faulty)
	shop.mustHear("table shop.counted", "n 1002")
	if err := shop.edit(run.Options{MaxBad: 1}, "2,1", counted, faulty); sabot.KindOf(err) != sabot.Invalid {
		t.Fatalf("got the error %v, want the view to wait for consent", err)
	}
	consent := run.Options{MaxBad: 1, Rebuild: []string{"faulty"}, AllowStateLoss: true}
	if err := shop.edit(consent, "3,1", counted, faulty); err != nil {
		t.Fatal(err)
	}
	shop.mustHear("table shop.faulty", "n 13 WARNING view shop.faulty omits 1,000 rows")
}

// hooks has the functions that the SQL function hooked(name, n) calls, by name.
var hooks sync.Map

var registerHooked = sync.OnceValue(func() error {
	return sqljob.Function("hooked", func(name string, n int32) int32 {
		f, _ := hooks.Load(name)
		f.(func())()
		return n
	})
})

// hookedView returns a view that calls f for each row.
func hookedView(t *testing.T, f func()) string {
	if err := registerHooked(); err != nil {
		t.Fatal(err)
	}
	hooks.Store(t.Name(), f)
	return fmt.Sprintf("faulty as select sum(hooked('%s', cents)) n from sales", t.Name())
}

// invoke is like edit, but runs the job as on Lambda.
func (s *till) invoke(o run.Options, views ...string) (run.Result, error) {
	s.t.Helper()
	o.Store, o.Lanes, o.Partitions = abortable{s.bucket, o.Abort}, 1, 2
	return run.Invoke(s.t.Context(), s.jobWith("1,1", views...), o)
}

// abortable is the bucket of a process, which commits nothing once it has been aborted.
type abortable struct {
	objstore.Bucket
	abort <-chan struct{}
}

func (b abortable) PutIf(ctx context.Context, key string, body []byte, v objstore.Version) (objstore.Version, error) {
	select {
	case <-b.abort:
		return "", run.ErrAborted
	default:
		return b.Bucket.PutIf(ctx, key, body, v)
	}
}

func TestOrderlyEndsAreNoCrashLoop(t *testing.T) {
	shop := newTill(t)
	shop.mustEdit("1,1", counted)
	// Without another view, the error stops the job before the first checkpoint of the build.
	const divided = "counted as select 1 / (cents - 1) n from sales"
	if _, err := shop.invoke(run.Options{FailOnBadRecord: true}, divided); err == nil {
		t.Fatal("the invocation has succeeded")
	}
	state, err := view.Open(t.Context(), shop.bucket, "shop")
	if err != nil {
		t.Fatal(err)
	}
	defer state.Close()
	if build := state.Manifest().Build; build == nil || build.Starts != 0 {
		t.Errorf("the build is %v, want one without crashes", build)
	}
}

func TestACrashLoopFailsOnlyTheBuild(t *testing.T) {
	shop := newTill(t)
	shop.mustEdit("1,1", counted)
	var kill func()
	deadly := hookedView(t, func() { kill() })
	for i := range checkpoint.MaxCrashes + 2 {
		abort := make(chan struct{})
		kill = sync.OnceFunc(func() { close(abort) })
		result, err := shop.invoke(run.Options{Abort: abort}, counted, deadly)
		if i < checkpoint.MaxCrashes && !errors.Is(err, run.ErrAborted) {
			t.Fatalf("invocation %d has ended with %v, want a crash", i, err)
		}
		if i >= checkpoint.MaxCrashes && (err != nil || !strings.Contains(result.FailedResults["faulty"], "memory")) {
			t.Fatalf("invocation %d has ended with %v, and the failed results %q", i, err, result.FailedResults)
		}
	}
	shop.mustHear("table shop.counted", "n 8")
	kill = func() {}
	if _, err := shop.invoke(run.Options{Rebuild: []string{"faulty"}}, counted, deadly); err != nil {
		t.Fatal(err)
	}
	shop.mustHear("table shop.faulty", "n 9")
}

func TestAViewThatPanicsFailsAloneInAnInvocation(t *testing.T) {
	t.Parallel() // it mostly waits between the restarts after a panic
	shop := newTill(t)
	shop.mustEdit("1,1", counted)
	panics := hookedView(t, func() { panic("out of range") })
	for range 3 {
		result, err := shop.invoke(run.Options{}, counted, panics)
		if err != nil || !strings.Contains(result.FailedResults["faulty"], "out of range") {
			t.Fatalf("the invocation has ended with %v, and the failed results %q", err, result.FailedResults)
		}
	}
	shop.mustHear("table shop.counted", "n 4")
}

// The invocation has made no commit of its own when it finds the error.
func TestAServingViewFailsAloneInAnInvocation(t *testing.T) {
	const ofCounted = "faulty as select 1 / (n - 2) n from counted"
	shop := newTill(t)
	shop.mustEdit("1,1", counted, ofCounted)
	result, err := shop.invoke(run.Options{FailOnBadRecord: true}, counted, ofCounted)
	if err != nil || result.FailedResults["faulty"] == "" {
		t.Fatalf("the invocation has ended with %v, and the failed results %q", err, result.FailedResults)
	}
	shop.mustHear("table shop.counted", "n 2")
	shop.mustHear("table shop.faulty", "n -1 WARNING view shop.faulty has failed")
}

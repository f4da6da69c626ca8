package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/file"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

const day = 24 * time.Hour

// wrongClock is the system's clock with an error.
type wrongClock struct {
	clock.Clock
	ahead atomic.Int64
}

func (c *wrongClock) Now() time.Time { return c.Clock.Now().Add(time.Duration(c.ahead.Load())) }

const (
	clockedSales  = "create table sales (at timestamptz, n int) with (connector = 'file', url = '*.jsonl', watch = '1s');"
	clockedRecent = "create materialized view recent as select count(*) from sales where at > now() - interval '1 day';"
	clockedTotal  = "create materialized view total with (history = '100d') as select sum(n) from sales;"
)

// clockedJob is a job in a folder bucket, with a clock of its own.
type clockedJob struct {
	*warehouse
	clock *wrongClock
	text  string
}

func clockedJobOf(t *testing.T, text string) clockedJob {
	j := clockedJob{newWarehouse(t), &wrongClock{Clock: clock.Real()}, text}
	bucket, err := file.Open("bucket", file.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	j.bucket, j.options.Store, j.options.Clock = bucket, bucket, j.clock
	return j
}

// newClockedJob runs a job whose view recent has one row while the clock is right.
func newClockedJob(t *testing.T) clockedJob {
	j := clockedJobOf(t, clockedSales+clockedRecent+clockedTotal)
	write(t, "1.jsonl", fmt.Sprintf(`{"at": %q, "n": 1}`, time.Now().Format(time.RFC3339)))
	if err := j.run(); err != nil {
		t.Fatal(err)
	}
	return j
}

func (j clockedJob) job() *sabot.Job { return sqljob.Parse("shop.sql", j.text, nil) }

func (j clockedJob) run() error {
	_, err := run.Run(j.Context(), j.job(), j.options)
	return err
}

// runUnchecked runs the job with a clock that is ahead, in a bucket that has no clock.
func (j clockedJob) runUnchecked(ahead time.Duration) {
	j.clock.ahead.Store(int64(ahead))
	defer j.clock.ahead.Store(0)
	j.options.Store = struct {
		objstore.Bucket
		objstore.Locker
	}{j.bucket, objstore.LockerOf(j.bucket)}
	defer func() { j.options.Store = j.bucket }()
	if err := j.run(); err != nil {
		j.Fatal(err)
	}
}

// warnsOfClock reports whether the readers and the status warn of the clock. They must agree.
func (j clockedJob) warnsOfClock() bool {
	j.Helper()
	db, warnings := session.Open(session.Options{Bucket: j.bucket}), ""
	defer db.Close()
	sess := db.Session()
	sess.Warn = func(message string) { warnings += message }
	if err := sess.Run(j.Context(), "query", "table shop.recent", session.CSV(io.Discard)); err != nil {
		j.Fatal(err)
	}
	problems := strings.Join(health.Assess(j.manifest(), time.Now()).Problems, "")
	const text = "a clock that was ahead"
	if strings.Contains(warnings, text) != strings.Contains(problems, text) {
		j.Errorf("a query warns %q, but the status says %q", warnings, problems)
	}
	return strings.Contains(warnings, text)
}

func (j clockedJob) wantRefusal(err error, direction string) {
	j.Helper()
	if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), direction+" the bucket's") {
		j.Errorf("got the error %v, want a clock %s the bucket's", err, direction)
	}
	if at := time.UnixMicro(j.manifest().CommittedUs); time.Since(at).Abs() > time.Hour || j.warnsOfClock() {
		j.Errorf("the wrong clock has had an effect; the last commit is at %v", at)
	}
}

func TestEveryRoleRefusesAWrongClock(t *testing.T) {
	j := newClockedJob(t)
	for direction, ahead := range map[string]time.Duration{"ahead of": 20 * day, "behind": -20 * day} {
		j.clock.ahead.Store(int64(ahead))
		j.wantRefusal(j.run(), direction)
		_, err := run.Invoke(t.Context(), j.job(), j.options)
		j.wantRefusal(err, direction)
		_, err = run.Coordinate(t.Context(), j.job(), j.options, node.Network{})
		j.wantRefusal(err, direction)
		j.wantRefusal(run.Work(t.Context(), j.job(), j.options, node.Membership{Name: "w"}), direction)
	}
	j.clock.ahead.Store(0)
	if err := j.run(); err != nil || j.ask("table shop.recent") != "1" {
		t.Errorf("with a correct clock, the job ends with %v, and the count is %s", err, j.ask("table shop.recent"))
	}
}

func TestAClockThatJumpsHasNoEffect(t *testing.T) {
	j := newClockedJob(t)
	j.options.UntilIdle, j.options.Checkpoint = false, 10*time.Millisecond
	term, ended := j.manifest().Term, make(chan error)
	go func() { ended <- j.run() }()
	tier.Wait(t, "the start", func() bool { return j.manifest().Term > term })
	j.clock.ahead.Store(int64(20 * day))
	j.wantRefusal(<-ended, "ahead of")
	if got := j.ask("table shop.recent"); got != "1" {
		t.Errorf("the count is %s, want 1", got)
	}

	j.clock.ahead.Store(0)
	connect := func(context.Context) (node.Conn, error) {
		j.clock.ahead.Store(int64(20 * day))
		return nil, errors.New("no coordinator")
	}
	j.wantRefusal(run.Work(t.Context(), j.job(), j.options, node.Membership{Name: "w", Connect: connect}), "ahead of")
}

func TestRowsThatAWrongClockHasDroppedComeBack(t *testing.T) {
	for name, repair := range map[string]func(*clockedJob, savepoint.Offline) error{
		"savepoint": func(j *clockedJob, offline savepoint.Offline) error {
			_, _, err := offline.Restore(j.Context(), "before")
			return err
		},
		"fresh": func(j *clockedJob, _ savepoint.Offline) error {
			j.options.Fresh = true
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := newClockedJob(t)
			offline := savepoint.Offline{Bucket: j.bucket, Job: "shop", Clock: clock.Real()}
			if err := offline.Create(t.Context(), "0123456789abcdef", "before"); err != nil {
				t.Fatal(err)
			}
			j.runUnchecked(20 * day)
			if err := j.run(); err != nil || j.ask("table shop.recent") != "0" || !j.warnsOfClock() {
				t.Fatalf("the job ends with %v, has kept the row, or does not warn", err)
			}
			if err := errors.Join(repair(&j, offline), j.run()); err != nil {
				t.Fatal(err)
			}
			if got := j.ask("table shop.recent"); got != "1" || j.warnsOfClock() {
				t.Errorf("the count is %s, want 1 without a warning", got)
			}
		})
	}
}

// withoutNow returns a job whose results do not depend on the clock. It has not run yet.
func withoutNow(t *testing.T) clockedJob {
	j := clockedJobOf(t, clockedSales+clockedTotal)
	write(t, "1.jsonl", `{"n": 1}`)
	return j
}

// wantClockWarning checks the end of the warning about the history, or that there is none.
func (j clockedJob) wantClockWarning(remedy string) {
	j.Helper()
	warning := checkpoint.ClockWarning(j.manifest(), time.Now())
	isRight := warning == ""
	if remedy != "" {
		isRight = strings.Contains(warning, "a clock that was ahead. The history") && strings.HasSuffix(warning, remedy)
	}
	if !isRight {
		j.Fatalf("the warning is %q, want the remedy %q", warning, remedy)
	}
}

func TestHistoryThatBeganWithAWrongClock(t *testing.T) {
	j := withoutNow(t)
	j.runUnchecked(time.Hour)
	j.wantClockWarning("Start the job with --fresh.")
	j.options.Fresh = true
	if err := j.run(); err != nil {
		t.Fatal(err)
	}
	j.wantClockWarning("")
	if got := j.ask("select * from shop.total for system_time as of now()"); got != "1" {
		t.Errorf("the sum is %s, want 1", got)
	}
}

func TestHistoryContinuesAfterAWrongClock(t *testing.T) {
	j := withoutNow(t)
	if err := j.run(); err != nil {
		t.Fatal(err)
	}
	before := time.Now().Format(time.RFC3339Nano)
	write(t, "2.jsonl", `{"n": 10}`)
	j.runUnchecked(time.Hour)
	j.wantClockWarning("The next commit with a correct clock repairs that.")
	write(t, "3.jsonl", `{"n": 100}`)
	if err := j.run(); err != nil {
		t.Fatal(err)
	}
	j.wantClockWarning("")
	for at, want := range map[string]string{"now()": "111", "'" + before + "'": "1"} {
		if got := j.ask("select * from shop.total for system_time as of " + at); got != want {
			t.Errorf("as of %s, the sum is %s, want %s", at, got, want)
		}
	}
}

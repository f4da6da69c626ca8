// Package harm measures the cost of a job to its source database, and checks it against limits.
//
//	judge := harm.WatchPostgres(t, server, db, harm.DefaultLimits)
//	... run the job as harm.User, and the application as any other user ...
//	for _, violation := range judge.Verdict(restarts) {
//		t.Error(violation)
//	}
//
// A Judge samples the server's own statistics, so it needs nothing from the job. The server must
// not serve another test meanwhile.
//
// A wait counts only while the server's lock tables attribute it to a session of User. Time is
// counted in samples, which become rarer on an overloaded machine. A duration is therefore a lower
// bound, and a test that looks for a lock must keep the job's reader stalled until the application
// has passed.
package harm

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// User is the superuser as which the job, its clients and its commands must connect.
const User = "sabot"

const (
	// period is the pause between two samples, and the time that each stands for.
	period = 50 * time.Millisecond
	// streamOverhead is the number of bytes that a new stream may cost, besides the retained log.
	streamOverhead = 64 << 10
	// steadySteps is the number of steps over which Steadily compares the read and the written log.
	steadySteps = 6
)

// Limits bounds the harm.
type Limits struct {
	Wait        time.Duration // of one statement of the application
	Trail       time.Duration // between a checkpoint and the moment at which the slot has followed it
	ReadFactor  int64         // bytes of log that the server reads for each that it writes
	Connections int           // at the same time
}

// DefaultLimits has the limits that Sabot promises. The connections suffice for a job that copies a
// table, and a verification of four tables.
var DefaultLimits = Limits{Wait: time.Second, Trail: 30 * time.Second, ReadFactor: 2, Connections: 20}

// sample is the state of a server at one moment.
type sample struct {
	blocked       map[string]string // the statements that wait for the job, by an ID of their execution
	locked        []string          // the tables that the job has locked, without their schemas
	connections   int
	isSynchronous bool // the job counts as a synchronous standby

	end       int64 // of the log, in bytes
	read      int64 // bytes of log that the server has read for the job so far
	confirmed int64 // the position of the slot that is furthest behind; end if there is none
	retained  int64 // bytes of log that the slots keep
}

// Judge watches a server.
type Judge struct {
	t      testing.TB
	limits Limits
	stop   func()

	mu             sync.Mutex
	samples        int
	first, last    sample
	waits, locks   map[string]time.Duration // of the keys of last.blocked, and of last.locked
	longestWaits   map[string]time.Duration // by the text of the statement
	connections    int
	retained       int64
	wasSynchronous bool

	// Only the test's goroutine uses these fields.
	longestTrail              time.Duration
	steadyRead, steadyWritten int64
}

// watch calls take at each period, until the verdict or the end of the test.
func watch(t testing.TB, limits Limits, take func() (sample, error)) *Judge {
	t.Helper()
	first, err := take()
	if err != nil {
		t.Fatalf("sample the server: %v", err)
	}
	j := &Judge{t: t, limits: limits, first: first, last: first, longestWaits: map[string]time.Duration{}}
	ctx, cancel := context.WithCancel(context.Background())
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for ctx.Err() == nil {
			time.Sleep(period)
			s, err := take()
			if err != nil {
				t.Errorf("sample the server: %v", err)
				return
			}
			j.record(s)
		}
	})
	j.stop = func() {
		cancel()
		sampling.Wait()
	}
	t.Cleanup(j.stop)
	return j
}

func (j *Judge) record(s sample) {
	j.mu.Lock()
	defer j.mu.Unlock()
	waits, locks := map[string]time.Duration{}, map[string]time.Duration{}
	for id, statement := range s.blocked {
		waits[id] = j.waits[id] + period
		j.longestWaits[statement] = max(j.longestWaits[statement], waits[id])
	}
	for _, table := range s.locked {
		locks[table] = j.locks[table] + period
	}
	j.waits, j.locks = waits, locks
	j.samples++
	j.last = s
	j.connections = max(j.connections, s.connections)
	j.retained = max(j.retained, s.retained)
	j.wasSynchronous = j.wasSynchronous || s.isSynchronous
}

// latest returns the last sample, and the judge's time.
func (j *Judge) latest() (sample, time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.last, time.Duration(j.samples) * period
}

// next is like latest, but waits for a sample that has begun after the call.
func (j *Judge) next() (s sample, now time.Duration) {
	j.t.Helper()
	_, called := j.latest()
	tier.Wait(j.t, "a sample of the server", func() bool {
		s, now = j.latest()
		return now > called+period
	})
	return s, now
}

// Locked returns for how long the job has now been holding a lock on a table.
func (j *Judge) Locked(table string) time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.locks[table]
}

// Steadily judges the log over a stretch in which the job has no reason to restart. It calls step
// repeatedly, which must write to the database, and wait for a checkpoint that has this write.
func (j *Judge) Steadily(step func()) {
	j.t.Helper()
	mark, _ := j.next()
	step()
	s, committed := j.next()
	for now := committed; s.confirmed <= mark.end && j.longestTrail <= j.limits.Trail; {
		step()
		s, now = j.next()
		j.longestTrail = max(j.longestTrail, now-committed)
	}
	step() // The job may have needed a new stream to advance the slot.
	before, _ := j.next()
	for range steadySteps {
		step()
	}
	after, _ := j.next()
	j.steadyRead += after.read - before.read
	j.steadyWritten += after.end - before.end
}

// Verdict ends the sampling, logs the measurements, and describes each that exceeds its limit.
// Restarts is the number of events after which the job may need a new stream, such as kills, edits
// and migrations. For each, the server may read the retained log again.
func (j *Judge) Verdict(restarts int) (violations []string) {
	j.t.Helper()
	j.next()
	j.stop()
	read, written := j.last.read-j.first.read, j.last.end-j.first.end
	add := func(format string, args ...any) { violations = append(violations, fmt.Sprintf(format, args...)) }
	var longestWait time.Duration
	for statement, wait := range j.longestWaits {
		longestWait = max(longestWait, wait)
		if wait > j.limits.Wait {
			add("the application has waited at least %v for the job, in: %.200s", wait, statement)
		}
	}
	if j.wasSynchronous {
		add("the job has been a synchronous standby")
	}
	if j.connections > j.limits.Connections {
		add("the job has had %d connections, want at most %d", j.connections, j.limits.Connections)
	}
	if j.longestTrail > j.limits.Trail {
		add("the slot has not followed a checkpoint within %v", j.limits.Trail)
	}
	if j.steadyRead > j.limits.ReadFactor*j.steadyWritten {
		add("without a restart, the server has read %d bytes of log for %d written", j.steadyRead, j.steadyWritten)
	}
	if read > j.limits.ReadFactor*written+int64(restarts)*(j.retained+streamOverhead) {
		add("with %d restarts, the server has read %d bytes of log for %d written", restarts, read, written)
	}
	j.t.Logf("harm: wait %v, connections %d, slot trails by %v, retained %d KiB, read %d of %d KiB with %d restarts, "+
		"and %d of %d KiB without", longestWait, j.connections, j.longestTrail, j.retained>>10, read>>10, written>>10,
		restarts, j.steadyRead>>10, j.steadyWritten>>10)
	return violations
}

package state

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
)

// LargeCase describes one run of a job with large values.
type LargeCase struct {
	Bucket     string
	Keys       int64
	Value      int   // incompressible bytes of state per key
	Rows       int64 // rows to read after the load phase
	MaxRows    int64 // maximum rows per read; 0: the engine's batch size
	Burst      int64 // the source waits for a commit after this many rows; 0: never
	Memory     int64 // memory limit of the process in bytes; 0: none
	Checkpoint time.Duration
	Remote     bool   // impose the latency and bandwidth of S3
	Whole      bool   // stop with a final checkpoint as soon as all rows are read
	Cache      string // folder of the disk cache
	Began      int64  // start of the process, in ns since 1970
	Profile    string // file for a CPU profile; empty: none
}

// LargeResult holds the measurements of a run.
type LargeResult struct {
	Output    float64 // seconds from the start of the process to the first output row; 0: no output
	Committed float64 // likewise, for a sink that receives committed rows only
	Calls     map[metered.Op]Sum
	Chain     int // longest chain of Calls that depend on each other
	Reads     Sum // reads of open files
	Snapshots []Snapshot
	Phases    []map[string]float64 // as in Snapshot, for every checkpoint
	RSS       int64
}

// Sum counts requests and their bytes. In a LargeResult, it covers the time until the first output.
type Sum struct{ N, Bytes int64 }

// Snapshot holds the durations of a checkpoint that covers a whole burst.
type Snapshot struct {
	Stall  float64            // longest lane stall in seconds
	Commit float64            // seconds from the barrier to the commit notification
	Phases map[string]float64 // durations of the phases of Commit by name
}

const largeJob = "large"

// state is the state of a key: its number of rows.
type state struct {
	Key   int64
	Count int64
	Began int64 // LargeCase.Began of the run that has read the last of them
}

// payload fills buf with the value that a key stores after its nth row.
func payload(buf []byte, key, n int64) []byte {
	x := uint64(key)*0x9e3779b97f4a7c15 + uint64(n)
	for i := range buf {
		if i&7 == 0 {
			x = mix(x + 0x9e3779b97f4a7c15)
		}
		buf[i] = byte(x >> (8 * (i & 7)))
	}
	return buf
}

// job builds a job that verifies and replaces a key's payload on every row. It emits nothing for a
// key's first row, so any output proves that state was read.
func (c LargeCase) job(mark *progress, output, committed func()) *sabot.Job {
	job := sabot.NewJob(largeJob)
	events := job.Source("events", generator{
		keys:    c.Keys,
		rows:    c.Rows,
		maxRows: c.MaxRows,
		burst:   c.Burst,
		dist:    Uniform,
		mark:    mark,
	})
	seen := sabot.Process(events.KeyBy("key"), "kept", func(p *sabot.Proc[int64, event, state]) {
		count, bytes := sabot.NewValue[int64](p, "count"), sabot.NewValue[string](p, "bytes")
		buf := make([]byte, c.Value)
		p.OnRow(func(e event) error {
			n, _ := count.Get()
			if was, ok := bytes.Get(); ok && was != string(payload(buf, e.Key, n)) {
				return fmt.Errorf("key %d has the wrong payload after %d rows", e.Key, n)
			}
			count.Put(n + 1)
			bytes.Put(string(payload(buf, e.Key, n+1)))
			if n > 0 {
				p.Emit(state{e.Key, n + 1, c.Began})
			}
			return nil
		})
	})
	seen.Immediate("output", callback.Immediate(func(context.Context, []state) error {
		output()
		return nil
	}))
	seen.Sink("committed", prompt{callback.Committed(func(_ context.Context, _ connectors.OutputID, rows []state) error {
		// A start first publishes the last output of the previous run again.
		if len(rows) > 0 && rows[len(rows)-1].Began == c.Began {
			committed()
		}
		return nil
	})})
	return job
}

// prompt wraps a sink so that the rows of each checkpoint are published at once.
type prompt struct{ connectors.Sink }

// Capabilities implements connectors.Sink.
func (s prompt) Capabilities() connectors.SinkCapabilities {
	caps := s.Sink.Capabilities()
	caps.RollBytes = 1
	caps.RollAge = time.Millisecond
	return caps
}

// RunLarge runs a case in this process until all its rows are committed.
func RunLarge(ctx context.Context, c LargeCase) (r LargeResult, err error) {
	plain, err := bucketurl.Open(ctx, c.Bucket)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, plain.Close()) }()
	var (
		log       requests
		mark      progress
		first     onceAt
		committed onceAt
		snapshots snapshotLog
	)
	work, stop := context.WithCancel(ctx)
	defer stop()
	watched := make(chan int64, 1)
	mark.burst = func() { snapshots.committed(mark.delivered.Load(), c.Burst) }
	done := func() int64 {
		rows := mark.done()
		// A stop publishes no output that is still open, so we wait for the first one.
		if first.at.Load() != 0 && committed.at.Load() == 0 {
			return 0
		}
		return rows
	}
	go func() { watched <- await(work, done, c.Keys+c.Rows, stop) }()
	_, err = run.Run(work, c.job(&mark, func() {
		first.now(func() { r.Reads = Sum{log.reads.Load(), log.readBytes.Load()} })
	}, func() { committed.now(nil) }),
		run.Options{
			Store:           log.watch(plain, c.Remote),
			Bucket:          c.Bucket,
			Memory:          c.Memory,
			Checkpoint:      c.Checkpoint,
			UntilIdle:       c.Whole,
			Retain:          -1,
			CacheDir:        c.Cache,
			FailOnBadRecord: true,
			OnSnapshot:      snapshots.phase,
		})
	// The source is unbounded, so cancellation by the watcher is a normal end.
	stop()
	<-watched
	if errors.Is(err, context.Canceled) && ctx.Err() == nil {
		err = nil
	}
	if err != nil {
		return r, fmt.Errorf("run the job with %d keys: %w", c.Keys, err)
	}
	r.Output, r.Committed, r.RSS, r.Snapshots = first.since(c.Began), committed.since(c.Began), process.PeakRSS(),
		snapshots.whole
	r.Phases = snapshots.all
	if at := first.at.Load(); at != 0 {
		before := log.until(time.Unix(0, at))
		r.Chain, r.Calls = chain(before), map[metered.Op]Sum{}
		for _, q := range before {
			s := r.Calls[q.op]
			r.Calls[q.op] = Sum{s.N + 1, s.Bytes + q.bytes}
		}
	}
	return r, nil
}

// onceAt records the time of the first occurrence of an event. It is safe for concurrent use.
type onceAt struct {
	once sync.Once
	at   atomic.Int64 // ns since 1970; 0: it has not occurred
}

func (o *onceAt) now(do func()) {
	o.once.Do(func() {
		if do != nil {
			do()
		}
		o.at.Store(time.Now().UnixNano())
	})
}

// since returns the seconds from began, in ns, to the event, or 0 if it has not occurred.
func (o *onceAt) since(began int64) float64 {
	if at := o.at.Load(); at != 0 {
		return time.Duration(at - began).Seconds()
	}
	return 0
}

// snapshotLog records the checkpoints of bursts. It is safe for concurrent use.
type snapshotLog struct {
	mu        sync.Mutex
	now       Snapshot
	barrier   time.Time
	elapsed   time.Duration // the sum of the phases since the barrier
	begun     int           // snapshots started since the last burst was committed
	delivered int64         // rows delivered up to that commit
	whole     []Snapshot
	all       []map[string]float64 // the phases of each snapshot
}

// phase records the end of a phase of a snapshot.
func (l *snapshotLog) phase(name string, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch name {
	case "align": // the first phase
		l.begun++
		l.now, l.barrier, l.elapsed = Snapshot{Phases: map[string]float64{}}, time.Now(), 0
		l.all = append(l.all, l.now.Phases)
	case "freeze":
		l.now.Stall = took.Seconds()
		return
	}
	l.now.Phases[name] = took.Seconds()
	// A call may come late, so the earliest estimate of the barrier's time is the best.
	l.elapsed += took
	if barrier := time.Now().Add(-l.elapsed); barrier.Before(l.barrier) {
		l.barrier = barrier
	}
}

// committed records the commit of a burst. delivered is the total row count at its end.
func (l *snapshotLog) committed(delivered, burst int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.begun == 1 && delivered-l.delivered == burst { // otherwise it took several snapshots, or began before this run
		l.now.Commit = time.Since(l.barrier).Seconds()
		l.whole = append(l.whole, l.now)
	}
	l.begun, l.delivered = 0, delivered
}

package merges

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/compaction"
	"github.com/sabot-stream/sabot/objstate"
)

// job simulates one worker and its coordinator.
type job struct {
	o        Options
	w        workload
	spec     objstate.Spec
	now      time.Time
	rows     int64 // rows read so far
	machine  *coord.Machine
	manifest *pb.Manifest // committed manifest
	lanes    []*lane
	parts    []rowkey.Range
	bucket   bucket
	runner   compaction.Runner
	failed   error

	compactors [2]compactor // for short and long tasks
	done       []*compaction.Result

	stats stats
}

const (
	jobName = "compaction"
	stageID = 1
	worker  = coord.WorkerID("worker")
)

func newJob(o Options, w workload) (*job, error) {
	j := &job{
		o:      o,
		w:      w,
		spec:   w.spec(),
		now:    time.Unix(1_700_000_000, 0),
		bucket: bucket{objects: map[string][]byte{}},
	}
	parts := checkpoint.EvenPartitions(o.Partitions)
	for _, p := range parts {
		j.parts = append(j.parts, rowkey.Range{Lo: p.Lo, Hi: p.Hi})
	}
	for i := range o.Lanes {
		l, err := newLane(j.spec, j.parts[len(j.parts)*i/o.Lanes:len(j.parts)*(i+1)/o.Lanes])
		if err != nil {
			return nil, err
		}
		j.lanes = append(j.lanes, l)
	}
	j.manifest = checkpoint.FreshManifest(nil, checkpoint.Start{
		Job:     jobName,
		Run:     "run",
		Now:     j.now,
		Sources: []*pb.Source{{Name: "rows", Splits: []*pb.Split{{Id: "0"}}}},
		Stages:  []*pb.Stage{{Id: stageID, Partitions: parts}},
		Tables:  []*pb.Table{{Name: j.spec.Name, Stage: stageID}},
	})
	names := rand.New(rand.NewPCG(o.Seed, 1))
	j.runner = compaction.Runner{
		Paths:    checkpoint.NewPaths(jobName),
		Random:   func() string { return fmt.Sprintf("%016x", names.Uint64()) },
		Download: func(_ context.Context, spans []objstate.Span) ([][]byte, error) { return j.bucket.fetch(spans) },
		Put:      func(_ context.Context, key string, body []byte) error { j.bucket.put(key, body); return nil },
		Delete:   func(_ context.Context, key string) { j.bucket.delete(key) },
		TTLs:     func(string) []objstate.TTL { return j.spec.TTLs },
		Now:      j.micros,
		Failed:   func(_ *pb.CompactionTask, err error) { j.failed = err },
	}
	j.machine = coord.NewMachine(j.manifest, coord.Settings{Interval: time.Second, SnapshotTimeout: time.Minute,
		CompactionTimeout: 5 * time.Minute}, j.now)
	return j, nil
}

// run simulates the given number of snapshots, one a second.
func (j *job) run(ctx context.Context) error {
	for n := range j.o.Snapshots {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		if err := j.step(ctx); err != nil {
			return fmt.Errorf("second %d: %w", n, err)
		}
		if err := j.measure(n); err != nil {
			return err
		}
	}
	return nil
}

// step simulates one second.
func (j *job) step(ctx context.Context) error {
	if j.rows == 0 {
		j.send(&pb.FromWorker{Message: &pb.FromWorker_Register{Register: &pb.Register{Worker: string(worker)}}})
	}
	j.now = j.now.Add(time.Second)
	j.w.second(j.micros(), j.put)
	j.rows += int64(j.o.Rows)
	j.compact(ctx)
	epoch := j.manifest.Epoch
	j.send(&pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: &pb.Progress{
		Generation: j.manifest.Generation,
		Rows:       j.rows,
		Pending:    len(j.done) > 0,
	}}})
	if j.failed == nil && j.manifest.Epoch == epoch {
		return errors.New("the coordinator committed no checkpoint")
	}
	return j.failed
}

func (j *job) micros() base.Time { return base.TimeOf(j.now) }

func (j *job) put(x row) {
	h := rowkey.Hash32(rowkey.HashOf(rowkey.AppendInt64(nil, x.key)))
	for _, l := range j.lanes {
		if uint64(h) < l.ranges[len(l.ranges)-1].Hi {
			l.put(x)
			return
		}
	}
}

// send steps the coordinator's state machine and executes its actions until it is quiescent.
func (j *job) send(m *pb.FromWorker) {
	j.machine.Step(worker, m, j.now)
	for {
		r := j.machine.Ready()
		for _, k := range r.Garbage {
			j.bucket.delete(k)
		}
		for _, to := range r.Messages {
			j.receive(to.Body)
		}
		switch {
		case r.End != nil:
			j.failed = fmt.Errorf("the coordinator stopped: %w", r.End.Err)
			return
		case r.Commit != nil:
			j.commit(r.Commit)
		case len(r.Messages) == 0:
			return
		}
	}
}

// commit stores a manifest and notifies the coordinator.
func (j *job) commit(manifest *pb.Manifest) {
	b, err := checkpoint.EncodeManifest(manifest)
	if err != nil {
		j.failed = err
		return
	}
	j.bucket.put(checkpoint.NewPaths(jobName).Current(), b)
	j.manifest = manifest
	j.machine.CommitDone(j.now)
}

// receive handles a message from the coordinator.
func (j *job) receive(m *pb.ToWorker) {
	switch m := m.Message.(type) {
	case *pb.ToWorker_Snapshot:
		r, err := j.snapshot(m.Snapshot.Snapshot)
		if err != nil {
			j.failed = err
			return
		}
		j.machine.Step(worker, &pb.FromWorker{Message: &pb.FromWorker_Report{Report: r}}, j.now)
	case *pb.ToWorker_Compaction:
		i := 0
		if compaction.IsLong(m.Compaction) {
			i = 1
		}
		j.compactors[i].waiting = append(j.compactors[i].waiting, m.Compaction)
	}
}

// snapshot writes the changed state as one pack, and returns the report.
func (j *job) snapshot(n uint64) (*pb.Report, error) {
	r := &pb.Report{Term: j.manifest.Term, Generation: j.manifest.Generation, Run: j.manifest.Run, Snapshot: n}
	watermark := j.micros()
	r.Splits = []*pb.ReportSplit{{Source: "rows", Id: "0", Rows: j.rows, WatermarkUs: int64(watermark),
		HasWatermark: true}}
	o := &pb.Object{Key: j.runner.Paths.Pack(r.Term, n, j.runner.Random())}
	var body []byte
	for _, l := range j.lanes {
		f := l.store.Freeze(watermark, n)
		var refs map[rowkey.Range][]*pb.Reference
		var err error
		if body, refs, err = l.pack(f, body, n); err != nil {
			return nil, err
		}
		var expired []*pb.Expiry
		for _, x := range f.Expired() {
			expired = append(expired, &pb.Expiry{Table: x.Table, BeforeUs: int64(x.Before)})
		}
		for _, rng := range l.ranges {
			r.Partitions = append(r.Partitions, &pb.ReportPartition{
				Stage:        stageID,
				Lo:           rng.Lo,
				Hi:           rng.Hi,
				WatermarkUs:  int64(watermark),
				HasWatermark: true,
				Refs:         refs[rng],
				Expired:      expired,
			})
		}
	}
	o.Size = int64(len(body))
	r.Objects = []*pb.Object{o}
	j.bucket.put(o.Key, body)
	j.stats.snapshotBytes += o.Size
	// Finished compactions are committed through the same report.
	compaction.AddTo(r, 0, j.done)
	j.done = nil
	return r, nil
}

// compactor runs batches of tasks sequentially.
type compactor struct {
	waiting []*pb.CompactionTask
	running []*compaction.Result
	until   time.Time // when the running batch completes
}

// compact advances the compactors to the current time. Each gets half of the throughput.
func (j *job) compact(ctx context.Context) {
	for i := range j.compactors {
		c := &j.compactors[i]
		for !j.now.Before(c.until) {
			j.done = append(j.done, c.running...)
			c.running = nil
			if len(c.waiting) == 0 {
				break
			}
			j.bucket.moved()
			c.running = j.runner.Run(ctx, j.manifest, j.batch(c))
			if begun := j.now.Add(-time.Second); c.until.Before(begun) {
				c.until = begun // it was idle before the last second
			}
			seconds := float64(j.bucket.moved()) / float64(j.o.Throughput) * 2
			c.until = c.until.Add(time.Duration(seconds * float64(time.Second)))
		}
	}
}

// batch dequeues the next group of tasks that were scheduled together.
func (j *job) batch(c *compactor) (tasks []*pb.CompactionTask) {
	dead := int64(math.MinInt64)
	if j.spec.ExpiredBefore != nil {
		dead = int64(j.spec.ExpiredBefore(base.Time(j.manifest.Stages[0].Partitions[0].WatermarkUs)))
	}
	for len(c.waiting) > 0 {
		t := c.waiting[0]
		if len(tasks) > 0 && t.Compaction.Snapshot != tasks[0].Compaction.Snapshot {
			break
		}
		tasks, c.waiting = append(tasks, t), c.waiting[1:]
		for _, r := range t.Compaction.Inputs {
			if r.PeriodHi <= dead && compaction.Current(j.manifest, t) {
				j.stats.expiredRead += r.Length
			}
		}
	}
	j.stats.tasks += len(tasks)
	return tasks
}

package state

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/buckets"
	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// LargeOptions configures BenchLarge.
type LargeOptions struct {
	Program   []string // see Options
	Sizes     []int64  // sizes of state to measure, in bytes of values
	Value     int      // bytes of state for each key
	Starts    int      // number of starts for each size; figures are their medians
	Rows      int      // maximum rows per read after a restart; 0: the engine's batch size
	Memory    int64    // memory limit of the job, except for the measured starts; 0: none
	Interval  time.Duration
	Snapshots int    // number of checkpoints to measure with the largest state; 0: none
	MinIO     string // path of a MinIO program to start for the bucket; empty: use a folder
	Local     bool   // do not impose the latency and bandwidth of S3 on the measured runs
	Folder    string // folder for buckets; empty: a temporary one
	Profile   string // folder for profiles of the starts; empty: none
	Figures   io.Writer
	JSON      bool
	Logf      func(format string, args ...any) // reports progress
}

// One in dirtyRatio keys changes in each measured checkpoint.
const dirtyRatio = 100

// A burst must be read within the interval between the measured checkpoints. That interval is
// betweenSnapshots, or timePerRow for each row of a large burst, whose lookups miss the cache.
const betweenSnapshots, timePerRow = 8 * time.Second, time.Millisecond

// BenchLarge measures, for each state size, the time and the requests from a restart to the first
// output. With the largest size, it also measures the duration and stall of incremental
// checkpoints.
func BenchLarge(ctx context.Context, o LargeOptions) (err error) {
	if err := o.validate(); err != nil {
		return err
	}
	dir := o.Folder
	if dir == "" {
		if dir, err = os.MkdirTemp("", "sabot-resume-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	bucket := dir
	if o.MinIO != "" {
		url, stop, err := buckets.StartMinIO(ctx, o.MinIO, dir)
		if err != nil {
			return err
		}
		defer stop()
		bucket = url
	}
	for i, size := range o.Sizes {
		keys := (size/int64(o.Value) + 1) / splits * splits
		c := LargeCase{
			Bucket:     buckets.Within(bucket, fmt.Sprintf("keys-%d-value-%d", keys, o.Value)),
			Keys:       keys,
			Value:      o.Value,
			Memory:     o.Memory,
			Checkpoint: o.Interval,
		}
		if err := o.size(ctx, c, dir, fmt.Sprintf("%d MB", size/1e6), i == len(o.Sizes)-1); err != nil {
			return err
		}
	}
	return nil
}

func (o LargeOptions) validate() error {
	if len(o.Sizes) == 0 || o.Value <= 0 || o.Starts <= 0 || o.Rows < 0 || o.Interval <= 0 || o.Snapshots < 0 {
		return sabot.WithKind(sabot.Invalid,
			errors.New("sizes, values, starts and checkpoints must be given, and none may be negative"))
	}
	for _, s := range o.Sizes {
		if s < int64(2*o.Value) {
			return sabot.WithKind(sabot.Invalid,
				fmt.Errorf("a state of %d bytes with values of %d bytes is too small: it must have at least two keys",
					s, o.Value))
		}
	}
	return nil
}

// size creates a state of one size and measures it.
func (o LargeOptions) size(ctx context.Context, c LargeCase, dir, name string, last bool) error {
	o.Logf("loading %s of state: %d keys of %d bytes", name, c.Keys, c.Value)
	figure := func(what, unit string, v float64) {
		Options{Figures: o.Figures, JSON: o.JSON}.figure(name+": "+what, unit, v)
	}
	measuresCheckpoints := last && o.Snapshots > 0
	if err := o.load(ctx, c, measuresCheckpoints, figure); err != nil {
		return err
	}
	has, err := stored(ctx, c.Bucket)
	if err != nil {
		return err
	}
	c.Rows = max(0, has.rows-c.Keys) // the folder may contain state of an earlier run
	figure("state in the bucket", "bytes", float64(has.bytes))
	figure("segments", "segments", float64(has.segments))
	figure("objects", "objects", float64(has.objects))
	// Each restart resumes the previous state and reads a few more rows.
	var all []LargeResult
	for i := range o.Starts {
		o.Logf("start %d of %d", i+1, o.Starts)
		start := c
		start.MaxRows, start.Memory = int64(o.Rows), 0
		start.Remote, start.Cache = !o.Local, filepath.Join(dir, "cache")
		if o.Profile != "" {
			start.Profile = filepath.Join(o.Profile, fmt.Sprintf("start-%d-%d.pprof", c.Keys, i))
		}
		c.Rows += startRows
		start.Rows = c.Rows
		r, err := o.run(ctx, start)
		if err != nil {
			return err
		}
		all = append(all, r)
		if err := os.RemoveAll(start.Cache); err != nil { // each start begins with an empty disk cache
			return err
		}
	}
	for _, f := range []struct {
		what string
		of   func(LargeResult) float64
	}{{"first output after a start", func(r LargeResult) float64 { return r.Output }},
		{"first committed output after a start", func(r LargeResult) float64 { return r.Committed }}} {
		values := values(all, f.of)
		figure(f.what, "s", report.Median(values))
		figure(f.what+", slowest", "s", slices.Max(values))
	}
	// Checkpoints come last, because they change the state that the starts are measured with.
	o.requests(all, figure)
	if !measuresCheckpoints {
		return nil
	}
	c.Remote, c.Cache = !o.Local, filepath.Join(dir, "cache")
	return cmp.Or(o.snapshots(ctx, c, figure), os.RemoveAll(c.Cache))
}

// load writes every key once. If whole is set, it does so without periodic checkpoints, and measures those that
// the job takes anyway: a job whose changes exceed its memory uploads most of them before the barrier, and may
// begin checkpoints early.
func (o LargeOptions) load(ctx context.Context, c LargeCase, whole bool, figure func(what, unit string, v float64)) error {
	if whole {
		c.Whole, c.Remote, c.Checkpoint = true, !o.Local, 24*time.Hour
	}
	began := time.Now()
	r, err := o.run(ctx, c)
	if err != nil {
		return err
	}
	figure("peak RSS while loading", "bytes", float64(r.RSS))
	if !whole {
		return nil
	}
	longest := 0.0
	for _, phases := range r.Phases {
		longest = max(longest, phases["align"]+phases["encode"]+phases["upload"])
	}
	figure("all keys changed, checkpoints", "checkpoints", float64(len(r.Phases)))
	figure("all keys changed, barrier to last upload, slowest", "s", longest)
	figure("all keys changed, whole run", "s", time.Since(began).Seconds())
	return nil
}

// startRows is the number of rows that the job reads in each start.
const startRows = 20_000

// requests prints the requests before the first output.
func (o LargeOptions) requests(all []LargeResult, figure func(what, unit string, v float64)) {
	median := func(of func(LargeResult) float64) float64 { return report.Median(values(all, of)) }
	for _, op := range metered.Ops {
		if n := median(func(r LargeResult) float64 { return float64(r.Calls[op].N) }); n > 0 {
			figure("before the first output, "+string(op), "requests", n)
			figure("before the first output, "+string(op), "bytes",
				median(func(r LargeResult) float64 { return float64(r.Calls[op].Bytes) }))
		}
	}
	figure("before the first output, sequential requests", "requests",
		median(func(r LargeResult) float64 { return float64(r.Chain) }))
	if n := median(func(r LargeResult) float64 { return float64(r.Reads.N) }); n > 0 {
		figure("before the first output, reads of open files", "reads", n)
		figure("before the first output, reads of open files", "bytes",
			median(func(r LargeResult) float64 { return float64(r.Reads.Bytes) }))
	}
}

func values(all []LargeResult, of func(LargeResult) float64) (v []float64) {
	for _, r := range all {
		v = append(v, of(r))
	}
	return v
}

// snapshots measures checkpoints that contain a hundredth of the keys.
func (o LargeOptions) snapshots(ctx context.Context, c LargeCase, figure func(what, unit string, v float64)) error {
	c.Burst = max(2, c.Keys/dirtyRatio/2*2)
	// The source counts bursts from the first row of the job.
	c.Rows = c.Rows + c.Burst - c.Rows%c.Burst + int64(o.Snapshots)*c.Burst
	c.Checkpoint = max(betweenSnapshots, time.Duration(c.Burst)*timePerRow)
	if o.Profile != "" {
		c.Profile = filepath.Join(o.Profile, fmt.Sprintf("snapshots-%d.pprof", c.Keys))
	}
	o.Logf("checkpoints of %d rows", c.Burst)
	r, err := o.run(ctx, c)
	if err != nil {
		return err
	}
	if len(r.Snapshots) == 0 {
		return fmt.Errorf("no checkpoint contained a whole burst of %d rows: reading one took longer than %s", c.Burst,
			c.Checkpoint)
	}
	for _, snapshot := range r.Snapshots {
		o.Logf("a checkpoint: %+v", snapshot)
	}
	worst := slices.MaxFunc(r.Snapshots, func(a, b Snapshot) int { return cmp.Compare(a.Commit, b.Commit) })
	slices.SortFunc(r.Snapshots, func(a, b Snapshot) int { return cmp.Compare(a.Commit, b.Commit) })
	median := r.Snapshots[len(r.Snapshots)/2]
	figure("checkpoints with 1% of the keys changed", "checkpoints", float64(len(r.Snapshots)))
	figure("barrier to commit", "s", median.Commit)
	figure("barrier to commit, slowest", "s", worst.Commit)
	for _, stage := range []string{"align", "encode", "upload"} {
		figure("phase "+stage, "s", median.Phases[stage])
	}
	slices.SortFunc(r.Snapshots, func(a, b Snapshot) int { return cmp.Compare(a.Stall, b.Stall) })
	figure("lane stall", "s", r.Snapshots[len(r.Snapshots)/2].Stall)
	figure("lane stall, longest", "s", r.Snapshots[len(r.Snapshots)-1].Stall)
	return nil
}

func (o LargeOptions) run(ctx context.Context, c LargeCase) (r LargeResult, err error) {
	c.Began = time.Now().UnixNano()
	_, err = process.Spawn(ctx, o.Program, argument{Large: &c}, &r)
	return r, err
}

// checkpointStats describes a job's latest checkpoint.
type checkpointStats struct {
	segments, objects int
	bytes             int64
	rows              int64 // rows read
}

func stored(ctx context.Context, url string) (h checkpointStats, err error) {
	bucket, err := bucketurl.Open(ctx, url)
	if err != nil {
		return h, err
	}
	defer func() { err = errors.Join(err, bucket.Close()) }()
	manifest, _, err := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(largeJob)}.Read(ctx)
	if err != nil {
		return h, err
	}
	type place struct {
		object uint32
		offset int64
	}
	seen := map[place]bool{}
	for _, r := range checkpoint.References(manifest) {
		if at := (place{r.Object, r.Offset}); !seen[at] {
			seen[at] = true
			h.bytes += r.Length
		}
	}
	h.segments, h.objects, h.rows = len(seen), len(manifest.Objects), checkpoint.RowsRead(manifest)
	return h, nil
}

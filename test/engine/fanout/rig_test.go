package fanout_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

type click struct {
	At           time.Time
	User, Amount int64
}

type spending struct{ User, Amount int64 }

// clicks is a source of generated rows.
type clicks struct {
	splits, rows int  // rows of each split
	fixed        bool // the job ends with this input, even in an invocation
	// If open is not nil, the splits are partitions of a stream that ends once it is false. One
	// more partition is empty.
	open *atomic.Bool
}

func (c clicks) at(split, i int) click {
	h := uint64(split*c.rows+i) * 0x9e3779b97f4a7c15
	return click{time.Unix(900_000_000+int64(i/20), 0).UTC(), int64(h >> 32 % 5000), int64(h >> 50 % 100)}
}

func (c clicks) all(yield func(click) bool) {
	for i := range c.splits * c.rows {
		if !yield(c.at(i/c.rows, i%c.rows)) {
			return
		}
	}
}

func (c clicks) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Fixed: c.fixed}
}

func (c clicks) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	var splits []connectors.Split
	for s := range c.splits {
		id := connectors.SplitID(strconv.Itoa(s))
		splits = append(splits, connectors.Split{ID: id, Bytes: int64(c.rows), Bounded: true})
	}
	if c.open != nil {
		splits = append(splits, connectors.Split{ID: "empty", Start: connectors.Position(strconv.Itoa(c.rows))})
		for i := range splits {
			splits[i].Bytes, splits[i].Bounded = 0, false
		}
	}
	schema, err := structs.Schema(reflect.TypeFor[click]())
	return schema, splits, err
}

func (c clicks) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	e, err := structs.NewEncoder[click]()
	r := &clickReader{clicks: c, encoder: e, chunk: max(1, req.MaxRows)}
	r.split, _ = strconv.Atoi(string(req.Split.ID))
	r.next, _ = strconv.Atoi(string(req.Position))
	r.lag.Store(int64(r.rows - r.next))
	return r, err
}

type clickReader struct {
	clicks
	encoder            *structs.Encoder[click]
	split, next, chunk int
	lag                atomic.Int64
}

func (r *clickReader) Lag() connectors.Lag {
	if r.open == nil { // like a file, whose lag is estimated from its size
		return connectors.Lag{Rows: -1, Bytes: -1, Behind: -1}
	}
	return connectors.Lag{Rows: r.lag.Load(), Bytes: -1, Behind: -1}
}

func (r *clickReader) Read(context.Context) (connectors.Chunk, error) {
	n := min(r.chunk, r.rows-r.next)
	r.lag.Add(int64(-n))
	if n == 0 && r.open != nil && r.open.Load() {
		return connectors.Chunk{}, nil
	} else if n == 0 {
		return connectors.Chunk{}, io.EOF
	}
	for range n {
		r.encoder.Append(new(r.at(r.split, r.next)))
		r.next++
	}
	return connectors.Chunk{
		Rows:  array.NewRecordBatch(r.encoder.Schema(), r.encoder.Flush(), int64(n)),
		After: connectors.Position(strconv.Itoa(r.next)),
		Done:  float64(r.next) / float64(r.rows),
	}, nil
}

func (*clickReader) Close() error { return nil }

// tally is the output of both jobs: the number of users that have spent an amount.
type tally struct{ Spent, Users int64 }

// workload is a job with two keyed stages, and its result by brute force.
type workload struct {
	build func(*sabot.Stream) *sabot.Stream
	// period returns the window of a row. Users are counted once in each.
	period func(click) int64
}

var (
	windows = workload{
		build: func(s *sabot.Stream) *sabot.Stream {
			return s.KeyBy("user").Window(sabot.Tumbling(time.Minute)).
				Aggregate("minutes", sabot.Sum("amount").As("spent")).Select(sabot.Col("spent")).
				KeyBy("spent").Window(sabot.Tumbling(2*time.Minute)).
				Aggregate("tally", sabot.Count().As("users")).Stream
		},
		period: func(c click) int64 { return c.At.Unix() / 60 },
	}
	// Each new total retracts the old one, which has another key in the second stage.
	changelog = workload{
		build: func(s *sabot.Stream) *sabot.Stream {
			return s.KeyBy("user").Aggregate("totals", sabot.Sum("amount").As("spent")).
				KeyBy("spent").Aggregate("tally", sabot.Count().As("users")).Final("final")
		},
		period: func(click) int64 { return 0 },
	}
)

// rig runs the invocations and tasks of one job in this process.
type rig struct {
	testing.TB
	workload
	define  func(*sabot.Job) // replaces the workload with its source and sink; may be nil
	input   clicks
	bucket  objstore.Bucket
	options run.Options // of tasks too

	running, peak atomic.Int64 // tasks

	mu        sync.Mutex
	published map[connectors.OutputID][]tally
}

// newRig returns a job that one function would take 32 seconds for, and that may take six.
func newRig(t testing.TB, w workload) *rig {
	r := &rig{TB: t, workload: w, input: clicks{splits: 8, rows: 8000}, bucket: mem.New()}
	r.published = map[connectors.OutputID][]tally{}
	r.options = run.Options{Store: r.bucket, Lanes: 1, Rate: 2000, Partitions: 16}
	r.options.MaxWorkers, r.options.CatchUp = 4, 6*time.Second
	return r
}

func (r *rig) job() *sabot.Job {
	job := sabot.NewJob("clicks")
	if r.define != nil {
		r.define(job)
		return job
	}
	r.build(job.Source("clicks", r.input, sabot.EventTime("at", sabot.IdleAfter(3*time.Second)))).
		Sink("out", eager{callback.Committed(func(_ context.Context, id connectors.OutputID, rows []tally) error {
			r.mu.Lock()
			defer r.mu.Unlock()
			if old, ok := r.published[id]; ok && !slices.Equal(old, rows) {
				r.Errorf("output %s was published twice with different rows", id)
			}
			r.published[id] = slices.Clone(rows)
			return nil
		})})
	return job
}

// eager is a sink whose outputs close at every checkpoint.
type eager struct{ connectors.Sink }

func (s eager) Capabilities() connectors.SinkCapabilities {
	caps := s.Sink.Capabilities()
	caps.RollBytes = 1
	return caps
}

// task is a function that works.
func (r *rig) task(ctx context.Context, payload []byte) ([]byte, error) {
	n := r.running.Add(1)
	defer r.running.Add(-1)
	for peak := r.peak.Load(); n > peak && !r.peak.CompareAndSwap(peak, n); peak = r.peak.Load() {
	}
	return run.Task(ctx, r.job(), r.options, payload)
}

// invoke runs an invocation, which must succeed in time.
func (r *rig) invoke(timeout time.Duration, task func(context.Context, []byte) ([]byte, error)) run.Result {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	o := r.options
	o.InvokeTask = task
	res, err := run.Invoke(ctx, r.job(), o)
	if err != nil || ctx.Err() != nil {
		r.Fatalf("the invocation ended with %#v, %v, %v", res, err, ctx.Err())
	}
	return res
}

func (r *rig) manifest() *pb.Manifest {
	r.Helper()
	m, _, err := checkpoint.Store{Bucket: r.bucket, Paths: checkpoint.NewPaths("clicks")}.Read(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	return m
}

// checkBucket checks that the bucket has the objects of the manifest, and no others.
func (r *rig) checkBucket() {
	r.Helper()
	if report, err := checkpoint.Fsck(r.Context(), r.bucket, "clicks"); err != nil || !report.OK() {
		r.Errorf("fsck: %+v, %v", report, err)
	}
	objects := r.manifest().Objects
	for o, err := range r.bucket.List(r.Context(), checkpoint.NewPaths("clicks").Packs()) {
		if err != nil || !slices.ContainsFunc(objects, func(x *pb.Object) bool { return x.Key == o.Key }) {
			r.Errorf("%s is garbage (%v)", o.Key, err)
		}
	}
}

// want returns the number of users by amount.
func (r *rig) want() map[int64]int64 {
	spent, users := map[[2]int64]int64{}, map[int64]int64{}
	for c := range r.input.all {
		spent[[2]int64{c.User, r.period(c)}] += c.Amount
	}
	for _, amount := range spent {
		users[amount]++
	}
	return users
}

// finish ends the job in an ordinary process, and compares the whole output with brute force.
func (r *rig) finish() {
	r.Helper()
	if res, err := run.Run(r.Context(), r.job(), run.Options{Store: r.bucket, Lanes: 2}); err != nil || !res.Finished {
		r.Fatalf("the run ended with %#v, %v", res, err)
	}
	want, got := r.want(), map[int64]int64{}
	for _, rows := range r.published {
		for _, row := range rows {
			got[row.Spent] += row.Users
		}
	}
	if !maps.Equal(got, want) {
		r.Errorf("users by amount:\n got %.500s\nwant %.500s", fmt.Sprint(got), fmt.Sprint(want))
	}
}

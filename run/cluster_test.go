package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"go.uber.org/goleak"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// The tests in this file run a cluster in one process: a coordinator and workers over a bucket in
// memory, each of which can be killed.

const (
	meterSplits = 6
	meterRows   = 4000 // of each split
	meters      = 40
)

type measure struct {
	At    time.Time
	Meter string
	Value int64
}

// measureOf returns row i of a split. Within a split, times are out of order by less than ten
// seconds.
func measureOf(split, i int) measure {
	h := uint64(split*meterRows+i) * 0x9e3779b97f4a7c15
	at := time.Unix(1_700_000_000, 0).UTC().
		Add(time.Duration(i)*time.Second - time.Duration(h>>60)*600*time.Millisecond)
	return measure{at, fmt.Sprintf("m%02d", h>>32%meters), int64(h >> 40 & 0xff)}
}

// metering is a source of measures.
type metering struct {
	of   func(split, i int) measure // nil: measureOf
	rows int                        // of each split; 0: meterRows
	here *atomic.Int64              // rows of each split that have arrived; nil: all
}

func (metering) Capabilities() connectors.SourceCapabilities { return connectors.SourceCapabilities{} }

func (m metering) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	var splits []connectors.Split
	for s := range meterSplits {
		splits = append(splits, connectors.Split{ID: connectors.SplitID(strconv.Itoa(s)), Bytes: m.count(), Bounded: true})
	}
	schema, err := structs.Schema(reflect.TypeFor[measure]())
	return schema, splits, err
}

func (m metering) count() int64 { return int64(cmp.Or(m.rows, meterRows)) }

func (m metering) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	e, err := structs.NewEncoder[measure]()
	r := &meterReader{encoder: e, most: req.MaxRows, of: measureOf, rows: int(m.count()), here: m.here}
	if m.of != nil {
		r.of = m.of
	}
	r.split, _ = strconv.Atoi(string(req.Split.ID)) // written by Describe
	r.next, _ = strconv.Atoi(string(req.Position))
	return r, err
}

type meterReader struct {
	encoder           *structs.Encoder[measure]
	split, next, most int
	rows              int
	of                func(split, i int) measure
	here              *atomic.Int64
}

func (r *meterReader) Read(context.Context) (connectors.Chunk, error) {
	if r.next == r.rows {
		return connectors.Chunk{}, io.EOF
	}
	rows := r.rows
	if r.here != nil {
		rows = min(rows, int(r.here.Load()))
	}
	if r.next >= rows {
		return connectors.Chunk{}, nil
	}
	n := 0
	for ; n < max(1, r.most) && r.next < rows; n++ {
		m := r.of(r.split, r.next)
		r.encoder.Append(&m)
		r.next++
	}
	return connectors.Chunk{Rows: array.NewRecordBatch(r.encoder.Schema(), r.encoder.Flush(), int64(n)),
		After: connectors.Position(strconv.Itoa(r.next)),
		Done:  float64(r.next) / float64(r.rows)}, nil
}

func (*meterReader) Close() error { return nil }

// byMeter is the output of the first stage: sums by meter and minute.
type byMeter struct {
	Meter                  string
	WindowStart, WindowEnd time.Time
	Sum                    int64
}

type digit struct {
	Digit string
	Sum   int64
}

// byTen is the output of the second stage: sums by the last digit of the meter and ten minutes.
type byTen struct {
	Digit                  string
	WindowStart, WindowEnd time.Time
	Sum, N                 int64
}

// ledger records the published output of the sinks, by output id.
type ledger struct {
	t       testing.TB
	direct  string // of twoShuffleJob: the digit whose measures are not summed by minute
	setup   sync.Once
	mu      sync.Mutex
	raw     map[string][]measure // of rawMeterJob
	minutes map[string][]byMeter
	tens    map[string][]byTen
	ids     map[string]connectors.OutputID
	ever    map[string]string // every output ever published, never cleared by tests
}

func newLedger(t testing.TB) *ledger {
	return &ledger{t: t, raw: map[string][]measure{}, minutes: map[string][]byMeter{}, tens: map[string][]byTen{},
		ids: map[string]connectors.OutputID{}, ever: map[string]string{}}
}

func keep[T comparable](l *ledger, into map[string][]T, id connectors.OutputID, rows []T) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	text := fmt.Sprint(rows)
	if old, ok := l.ever[id.String()]; ok && old != text {
		l.t.Errorf("output %s was published twice with different rows", id)
	}
	l.ever[id.String()] = text
	into[id.String()], l.ids[id.String()] = slices.Clone(rows), id
	return nil
}

func meterJob(l *ledger) *sabot.Job { return meterJobFrom(l, metering{}) }

func meterJobFrom(l *ledger, source connectors.Source) *sabot.Job {
	job := sabot.NewJob("meters")
	sumMeters(l, measuresOf(job, source))
	return job
}

// rawMeterJob returns the meters job with one more sink, in the source stage.
func rawMeterJob(l *ledger, source connectors.Source) *sabot.Job {
	job := sabot.NewJob("meters")
	measures := measuresOf(job, source)
	measures.Sink("raw-out", callback.Committed(func(_ context.Context, id connectors.OutputID, rows []measure) error {
		return keep(l, l.raw, id, rows)
	}))
	sumMeters(l, measures)
	return job
}

func measuresOf(job *sabot.Job, source connectors.Source) *sabot.Stream {
	return job.Source("measures", source, sabot.EventTime("at", sabot.MaxDelay(10*time.Second)))
}

func sumMeters(l *ledger, measures *sabot.Stream) {
	minutes := sumMinutes(l, measures.KeyBy("meter"))
	sumTens(l, sabot.Map(minutes, "digit", func(m byMeter) (digit, error) { return digit{m.Meter[2:], m.Sum}, nil }).
		KeyBy("digit"))
}

func sumMinutes(l *ledger, measures *sabot.Keyed) *sabot.Stream {
	minutes := measures.Window(sabot.Tumbling(time.Minute)).Aggregate("minutes", sabot.Sum("value").As("sum"))
	minutes.Sink("minutes-out", callback.Committed(func(_ context.Context, id connectors.OutputID, rows []byMeter) error {
		return keep(l, l.minutes, id, rows)
	}))
	return minutes.Stream
}

func sumTens(l *ledger, digits *sabot.Keyed) {
	digits.Window(sabot.Tumbling(10*time.Minute)).Aggregate("tens", sabot.Sum("sum").As("sum"), sabot.Count().As("n")).
		Sink("tens-out", callback.Committed(func(_ context.Context, id connectors.OutputID, rows []byTen) error {
			return keep(l, l.tens, id, rows)
		}))
}

// twoShuffleJob is the meters job with streams that pass different KeyBys and then meet. The measures
// of one digit skip the sums by minute, so they reach the last stage from an earlier one than the
// others.
func twoShuffleJob(l *ledger) *sabot.Job {
	l.setup.Do(func() { l.direct = "7" }) // each process builds the job
	job := sabot.NewJob("meters")
	measures := measuresOf(job, metering{})
	direct := sabot.FlatMap(measures, "direct", func(m measure, emit func(digit)) error {
		if m.Meter[2:] == l.direct {
			emit(digit{l.direct, m.Value})
		}
		return nil
	}).KeyBy("digit")
	watermark, high := measures.Filter(sabot.Col("value").Lt(100)), measures.Filter(sabot.Col("value").Ge(100))
	minutes := sumMinutes(l, watermark.KeyBy("meter").Union(high.KeyBy("meter")))
	summed := sabot.FlatMap(minutes, "digit", func(m byMeter, emit func(digit)) error {
		if m.Meter[2:] != l.direct {
			emit(digit{m.Meter[2:], m.Sum})
		}
		return nil
	}).KeyBy("digit")
	sumTens(l, direct.Union(summed))
	return job
}

// checkRaw compares the output of the sink in the source stage with the input.
func (l *ledger) checkRaw() {
	l.t.Helper()
	var want, got []string
	for s := range meterSplits {
		for i := range meterRows {
			want = append(want, fmt.Sprint(measureOf(s, i)))
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for rows := range maps.Values(l.raw) {
		for _, r := range rows {
			got = append(got, fmt.Sprint(r))
		}
	}
	same(l.t, "raw", want, got)
}

// check compares the published output with a brute-force computation.
func (l *ledger) check() {
	l.t.Helper()
	minutes, tens, direct := map[byMeter]int64{}, map[byTen]int64{}, map[byMeter]int64{}
	for s := range meterSplits {
		for i := range meterRows {
			m := measureOf(s, i)
			start := m.At.Truncate(time.Minute)
			k := byMeter{Meter: m.Meter, WindowStart: start, WindowEnd: start.Add(time.Minute)}
			minutes[k] += m.Value
			direct[k]++
		}
	}
	count := map[byTen]int64{}
	for k, sum := range minutes {
		start := k.WindowStart.Truncate(10 * time.Minute)
		t := byTen{Digit: k.Meter[2:], WindowStart: start, WindowEnd: start.Add(10 * time.Minute)}
		tens[t] += sum
		count[t]++
		if t.Digit == l.direct {
			count[t] += direct[k] - 1
		}
	}
	var wantMinutes, gotMinutes, wantTens, gotTens []string
	for k, sum := range minutes {
		k.Sum = sum
		wantMinutes = append(wantMinutes, fmt.Sprint(k))
	}
	for k, sum := range tens {
		n := count[k]
		k.Sum, k.N = sum, n
		wantTens = append(wantTens, fmt.Sprint(k))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for rows := range maps.Values(l.minutes) {
		for _, r := range rows {
			gotMinutes = append(gotMinutes, fmt.Sprint(r))
		}
	}
	for rows := range maps.Values(l.tens) {
		for _, r := range rows {
			gotTens = append(gotTens, fmt.Sprint(r))
		}
	}
	same(l.t, "minutes", wantMinutes, gotMinutes)
	same(l.t, "tens", wantTens, gotTens)
}

func same(t testing.TB, what string, want, got []string) {
	t.Helper()
	slices.Sort(want)
	slices.Sort(got)
	if slices.Equal(want, got) {
		return
	}
	for i := range max(len(want), len(got)) {
		if i >= len(want) || i >= len(got) || want[i] != got[i] {
			t.Errorf("%s: %d rows, want %d; first difference at %d: got %v, want %v", what, len(got), len(want), i,
				at(got, i), at(want, i))
			return
		}
	}
}

func at(rows []string, i int) string {
	if i < len(rows) {
		return rows[i]
	}
	return "nothing"
}

func TestClusterIsExact(t *testing.T) {
	defer goleak.VerifyNone(t)
	l := newLedger(t)
	c := newCluster(t, func() *sabot.Job { return meterJob(l) })
	for i := range 3 {
		c.worker(fmt.Sprint("worker-", i))
	}
	co := c.coordinator()
	<-co.ended
	if co.err != nil || !co.res.Finished || co.res.RowsRead != meterSplits*meterRows {
		t.Fatalf("the coordinator ended with %+v, %v", co.res, co.err)
	}
	c.wg.Wait()
	l.check()
	c.fsck()
	if n := len(checkpoint.GroupsIn(c.manifest(), 1)); n != 3 {
		t.Errorf("%d groups share the job, want 3", n)
	}
}

// The number of partitions may change while the job runs.
func TestClusterIsRescaled(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for _, workers := range []int{1, 3} {
		t.Run(fmt.Sprint(workers, " workers"), func(t *testing.T) {
			l := newLedger(t)
			source := metering{here: new(atomic.Int64)}
			source.here.Store(meterRows / 8)
			c := newCluster(t, func() *sabot.Job { return meterJobFrom(l, source) })
			c.opt.Rate = 6000 / workers
			for i := range workers {
				c.worker(fmt.Sprint("worker-", i))
			}
			co := c.coordinator()
			c.wait(co, "the first rows", func(manifest *pb.Manifest) bool { return checkpoint.RowsRead(manifest) > 0 })
			for _, n := range []int{16, 5, 12} {
				source.here.Add(meterRows / 4) // the job cannot end before the last rescale
				c.rescaleTo(co, n)
			}
			source.here.Store(meterRows)
			<-co.ended
			if co.err != nil || !co.res.Finished {
				t.Fatalf("the coordinator ended with %+v, %v", co.res, co.err)
			}
			l.check()
			c.fsck()
		})
	}
}

// The output stays exact while workers join and die, coordinators die and partitions change.
func TestClusterOfWorkersThatDie(t *testing.T) {
	seeds := uint64(6)
	if tier.IsUnit() {
		seeds = 2
	}
	var total atomic.Int64 // kills
	t.Cleanup(func() {
		if !t.Failed() && total.Load() < int64(seeds) {
			t.Errorf("only %d processes were killed in %d runs: give the job more rows", total.Load(), seeds)
		}
	})
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			l := newLedger(t)
			job := []func(*ledger) *sabot.Job{meterJob, twoShuffleJob}[(seed+1)/2%2]
			c := newCluster(t, func() *sabot.Job { return job(l) })
			c.opt.Rate = 8000
			total.Add(c.survive(rand.New(rand.NewPCG(seed, 9))))
			l.check()
			c.fsck()
		})
	}
}

// survive runs the job to its end while workers join and die, coordinators die, and partitions
// change. It returns the number of killed processes.
func (c *cluster) survive(r *rand.Rand) (killed int64) {
	c.t.Helper()
	killed, err := c.endure(r)
	if err != nil {
		c.t.Fatal(err)
	}
	return killed
}

// awaitCalmStart waits for cluster.calmCheckpoints in one generation, or for the end of the job.
func (c *cluster) awaitCalmStart(co *process) {
	var first *pb.Manifest
	tier.Wait(c.t, "undisturbed checkpoints", func() bool {
		manifest := c.manifest()
		if first == nil || first.Generation != manifest.GetGeneration() {
			first = manifest
		}
		return !co.running() || manifest.GetEpoch() >= first.GetEpoch()+c.calmCheckpoints
	}, c.stuck)
}

// endure is survive for a job that may fail.
func (c *cluster) endure(r *rand.Rand) (killed int64, err error) {
	var live []*process
	joined := 0
	join := func() { // under a new name, or it would be quarantined
		live, joined = append(live, c.worker(fmt.Sprint("worker-", joined))), joined+1
	}
	for range 3 {
		join()
	}
	co := c.coordinator()
	c.awaitCalmStart(co)
	// Every kind of fault is bounded. On a busy machine, a recovery takes longer than the time to the next fault.
	kills, freezes, rescales := 0, 0, 0
	status := ""
	for running := true; running; {
		status = co.status(c.ctx)
		select {
		case <-co.ended:
			running = false
		case <-time.After(time.Duration(20+r.IntN(250)) * time.Millisecond):
			for _, w := range live {
				if !w.running() && w.err != nil {
					return int64(kills), fmt.Errorf("a worker ended with %w", w.err)
				}
			}
			switch x := r.IntN(7); {
			case x == 6 && freezes < 6:
				live[r.IntN(len(live))].freeze(time.Duration(r.IntN(300)) * time.Millisecond)
				freezes++
			case x == 5 && rescales < 6:
				co.rescale(c.ctx, []int{3, 8, 4096}[r.IntN(3)])
				rescales++
			case x == 0 && kills < 6:
				co.kill()
				co = c.coordinator()
				kills++
			case x < 3 && len(live) < 4:
				join()
			case kills < 12 && len(live) > 0:
				i := r.IntN(len(live))
				live[i].kill()
				live = slices.Delete(live, i, i+1)
				kills++
			}
			if len(live) == 0 {
				join()
			}
		}
	}
	if co.err != nil || !co.res.Finished {
		why := cmp.Or(co.err, errors.New("without an error"))
		return int64(kills), fmt.Errorf("the coordinator ended with %+v, %w\n%s\n%s", co.res, why, status, c.stuck())
	}
	return int64(kills), nil
}

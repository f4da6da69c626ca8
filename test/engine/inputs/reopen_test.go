package inputs

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	gocmp "github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// days is a source like a folder that gets a file each day. Its splits do not change while a job runs.
type days [][]runtest.Measure

func (days) Capabilities() connectors.SourceCapabilities { return connectors.SourceCapabilities{} }

func (d days) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	var splits []connectors.Split
	for i, rows := range d {
		splits = append(splits, connectors.Split{ID: connectors.SplitID(strconv.Itoa(i)), Bytes: int64(len(rows)), Bounded: true})
	}
	schema, err := structs.Schema(reflect.TypeFor[runtest.Measure]())
	return schema, splits, err
}

func (d days) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	e, err := structs.NewEncoder[runtest.Measure]()
	r := &runtest.MeterReader{Encoder: e, Most: req.MaxRows, Of: func(split, i int) runtest.Measure { return d[split][i] }}
	r.Split, _ = strconv.Atoi(string(req.Split.ID)) // written by Describe
	r.Next, _ = strconv.Atoi(string(req.Position))
	r.Rows = len(d[r.Split])
	return r, err
}

// neverLate is a delay with which no row is late, except for windows that the end of input has closed.
const neverLate = 1000 * time.Hour

// sum is the result of a window.
type sum struct {
	Meter                  string
	WindowStart, WindowEnd time.Time
	Sum                    int64
}

// resultsByOutput collects results by output.
type resultsByOutput struct {
	mu sync.Mutex
	of map[connectors.OutputID][]sum
}

// daily is a job whose input repeatedly ends and resumes, with its expected results.
type daily struct {
	window sabot.Window
	size   time.Duration     // of a window, or the gap of a session
	slide  time.Duration     // 0: sessions
	open   []runtest.Measure // rows of the windows that are open
	closed time.Time         // windows that contain this time or an earlier one are closed
	late   int64
	want   []sum
}

// add adds the rows of a day.
func (d *daily) add(rows []runtest.Measure) {
	for _, m := range rows {
		if (d.slide == 0 && !m.At.After(d.closed)) || (d.slide > 0 && !d.last(m.At).After(d.last(d.closed))) {
			d.late++
			continue
		}
		if d.partlyLate(m) {
			d.late++
		}
		d.open = append(d.open, m)
	}
}

// partlyLate reports whether an accepted row misses a closed window, or might have continued a closed
// session.
func (d *daily) partlyLate(m runtest.Measure) bool {
	if d.slide > 0 {
		return m.At.Before(d.last(d.closed))
	}
	follows := slices.ContainsFunc(d.open, func(x runtest.Measure) bool { return x.Meter == m.Meter && !x.At.After(m.At) })
	return !follows && !m.At.After(d.closed.Add(d.size))
}

// last returns the end of the last window that contains t.
func (d *daily) last(t time.Time) time.Time { return t.Truncate(d.slide).Add(d.size) }

// end adds the results of all open windows.
func (d *daily) end() {
	was := d.closed
	slices.SortFunc(d.open, func(a, b runtest.Measure) int { return cmp.Or(cmp.Compare(a.Meter, b.Meter), a.At.Compare(b.At)) })
	total := map[sum]int64{}
	for i, m := range d.open {
		if d.closed.Before(m.At) {
			d.closed = m.At
		}
		if d.slide == 0 {
			if i > 0 && d.open[i-1].Meter == m.Meter && m.At.Sub(d.open[i-1].At) <= d.size {
				n := len(d.want) - 1
				d.want[n].WindowEnd = m.At.Add(d.size)
				d.want[n].Sum += m.Value
				continue
			}
			d.want = append(d.want, sum{m.Meter, m.At, m.At.Add(d.size), m.Value})
			continue
		}
		for end := m.At.Truncate(d.slide).Add(d.slide); !end.After(d.last(m.At)); end = end.Add(d.slide) {
			if was.IsZero() || end.After(d.last(was)) {
				total[sum{Meter: m.Meter, WindowStart: end.Add(-d.size), WindowEnd: end}] += m.Value
			}
		}
	}
	for w, n := range total {
		w.Sum = n
		d.want = append(d.want, w)
	}
	d.open = nil
}

// A finished job continues when there is new input. Windows that the end of the earlier input has
// closed stay closed. With UntilIdle, and after a stop, they are still open.
func TestFinishedJobContinues(t *testing.T) {
	for seed := range uint64(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			d := []*daily{
				{window: sabot.Tumbling(time.Hour), size: time.Hour, slide: time.Hour},
				{window: sabot.Hopping(time.Hour, 20*time.Minute), size: time.Hour, slide: 20 * time.Minute},
				{window: sabot.Session(10 * time.Minute), size: 10 * time.Minute},
			}[seed%3]
			opt := quietOptions(mem.New())
			outputs := &resultsByOutput{of: map[connectors.OutputID][]sum{}}
			var input days
			for day := range 2 + r.IntN(3) {
				var rows []runtest.Measure
				for range 1 + r.IntN(30) {
					at := time.Unix(1_700_000_000, 0).UTC().Add(time.Duration(day)*2*time.Hour + time.Duration(r.IntN(180))*time.Minute)
					rows = append(rows, runtest.Measure{At: at, Meter: string(rune('a' + r.IntN(3))), Value: int64(r.IntN(100))})
				}
				input = append(input, rows)
				d.add(rows)
				opt.UntilIdle, opt.MaxBad = r.IntN(3) == 0, 1 // The days overlap, so many rows are late.
				res, err := run.Run(t.Context(), dailyJob(input, d.window, neverLate, outputs), opt)
				if err != nil {
					t.Fatal(err)
				}
				if res.Finished == opt.UntilIdle {
					t.Fatalf("day %d: finished is %v with UntilIdle %v", day, res.Finished, opt.UntilIdle)
				}
				if res.Finished {
					d.end()
				}
				if res.Late != d.late {
					t.Errorf("day %d: %d rows were late, want %d", day, res.Late, d.late)
				}
				d.check(t, day, outputs)
			}
		})
	}
}

func quietOptions(bucket *mem.Bucket) run.Options {
	return run.Options{Store: bucket, Checkpoint: 20 * time.Millisecond, Lanes: 2}
}

// dailyJob sums up the values of each meter.
func dailyJob(input days, w sabot.Window, delay time.Duration, outputs *resultsByOutput) *sabot.Job {
	job := sabot.NewJob("daily")
	job.Source("days", input, sabot.EventTime("at", sabot.MaxDelay(delay))).
		KeyBy("meter").Window(w).Aggregate("sums", sabot.Sum("value").As("sum")).
		Sink("out", callback.Committed(func(_ context.Context, id connectors.OutputID, rows []sum) error {
			outputs.mu.Lock()
			defer outputs.mu.Unlock()
			outputs.of[id] = rows
			return nil
		}))
	return job
}

// check compares all results so far.
func (d *daily) check(t *testing.T, day int, outputs *resultsByOutput) {
	t.Helper()
	var got []sum
	for _, rows := range outputs.of {
		got = append(got, rows...)
	}
	order := func(a, b sum) int {
		return cmp.Or(a.WindowStart.Compare(b.WindowStart), cmp.Compare(a.Meter, b.Meter), a.WindowEnd.Compare(b.WindowEnd))
	}
	slices.SortFunc(got, order)
	slices.SortFunc(d.want, order)
	if diff := gocmp.Diff(d.want, got); diff != "" {
		t.Errorf("day %d (-want +got):\n%s", day, diff)
	}
}

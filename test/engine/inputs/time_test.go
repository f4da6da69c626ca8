package inputs

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/channel"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// The tests in this file run whole jobs in virtual time.

type reading struct {
	At     time.Time
	Sensor string
}

type hourly struct {
	Sensor                 string
	WindowStart, WindowEnd time.Time
	Count                  int64
}

// scripted is a source whose splits return rows at given times after the start of the job.
type scripted struct {
	began  time.Time
	splits map[string][]scriptedRow
	end    time.Duration // end of all splits
}

type scriptedRow struct {
	after time.Duration
	row   reading
}

func (*scripted) Capabilities() connectors.SourceCapabilities { return connectors.SourceCapabilities{} }

func (s *scripted) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	var splits []connectors.Split
	for id := range s.splits {
		splits = append(splits, connectors.Split{ID: connectors.SplitID(id)})
	}
	slices.SortFunc(splits, func(a, b connectors.Split) int { return len(a.ID) - len(b.ID) })
	schema, err := structs.Schema(reflect.TypeFor[reading]())
	return schema, splits, err
}

func (s *scripted) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	e, err := structs.NewEncoder[reading]()
	return &scriptedReader{s: s, rows: s.splits[string(req.Split.ID)], encoder: e}, err
}

type scriptedReader struct {
	s       *scripted
	rows    []scriptedRow
	encoder *structs.Encoder[reading]
	next    int
}

func (r *scriptedReader) Read(context.Context) (connectors.Chunk, error) {
	gone := time.Since(r.s.began)
	if r.next < len(r.rows) && r.rows[r.next].after <= gone {
		r.encoder.Append(&r.rows[r.next].row)
		r.next++
		cols := r.encoder.Flush()
		return connectors.Chunk{Rows: array.NewRecordBatch(r.encoder.Schema(), cols, 1),
			After: connectors.Position(fmt.Sprint(r.next))}, nil
	}
	if gone >= r.s.end {
		return connectors.Chunk{}, io.EOF
	}
	return connectors.Chunk{After: connectors.Position(fmt.Sprint(r.next))}, nil
}

func (r *scriptedReader) Close() error { return nil }

// diary records each output row with the time at which it was published.
type diary struct {
	mu      sync.Mutex
	began   time.Time
	entries []string
}

func (d *diary) note(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.entries = append(d.entries,
		fmt.Sprintf("%s "+format, append([]any{time.Since(d.began).Round(100 * time.Millisecond)}, args...)...))
}

// windows is the callback of a sink that receives windows.
func (d *diary) windows(_ context.Context, rows []hourly) error {
	for _, r := range rows {
		d.note("%s %s: %d", r.Sensor, r.WindowStart.Format("15:04"), r.Count)
	}
	return nil
}

// want checks the entries, ignoring their order.
func (d *diary) want(t *testing.T, want ...string) {
	t.Helper()
	slices.Sort(d.entries)
	slices.Sort(want)
	if !slices.Equal(d.entries, want) {
		t.Errorf("output:\n  %q\nwant:\n  %q", d.entries, want)
	}
}

func virtual(t *testing.T, test func(t *testing.T, d *diary)) {
	synctest.Test(t, func(t *testing.T) { test(t, &diary{began: time.Now()}) })
}

func runVirtual(t *testing.T, job *sabot.Job) run.Result {
	t.Helper()
	res, err := run.Run(t.Context(), job, run.Options{Store: mem.New(), Lanes: 2, Partitions: 2})
	if err != nil {
		t.Fatal(err)
	}
	return res
}

// dayBefore returns a midnight after which several hours of event time are not ahead of the clock.
func dayBefore(t time.Time) time.Time { return t.Truncate(24 * time.Hour).Add(-24 * time.Hour) }

// sensors returns a source of two splits. Split a returns a row every ten seconds, each an hour of
// event time after the previous one. Split bb returns a single row and then nothing.
func sensors(began time.Time) *scripted {
	day := dayBefore(began)
	s := &scripted{began: began, end: time.Minute, splits: map[string][]scriptedRow{"bb": {{0, reading{day, "b"}}}}}
	for h := range 4 {
		s.splits["a"] = append(s.splits["a"],
			scriptedRow{time.Duration(h) * 10 * time.Second, reading{day.Add(time.Duration(h) * time.Hour), "a"}})
	}
	return s
}

func windows(d *diary, in connectors.Source, opts ...sabot.TimeOption) *sabot.Job {
	job := sabot.NewJob("sensors")
	job.Source("in", in, sabot.EventTime("at", opts...)).KeyBy("sensor").Window(sabot.Tumbling(time.Hour)).
		Aggregate("count", sabot.Count()).Immediate("out", callback.Immediate(d.windows))
	return job
}

func TestSilentSplitHoldsTheWatermark(t *testing.T) {
	virtual(t, func(t *testing.T, d *diary) {
		runVirtual(t, windows(d, sensors(d.began), sabot.IdleAfter(0)))
		d.want(t, "1m0s a 00:00: 1", "1m0s b 00:00: 1", "1m0s a 01:00: 1", "1m0s a 02:00: 1", "1m0s a 03:00: 1")
	})
}

func TestIdleSplitLetsTheWatermarkGo(t *testing.T) {
	virtual(t, func(t *testing.T, d *diary) {
		runVirtual(t, windows(d, sensors(d.began), sabot.IdleAfter(15*time.Second)))
		d.want(t, "25s a 00:00: 1", "25s b 00:00: 1", "35s a 01:00: 1", "45s a 02:00: 1", "1m0s a 03:00: 1")
	})
}

func TestSplitsAreIdleAfterAMinuteByDefault(t *testing.T) {
	virtual(t, func(t *testing.T, d *diary) {
		in := sensors(d.began)
		in.end = 100 * time.Second
		runVirtual(t, windows(d, in))
		d.want(t, "1m10s a 00:00: 1", "1m10s b 00:00: 1", "1m20s a 01:00: 1", "1m30s a 02:00: 1", "1m40s a 03:00: 1")
	})
}

// All rows come from a clock that is ahead. They advance the watermark when their time has come, without further rows.
func TestTheWatermarkWaitsForTheClock(t *testing.T) {
	virtual(t, func(t *testing.T, d *diary) {
		time.Sleep(time.Hour - 10*time.Second)
		d.began = time.Now()
		rows := []scriptedRow{{0, reading{d.began.Add(5 * time.Second), "a"}}, {0, reading{d.began.Add(10 * time.Second), "a"}}}
		runVirtual(t, windows(d, &scripted{began: d.began, end: 20 * time.Second, splits: map[string][]scriptedRow{"a": rows}}))
		d.want(t, "10s a 00:00: 1", "20s a 01:00: 1")
	})
}

// A silent source follows the other inputs of a union, at the distance of the idle timeout.
func TestIdleSourceLetsOthersGo(t *testing.T) {
	for name, c := range map[string]struct {
		quiet []scriptedRow // of the source that is silent from then on
		opts  []sabot.TimeOption
		want  []string
	}{
		"one row": {[]scriptedRow{{0, reading{Sensor: "b"}}}, []sabot.TimeOption{sabot.IdleAfter(15 * time.Second)},
			[]string{"25s a 00:00: 1", "25s b 00:00: 1", "35s a 01:00: 1", "45s a 02:00: 1", "1m0s a 03:00: 1"}},
		"no row": {nil, []sabot.TimeOption{sabot.IdleAfter(15 * time.Second)},
			[]string{"25s a 00:00: 1", "35s a 01:00: 1", "45s a 02:00: 1", "1m0s a 03:00: 1"}},
		"without a timeout": {nil, []sabot.TimeOption{sabot.IdleAfter(0)},
			[]string{"1m0s a 00:00: 1", "1m0s a 01:00: 1", "1m0s a 02:00: 1", "1m0s a 03:00: 1"}},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(t *testing.T, d *diary) {
				busy, quiet := sensors(d.began), &scripted{began: d.began, end: time.Minute}
				delete(busy.splits, "bb")
				for i := range c.quiet {
					c.quiet[i].row.At = dayBefore(d.began)
				}
				quiet.splits = map[string][]scriptedRow{"q": c.quiet}
				job := sabot.NewJob("sensors")
				job.Source("busy", busy, sabot.EventTime("at", c.opts...)).
					Union(job.Source("quiet", quiet, sabot.EventTime("at", c.opts...))).
					KeyBy("sensor").Window(sabot.Tumbling(time.Hour)).
					Aggregate("count", sabot.Count()).Immediate("out", callback.Immediate(d.windows))
				runVirtual(t, job)
				d.want(t, c.want...)
			})
		})
	}
}

func TestProcessingTimeTimers(t *testing.T) {
	virtual(t, func(t *testing.T, d *diary) {
		job := sabot.NewJob("sensors")
		in := job.Source("in", sensors(d.began), sabot.EventTime("at"))
		sabot.Process(in.KeyBy("sensor"), "quiet", func(p *sabot.Proc[string, reading, reading]) {
			quiet := sabot.NewValue[int64](p, "due")
			alarm := p.Timer("alarm", sabot.ByProcessingTime, func(at time.Time) error {
				quiet.Clear()
				d.note("%s is quiet since %s", p.Key(), at.Add(-25*time.Second).Sub(d.began))
				return nil
			})
			p.OnRow(func(reading) error {
				if at, ok := quiet.Get(); ok {
					alarm.Cancel(time.UnixMicro(at))
				}
				at := time.Now().Add(25 * time.Second)
				quiet.Put(at.UnixMicro())
				alarm.Set(at)
				p.Emit(reading{})
				return nil
			})
		}).Immediate("out", callback.Immediate(func(context.Context, []reading) error { return nil }))
		runVirtual(t, job)
		d.want(t, "25s b is quiet since 0s", "55s a is quiet since 30s")
	})
}

// A TTL in processing time needs no event time.
func TestTTLOfProcessingTime(t *testing.T) {
	virtual(t, func(t *testing.T, d *diary) {
		in := channel.New[reading]()
		job := sabot.NewJob("sensors")
		sabot.Process(job.Source("in", in).KeyBy("sensor"), "recent", func(p *sabot.Proc[string, reading, reading]) {
			minute := []sabot.StateOption{sabot.TTL(time.Minute), sabot.TTLClock(sabot.ByProcessingTime)}
			written := sabot.NewCounter(p, "written", minute...)
			read := sabot.NewValue[bool](p, "read", append(minute, sabot.TTLOnRead())...)
			list := sabot.NewList[int64](p, "list", minute...)
			p.OnRow(func(reading) error {
				_, seen := read.Get()
				d.note("%d %t %d", written.Get(), seen, list.Len())
				read.Put(true)
				if written.Get() == 0 {
					written.Add(3)
				}
				list.Append(1)
				return nil
			})
		}).Immediate("out", callback.Immediate(func(context.Context, []reading) error { return nil }))
		go func() {
			defer in.Close()
			for _, wait := range []time.Duration{0, 40 * time.Second, 40 * time.Second, time.Minute} {
				time.Sleep(wait)
				if _, err := in.Send(t.Context(), reading{Sensor: "a"}); err != nil {
					t.Error(err)
				}
			}
		}()
		runVirtual(t, job)
		d.want(t, "0s 0 false 0", "40s 3 true 1", "1m20s 0 true 1", "2m20s 0 false 0")
	})
}

// A row is published to an immediate sink without waiting for the next checkpoint.
func TestImmediateOutput(t *testing.T) {
	virtual(t, func(t *testing.T, d *diary) {
		in := channel.New[reading]()
		job := sabot.NewJob("sensors")
		keyed := job.Source("in", in).KeyBy("sensor")
		sabot.Process(keyed, "pass", func(p *sabot.Proc[string, reading, reading]) {
			p.OnRow(func(r reading) error {
				p.Emit(r)
				return nil
			})
		}).Immediate("out", callback.Immediate(func(_ context.Context, rows []reading) error {
			for _, r := range rows {
				d.note("%s, %s latency", r.Sensor, time.Since(r.At))
			}
			return nil
		}))
		go func() {
			defer in.Close()
			for _, sensor := range []string{"a", "b", "c"} {
				time.Sleep(3 * time.Second)
				if _, err := in.Send(t.Context(), reading{time.Now(), sensor}); err != nil {
					t.Error(err)
				}
			}
		}()
		runVirtual(t, job)
		d.want(t, "3s a, 0s latency", "6s b, 0s latency", "9s c, 0s latency")
	})
}

// If the rate limit delays the rows of a split, the split does not become idle and holds the
// watermark, however long it takes.
func TestThrottledSplitIsNotIdle(t *testing.T) {
	virtual(t, func(t *testing.T, d *diary) {
		day := d.began.Add(-30 * 24 * time.Hour)
		s := &scripted{began: d.began, splits: map[string][]scriptedRow{}}
		for i := range 4 {
			s.splits["a"] = append(s.splits["a"], scriptedRow{0, reading{day.Add(time.Duration(i) * time.Hour), "a"}})
			s.splits["bb"] = append(s.splits["bb"],
				scriptedRow{0, reading{day.Add(time.Duration(i) * time.Minute), "b"}})
		}
		job := windows(d, s, sabot.IdleAfter(100*time.Millisecond))
		res, err := run.Run(t.Context(), job, run.Options{Store: mem.New(), Lanes: 2, Partitions: 2, Rate: 1})
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(d.began); took < 6*time.Second {
			t.Errorf("8 rows at one row per second took %s, want at least 6s", took)
		}
		if res.Late != 0 {
			t.Errorf("%d rows were late, want none", res.Late)
		}
		for i, e := range d.entries {
			_, d.entries[i], _ = strings.Cut(e, " ")
		}
		d.want(t, "a 00:00: 1", "a 01:00: 1", "a 02:00: 1", "a 03:00: 1", "b 00:00: 4")
	})
}

// While a lane waits for the rate limit, it does not poll its splits. This time must not count
// towards IdleAfter.
func TestUnpolledSplitIsNotIdle(t *testing.T) {
	for _, arrives := range []time.Duration{1030, 1080, 2030, 2050, 2080, 3050, 5050} {
		virtual(t, func(t *testing.T, d *diary) {
			day := d.began.Add(-30 * 24 * time.Hour)
			s := &scripted{began: d.began, splits: map[string][]scriptedRow{}, end: 20 * time.Second}
			s.splits["a"] = []scriptedRow{{0, reading{day, "a"}},
				{arrives * time.Millisecond, reading{day.Add(time.Minute), "a"}}}
			for i := range 8 {
				s.splits["bb"] = append(s.splits["bb"],
					scriptedRow{0, reading{day.Add(time.Duration(i) * time.Hour), "b"}})
			}
			job := windows(d, s, sabot.IdleAfter(100*time.Millisecond))
			res, err := run.Run(t.Context(), job, run.Options{Store: mem.New(), Lanes: 1, Partitions: 2, Rate: 1})
			if err != nil {
				t.Fatal(err)
			}
			if res.Late != 0 {
				t.Errorf("a row that arrived after %d ms was late", arrives)
			}
		})
	}
}

package workers_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// picky is a sink that refuses every tenth number. It keeps the others by output.
type picky struct {
	mu      sync.Mutex
	outputs map[string][]int64
	fails   int // so many publications succeed, but report an error that stops the job
}

func (s *picky) Refused(_ context.Context, rows arrow.RecordBatch) (refused []connectors.Refusal, err error) {
	for i, n := range rows.Column(0).(*array.Int64).Int64Values() {
		if n%10 == 0 {
			refused = append(refused, connectors.Refusal{Row: i, Reason: "it ends in 0"})
		}
	}
	return refused, nil
}

func (*picky) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }

func (s *picky) Publish(_ context.Context, out connectors.Output) error {
	rows, err := out.Collect()
	if err != nil {
		return err
	}
	defer rows.Release()
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, there := s.outputs[out.ID.String()]; !there {
		s.outputs[out.ID.String()] = append([]int64{}, rows.Column(0).(*array.Int64).Int64Values()...)
	}
	if s.fails > 0 {
		s.fails--
		return sabot.Permanent(errors.New("the answer was lost"))
	}
	return nil
}

func (s *picky) count(t *testing.T, seen map[int64]int) {
	t.Helper()
	for _, rows := range s.outputs {
		for _, n := range rows {
			seen[n]++
		}
	}
}

// The rows that a sink refuses are in the dead letters, each once and with its values, although the
// job stops after publishing an output and publishes it again. All other rows reach the sink.
func TestRefusedRows(t *testing.T) {
	const rows = 5000
	for _, to := range []string{"bucket", "sink"} {
		t.Run(to, func(t *testing.T) {
			out, dead := &picky{outputs: map[string][]int64{}, fails: 2}, &letters{outputs: map[string][]string{}}
			job := func() *sabot.Job {
				job := sabot.NewJob("numbers")
				if to == "sink" {
					job.DeadLetters(dead)
				}
				job.Source("in", numbers(rows)).Sink("out", out)
				return job
			}
			bucket := mem.New()
			var res run.Result
			err := errors.New("not run")
			for attempt := 0; err != nil && attempt < 5; attempt++ {
				res, err = run.Run(t.Context(), job(), run.Options{Store: bucket, MaxBad: 0.01}) // refusals do not count
			}
			if err != nil {
				t.Fatal(err)
			}
			seen := map[int64]int{}
			out.count(t, seen)
			lines := dead.lines()
			if to == "bucket" {
				lines = deadLines(t, bucket)
			}
			for _, line := range lines {
				var l deadletter.Letter
				if err := json.Unmarshal([]byte(line), &l); err != nil {
					t.Fatal(err)
				}
				n, ok := l.Columns["row"].(float64)
				if !ok || int64(n)%10 != 0 || l.Operator != "out" || l.Reason != "it ends in 0" {
					t.Errorf("unexpected dead letter %s", line)
				}
				seen[int64(n)]++
			}
			for n := range int64(rows) {
				if seen[n] != 1 {
					t.Fatalf("row %d is there %d times, want once", n, seen[n])
				}
			}
			if len(lines) != rows/10 || res.Dead != rows/10 {
				t.Errorf("%d dead letters and a count of %d, want %d", len(lines), res.Dead, rows/10)
			}
		})
	}
}

// repaired is a sink that fails once, after it has refused every tenth number. It then accepts those,
// and refuses the numbers that end in 5.
type repaired struct {
	failure   error
	hasFailed bool
	rows      []int64
}

func (s *repaired) refusals(rows arrow.RecordBatch) (refused []connectors.Refusal) {
	for i, n := range rows.Column(0).(*array.Int64).Int64Values() {
		if (n%10 == 0 && !s.hasFailed) || (n%10 == 5 && s.hasFailed) {
			refused = append(refused, connectors.Refusal{Row: i, Reason: "it does not fit"})
		}
	}
	return refused
}

func (*repaired) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Ordered: true, Transactional: true, Rejects: true}
}

func (s *repaired) Publish(ctx context.Context, out connectors.Output) error {
	var accepted []int64
	for offset := 0; out.Rows.Next(); {
		rows := out.Rows.RecordBatch()
		refused := s.refusals(rows)
		for i, n := range rows.Column(0).(*array.Int64).Int64Values() {
			if len(refused) == 0 || refused[0].Row != i {
				accepted = append(accepted, n)
				continue
			}
			if err := out.Reject(ctx, rows, offset, refused[0]); err != nil {
				return err
			}
			refused = refused[1:]
		}
		offset += int(rows.NumRows())
	}
	if !s.hasFailed {
		s.hasFailed = true
		return s.failure
	}
	s.rows = append(s.rows, accepted...)
	return out.Rows.Err()
}

// repairedRefuser is like repaired, but refuses rows in advance.
type repairedRefuser struct{ *repaired }

func (repairedRefuser) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Ordered: true, Transactional: true}
}

func (s repairedRefuser) Refused(_ context.Context, rows arrow.RecordBatch) ([]connectors.Refusal, error) {
	return s.refusals(rows), nil
}

func TestARowIsNotBothPublishedAndADeadLetter(t *testing.T) {
	const rows = 50
	retry, restart := errors.New("connection reset"), sabot.Permanent(errors.New("access denied"))
	for name, c := range map[string]struct {
		failure   error
		inAdvance bool
	}{
		"refused, then retried": {retry, true}, "refused, then restarted": {restart, true},
		"rejected, then retried": {retry, false}, "rejected, then restarted": {restart, false},
	} {
		t.Run(name, func(t *testing.T) {
			bucket, out := mem.New(), &repaired{failure: c.failure}
			var sink connectors.Sink = out
			if c.inAdvance {
				sink = repairedRefuser{out}
			}
			start := func() (run.Result, error) {
				job := sabot.NewJob("numbers")
				job.Source("in", numbers(rows)).Sink("out", sink)
				return run.Run(t.Context(), job, run.Options{Store: bucket})
			}
			res, err := start()
			if err != nil && c.failure == restart {
				res, err = start()
			}
			if err != nil {
				t.Fatal(err)
			}
			seen, lines := map[int64]int{}, deadLines(t, bucket)
			for _, n := range out.rows {
				seen[n]++
			}
			for _, line := range lines {
				l, err := deadletter.Parse([]byte(line))
				n, parseErr := strconv.ParseInt(fmt.Sprint(l.Columns["row"]), 10, 64)
				if err := errors.Join(err, parseErr); err != nil {
					t.Fatal(err)
				}
				seen[n]++
			}
			for n := range int64(rows) {
				if seen[n] != 1 {
					t.Errorf("row %d is there %d times, want once", n, seen[n])
				}
			}
			if len(lines) != rows/5 || res.Dead != rows/5 {
				t.Errorf("%d dead letters and a count of %d, want %d", len(lines), res.Dead, rows/5)
			}
		})
	}
}

// With --on-bad-record fail, a refused row stops the job.
func TestRefusedRowStopsJob(t *testing.T) {
	job := sabot.NewJob("numbers")
	job.Source("in", numbers(5)).Sink("out", &picky{outputs: map[string][]int64{}})
	_, err := run.Run(t.Context(), job, run.Options{Store: mem.New(), FailOnBadRecord: true})
	if base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), `bad record in "out" at row 0 of output`) {
		t.Errorf("error %v, want one of kind invalid that names the row", err)
	}
}

// gate is an immediate sink that refuses all rows until it is opened.
type gate struct {
	isOpen bool
	rows   atomic.Int64
}

func (*gate) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }

func (g *gate) Refused(_ context.Context, rows arrow.RecordBatch) (refused []connectors.Refusal, err error) {
	for i := 0; i < int(rows.NumRows()) && !g.isOpen; i++ {
		refused = append(refused, connectors.Refusal{Row: i, Reason: "it is closed"})
	}
	return refused, nil
}

func (g *gate) Write(_ context.Context, rows arrow.RecordBatch) error {
	g.rows.Add(rows.NumRows())
	return nil
}

func TestAnImmediateSinkThatRefusesEverything(t *testing.T) {
	bucket, out := mem.New(), &gate{}
	start := func(maxBad float64) error {
		job := sabot.NewJob("numbers")
		job.Source("in", numbers(5)).Immediate("out", out)
		_, err := run.Run(t.Context(), job, run.Options{Store: bucket, MaxBad: maxBad})
		return err
	}
	if err := start(0); base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), "it is closed") {
		t.Fatalf("error %v, want one of kind invalid that quotes the sink", err)
	}
	if err := start(1); err != nil {
		t.Fatal(err)
	}
	manifest, _, err := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("numbers")}.Find(t.Context())
	if err == nil {
		_, err = deadletter.Store{Bucket: bucket, Manifest: manifest}.Submit(t.Context())
	}
	out.isOpen = true
	if err := errors.Join(err, start(0), start(0)); err != nil || out.rows.Load() != 5 {
		t.Errorf("a replay has sent %d rows with the error %v, want 5", out.rows.Load(), err)
	}
}

func numbers(n int64) connectors.Source { return datagen.Source{Rows: n, Splits: 2} }

// letters is a sink of dead letters that takes the outputs of a range in order only.
type letters struct {
	mu      sync.Mutex
	outputs map[string][]string
	last    map[string]uint64
}

func (s *letters) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Ordered: true}
}

func (s *letters) Publish(_ context.Context, out connectors.Output) error {
	rows, err := out.Collect()
	if err != nil {
		return err
	}
	defer rows.Release()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil {
		s.last = map[string]uint64{}
	}
	if out.ID.Number <= s.last[out.ID.Range] {
		return nil
	}
	s.last[out.ID.Range] = out.ID.Number
	for i := range int(rows.NumRows()) {
		s.outputs[out.ID.String()] = append(s.outputs[out.ID.String()], rows.Column(4).(*array.String).Value(i))
	}
	return nil
}

func (s *letters) lines() (all []string) {
	for _, lines := range s.outputs {
		all = append(all, lines...)
	}
	return all
}

// deadLines returns the dead letters in a bucket.
func deadLines(t *testing.T, b objstore.Bucket) (lines []string) {
	t.Helper()
	for o, err := range b.List(t.Context(), "numbers/dead/") {
		if err != nil {
			t.Fatal(err)
		}
		body, _, err := b.Get(t.Context(), o.Key)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, strings.Split(strings.TrimSpace(string(body)), "\n")...)
	}
	return lines
}

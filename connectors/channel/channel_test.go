package channel_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/channel"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

type order struct {
	ID   int64
	Shop string
	At   time.Time
}

type sales struct {
	Shop                   string
	WindowStart, WindowEnd time.Time
	Count                  int64
}

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func orders(from, to int) (rows []order) {
	for i := from; i < to; i++ {
		rows = append(rows, order{int64(i), []string{"a", "b", "c"}[i%3], noon.Add(time.Duration(i) * time.Second)})
	}
	return rows
}

// book records the rows that a sink publishes, by output id.
type book struct {
	mu   sync.Mutex
	rows map[string][]sales
}

func (b *book) publish(_ context.Context, id connectors.OutputID, rows []sales) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rows[id.String()] = rows
	return nil
}

func (b *book) total() (n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, rows := range b.rows {
		for _, r := range rows {
			n += r.Count
		}
	}
	return n
}

func salesJob(in connectors.Source, b *book) *sabot.Job {
	job := sabot.NewJob("sales")
	job.Source("orders", in, sabot.EventTime("at")).KeyBy("shop").Window(sabot.Tumbling(time.Minute)).
		Aggregate("count", sabot.Count()).Sink("book", callback.Committed(b.publish))
	return job
}

func TestRowsFromTheProgram(t *testing.T) {
	b := &book{rows: map[string][]sales{}}
	in := channel.NewSize[order](100) // fewer than are sent, so Send has to wait for checkpoints
	sent := make(chan error, 1)
	go func() {
		defer in.Close()
		_, err := in.Send(t.Context(), orders(0, 1000)...)
		sent <- err
	}()
	if _, err := run.Run(t.Context(), salesJob(in, b),
		run.Options{Store: mem.New(), Checkpoint: time.Millisecond}); err != nil {
		t.Fatal(err)
	}
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
	if n := b.total(); n != 1000 {
		t.Errorf("1000 orders were sent, %d were counted", n)
	}
	if _, err := in.Send(t.Context(), order{}); !errors.Is(err, channel.ErrClosed) {
		t.Errorf("send after close: %v, want %v", err, channel.ErrClosed)
	}
}

// A process ends in the middle of the input. The next one resumes with the row that Start returns.
func TestOverProcesses(t *testing.T) {
	b := &book{rows: map[string][]sales{}}
	bucket := mem.New()
	all := orders(0, 300)
	abort := make(chan struct{})
	first := channel.New[order]()
	enough := make(chan struct{})
	go func() {
		_, _ = first.Send(t.Context(), all[:100]...) // the process ends without waiting for it
		close(enough)
	}()
	go func() {
		<-enough
		for b := range ticks(t.Context()) {
			if _, _, err := bucket.Get(b, "sales/CURRENT"); err == nil {
				close(abort)
				return
			}
		}
	}()
	if _, err := run.Run(t.Context(), salesJob(first, b), run.Options{
		Store:      bucket,
		Checkpoint: time.Millisecond,
		Abort:      abort,
	}); !errors.Is(err, run.ErrAborted) {
		t.Fatalf("the first process ended with %v, want %v", err, run.ErrAborted)
	}
	second := channel.New[order]()
	var from int64
	go func() {
		defer second.Close()
		n, err := second.Start(t.Context())
		if err == nil {
			from = n
			_, err = second.Send(t.Context(), all[n:]...)
		}
		if err != nil {
			t.Error(err)
		}
	}()
	if _, err := run.Run(t.Context(), salesJob(second, b),
		run.Options{Store: bucket, Checkpoint: time.Millisecond}); err != nil {
		t.Fatal(err)
	}
	if n := b.total(); n != 300 {
		t.Errorf("300 orders were sent, the second process began at %d, %d were counted", from, n)
	}
}

// ticks yields a context every few milliseconds, for polling.
func ticks(ctx context.Context) func(func(context.Context) bool) {
	return func(yield func(context.Context) bool) {
		t := time.NewTicker(5 * time.Millisecond)
		defer t.Stop()
		for yield(ctx) {
			select {
			case <-t.C:
			case <-ctx.Done():
				return
			}
		}
	}
}

// open returns a reader of the source that starts at a position.
func open[T any](t *testing.T, s *channel.Source[T], at connectors.Position) connectors.Reader {
	t.Helper()
	schema, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{})
	if err != nil || len(splits) != 1 {
		t.Fatalf("describe: %v, %v", splits, err)
	}
	r, err := s.Open(t.Context(), connectors.OpenRequest{MaxRows: 7, Schema: schema, Split: splits[0], Position: at})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func drain(t *testing.T, r connectors.Reader) (rows []order, after connectors.Position) {
	t.Helper()
	for {
		c, err := r.Read(t.Context())
		if errors.Is(err, io.EOF) || (err == nil && c.Rows == nil) {
			return rows, after
		}
		if err != nil {
			t.Fatal(err)
		}
		got, err := sabot.Rows[order](c.Rows)
		if err != nil {
			t.Fatal(err)
		}
		if len(got) > 7 {
			t.Fatalf("a chunk has %d rows, want at most 7", len(got))
		}
		rows, after = append(rows, got...), c.After
		c.Rows.Release()
	}
}

func TestUncommittedRowsAreReadAgain(t *testing.T) {
	s := channel.New[order]()
	if _, err := s.Send(t.Context(), orders(0, 30)...); err != nil {
		t.Fatal(err)
	}
	r := open(t, s, "")
	got, _ := drain(t, r)
	if !slices.Equal(got, orders(0, 30)) {
		t.Fatalf("read %v", got)
	}
	r.(connectors.CommitListener).Committed("12")
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if got, at := drain(t, open(t, s, "12")); !slices.Equal(got, orders(12, 30)) || at != "30" {
		t.Errorf("after a commit at 12 the rest is %d rows up to %q, want rows 12 to 30", len(got), at)
	}
	schema, splits, _ := s.Describe(t.Context(), connectors.DescribeRequest{})
	for _, at := range []connectors.Position{"11", "31", "x", "-1"} {
		if _, err := s.Open(t.Context(),
			connectors.OpenRequest{Schema: schema, Split: splits[0], Position: at}); err == nil {
			t.Errorf("position %q was opened although its rows are gone", at)
		}
	}
}

func TestSendWaitsWhenFull(t *testing.T) {
	s := channel.NewSize[order](10)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if sent, err := s.Send(ctx, orders(0, 15)...); sent != 10 || !errors.Is(err, context.Canceled) {
		t.Fatalf("Send accepted %d rows, %v, want 10", sent, err)
	}
	r := open(t, s, "")
	drain(t, r)
	done := make(chan int)
	go func() {
		n, _ := s.Send(t.Context(), orders(10, 15)...) // it accepts 5, or the test fails below
		done <- n
	}()
	r.(connectors.CommitListener).Committed("10")
	if n := <-done; n != 5 {
		t.Errorf("after a commit Send accepted %d rows, want 5", n)
	}
	if got, _ := drain(t, r); !slices.Equal(got, orders(10, 15)) {
		t.Errorf("the job then read %v", got)
	}
}

func TestLagCountsUnreadRows(t *testing.T) {
	src := channel.New[order]()
	if _, err := src.Send(t.Context(), orders(0, 10)...); err != nil {
		t.Fatal(err)
	}
	schema, splits, err := src.Describe(t.Context(), connectors.DescribeRequest{})
	if err != nil {
		t.Fatal(err)
	}
	r, err := src.Open(t.Context(), connectors.OpenRequest{MaxRows: 4, Schema: schema, Split: splits[0]})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for _, want := range []int64{10, 6, 2, 0, 0} {
		if n := r.(connectors.Lagger).Lag().Rows; n != want {
			t.Errorf("the lag is %d, want %d", n, want)
		}
		c, err := r.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if c.Rows != nil {
			c.Rows.Release()
		}
		r.(connectors.CommitListener).Committed(c.After) // committed rows must not count either
	}
}

package published

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
)

// silentDatabase counts its connections, and never answers.
type silentDatabase struct {
	connectors.Database
	connectors.CaptureSource
	connections atomic.Int32
}

func (d *silentDatabase) Mirrored(connectors.MirroredTable) connectors.CaptureSource { return d }
func (d *silentDatabase) Current() connectors.Current                                { return connectors.Current{Source: d} }

func (d *silentDatabase) Describe(ctx context.Context, _ connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	d.connections.Add(1)
	<-ctx.Done()
	return nil, nil, ctx.Err()
}

func TestDirectReadsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, reads, began := &silentDatabase{}, NewDirectReads(), time.Now()
		table := DirectTable{Mirror: &mirror.Mirror{From: db}}
		ended := make(chan error)
		users := []string{"ann", "ann", "ann", "ann", "bob", "cy"}
		for i, want := range []int32{1, 2, 3, 3, 4, 4} {
			go func() {
				s := NewSnapshots(t.Context())
				defer s.Close()
				ended <- errors.Join(s.Admit(reads, users[i]), s.Read(table, connectors.OpenRequest{}, nil))
			}()
			synctest.Wait()
			if n := db.connections.Load(); n != want {
				t.Errorf("the reads of %v have %d connections, want %d", users[:i+1], n, want)
			}
		}
		for range users {
			if err := <-ended; !errors.Is(err, ErrTooSlow) {
				t.Errorf("a read has ended with %v", err)
			}
		}
		if took := time.Since(began); took != 2*MaxDirectTime {
			t.Errorf("two turns have taken %v", took)
		}
	})
}

type fakeSnapshot struct{ open *atomic.Int32 }

func (s fakeSnapshot) Close() error {
	s.open.Add(-1)
	return nil
}

// A statement is suspended between two scans while its client fetches no rows.
func TestSnapshotsOfSuspendedStatementsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int32
		reads, began := NewDirectReads(), time.Now()
		begin := func(ctx context.Context) *Snapshots {
			s := NewSnapshots(ctx)
			t.Cleanup(s.Close)
			for range maxDirectReads + 1 { // one for each flow
				err := s.Admit(reads, "ann")
				_, sharing := s.Shared()("db", func() (io.Closer, error) {
					open.Add(1)
					return fakeSnapshot{&open}, nil
				})
				if err != nil || sharing != nil {
					t.Fatal(err, sharing)
				}
			}
			return s
		}
		expect := func(when string, snapshots int32, took time.Duration) {
			t.Helper()
			synctest.Wait()
			if open.Load() != snapshots || time.Since(began) != took {
				t.Errorf("%s: %d snapshots after %v, want %d after %v", when, open.Load(), time.Since(began), snapshots, took)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		begin(ctx)
		closed, suspended := begin(t.Context()), begin(t.Context())
		expect("at first", 3, 0)
		cancel()
		closed.Close()
		begin(t.Context())
		begin(t.Context())
		expect("once two have ended", 3, 0)
		begin(t.Context())
		expect("at the time limit", 1, MaxDirectTime)
		table := DirectTable{Mirror: &mirror.Mirror{From: &silentDatabase{}}}
		if err := suspended.Read(table, connectors.OpenRequest{}, nil); !errors.Is(err, ErrTooSlow) {
			t.Errorf("the next scan has ended with %v", err)
		}
	})
}

// The reads of a declared table are not admitted, and so have no time limit.
func TestSnapshotsEndIfTheClientStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int32
		s := NewSnapshots(t.Context())
		defer s.Close()
		expectAfter := func(pause time.Duration, snapshots int32, hasStalled bool) {
			t.Helper()
			err := s.AwaitClient(func() error {
				time.Sleep(pause)
				synctest.Wait()
				return nil
			})
			if err != nil || open.Load() != snapshots || s.HasStalled() != hasStalled {
				t.Errorf("after %v: %d snapshots, HasStalled is %t, and the error is %v", pause, open.Load(),
					s.HasStalled(), err)
			}
		}
		expectAfter(2*MaxStall, 0, false)
		_, err := s.Shared()("db", func() (io.Closer, error) {
			open.Add(1)
			return fakeSnapshot{&open}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			expectAfter(MaxStall-time.Second, 1, false)
		}
		expectAfter(MaxStall+time.Second, 0, true)
	})
}

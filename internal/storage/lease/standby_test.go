package lease_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/storage/lease"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// line is the network between a holder and a standby.
type line struct {
	holder atomic.Pointer[lease.Holder] // nil: nothing listens
	state  atomic.Int32
}

const (
	good     = iota
	refuses  // fails at once, as without a route
	closed   // nothing listens at the port
	swallows // accepts connections and never answers
	mute     // delivers the question and loses the answer
)

func (l *line) ping(ctx context.Context, addrs []string, leadership, standby string) error {
	h, state := l.holder.Load(), l.state.Load()
	switch {
	case h == nil || state == refuses || len(addrs) == 0:
		return errors.New("no route to host")
	case state == closed:
		return syscall.ECONNREFUSED
	case state == swallows:
		<-ctx.Done()
		return ctx.Err()
	case state == mute:
		h.HandlePing(leadership, standby)
		<-ctx.Done()
		return ctx.Err()
	case !h.HandlePing(leadership, standby):
		return errors.New("another leads")
	}
	return nil
}

// listens announces a leader that can be asked.
func (l *line) listens(held objstore.Leadership) *lease.Holder {
	h := held.(*lease.Holder)
	l.holder.Store(h)
	h.Announce([]string{"leader:7070"})
	time.Sleep(time.Millisecond) // until the announcement is written
	return h
}

func standby(b objstore.Bucket, l *line) *lease.Locker {
	return &lease.Locker{Bucket: b, Clock: clock.Real(), Ping: l.ping}
}

// until calls Lead repeatedly, like a waiting standby, until it succeeds or d has passed.
func until(t *testing.T, l *lease.Locker, d time.Duration) objstore.Leadership {
	t.Helper()
	for began := time.Now(); time.Since(began) < d; {
		switch got, err := leadBy(t, l, false); {
		case err == nil:
			return got
		case !isHeld(err):
			t.Fatal(err)
		}
	}
	return nil
}

// requests counts the calls from index since onward.
func requests(b *fault.Bucket, since int) (writes, reads int) {
	for _, c := range b.Calls()[since:] {
		if c.Op.Writes() {
			writes++
		} else {
			reads++
		}
	}
	return writes, reads
}

// While the leader answers, a standby sends almost no requests to the bucket.
func TestStandbyThatIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := fault.Wrap(mem.New(), nil), new(line)
		first := mustLead(t, b, false)
		l.listens(first)
		began, before := time.Now(), len(b.Calls())
		waits := standby(b, l)
		if _, err := leadBy(t, waits, false); !isHeld(err) || time.Since(began) > 0 {
			t.Fatalf("Lead returned %v after %s, want a HeldError at once", err, time.Since(began))
		}
		if until(t, waits, time.Hour) != nil {
			t.Fatal("it took over from a leader that answers")
		}
		if writes, reads := requests(b, before); writes > 0 || reads > 720+65 {
			t.Errorf("an hour with a standby cost %d writes and %d reads, want none and the leader's 720 with one a "+
				"minute of the standby", writes, reads)
		}
		release(t, first)
	})
}

// The standby takes over in time, no matter how the leader ends.
func TestStandbyThatIsAnsweredTakesOver(t *testing.T) {
	for _, c := range []struct {
		name       string
		end        func(h *lease.Holder, l *line, b *fault.Bucket)
		after, til time.Duration
	}{
		{"it is killed", func(_ *lease.Holder, l *line, b *fault.Bucket) {
			l.state.Store(closed)
			b.Kill(errors.New("dead"))
		}, 0, length / 10},
		{"its machine is gone", func(_ *lease.Holder, l *line, b *fault.Bucket) {
			l.state.Store(refuses)
			b.Kill(errors.New("dead"))
		}, length, 2 * length},
		{"it freezes", func(_ *lease.Holder, l *line, b *fault.Bucket) {
			l.state.Store(swallows)
			b.Kill(errors.New("frozen"))
		}, length, 3 * length},
		{"it releases the lease",
			func(h *lease.Holder, l *line, _ *fault.Bucket) { l.state.Store(refuses); release(t, h) }, 0,
			length / 3},
	} {
		for offset := range 12 { // of the leader's end, relative to the periodic checks
			synctest.Test(t, func(t *testing.T) {
				b, l := mem.New(), new(line)
				dying := fault.Wrap(b, nil)
				first := mustLead(t, dying, false)
				h := l.listens(first)
				waits := standby(b, l)
				if until(t, waits, time.Minute) != nil {
					t.Fatal("it took over from a leader that answers")
				}
				died := make(chan time.Time, 1)
				go func() {
					time.Sleep(time.Duration(offset) * 970 * time.Millisecond)
					died <- time.Now()
					c.end(h, l, dying)
				}()
				second := until(t, waits, 10*time.Minute)
				if second == nil {
					t.Fatalf("%s: the standby does not take over", c.name)
				}
				if took := time.Since(<-died); took < c.after || took > c.til {
					t.Errorf("%s, offset %d: the standby leads after %s, want between %s and %s", c.name, offset, took,
						c.after, c.til)
				}
				release(t, second)
				_ = first.Release() // the process is dead
			})
		}
	}
}

// A live leader that cannot be reached any more keeps its job through the bucket. Once it can be
// reached again, the standby stops writing to the bucket.
func TestLeaderThatIsNotReached(t *testing.T) {
	tier.Integration(t)
	for _, state := range []int32{refuses, swallows, mute} {
		for offset := range 6 {
			synctest.Test(t, func(t *testing.T) {
				b, l, logs := fault.Wrap(mem.New(), nil), new(line), new(bytes.Buffer)
				first := mustLead(t, b, false)
				h := l.listens(first)
				waits, other := standby(b, l), standby(b, l)
				waits.Log = slog.New(slog.NewTextHandler(logs, nil))
				reached := new(line)
				reached.holder.Store(h)
				other.Ping = reached.ping // a second standby that always reaches the leader changes nothing
				ended := make(chan bool)
				go func() { ended <- until(t, other, 35*time.Minute) != nil }()
				if until(t, waits, time.Minute) != nil {
					t.Fatal("it took over from a leader that answers")
				}
				go func() {
					time.Sleep(time.Duration(offset) * 1940 * time.Millisecond)
					l.state.Store(state)
				}()
				if until(t, waits, 10*time.Minute) != nil {
					t.Fatalf("state %d, offset %d: it took over from a leader that lives", state, offset)
				}
				l.state.Store(good)
				before := 0
				time.AfterFunc(40*time.Second, func() { before = len(b.Calls()) }) // it has asked again by then
				if until(t, waits, 20*time.Minute) != nil || <-ended {
					t.Fatal("it took over from a leader that answers")
				}
				if writes, _ := requests(b, before); writes > 0 {
					t.Errorf("state %d, offset %d: %d writes while the leader answers again", state, offset, writes)
				}
				if n := strings.Count(logs.String(), "level=WARN"); n != 1 ||
					!strings.Contains(logs.String(), "leader:7070") {
					t.Errorf("state %d, offset %d: the log says, want one warning with the address:\n%s", state, offset,
						logs)
				}
				release(t, first)
			})
		}
	}
}

// A firewall begins to reject all connections between three live processes. One takeover is needless, but no
// other follows, even though the deposed leader comes back as a standby.
func TestRejectedConnectionsCauseOneTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := mem.New(), new(line)
		first := mustLead(t, b, false)
		l.listens(first)
		time.AfterFunc(time.Minute, func() { l.state.Store(closed) })
		leaders := make(chan objstore.Leadership)
		campaign := func() {
			leader := until(t, standby(b, l), 10*time.Minute)
			if leader != nil {
				l.listens(leader)
			}
			leaders <- leader
		}
		go campaign()
		go campaign()
		<-first.Lost()
		release(t, first)
		go campaign()
		won := slices.DeleteFunc([]objstore.Leadership{<-leaders, <-leaders, <-leaders},
			func(leader objstore.Leadership) bool { return leader == nil })
		if len(won) != 1 {
			t.Errorf("there were %d takeovers, want 1", len(won))
		}
		for _, leader := range won {
			release(t, leader)
		}
	})
}

// A leader with an address that does not answer keeps its job through the bucket, no matter when
// the standby starts. When the leader dies, the standby takes over.
func TestAddressThatLeadsNowhere(t *testing.T) {
	for offset := range 24 {
		synctest.Test(t, func(t *testing.T) {
			b, l := mem.New(), new(line)
			dying := fault.Wrap(b, nil)
			first := mustLead(t, dying, false)
			l.listens(first)
			l.state.Store(swallows)
			time.Sleep(time.Duration(offset) * 490 * time.Millisecond)
			waits := standby(b, l)
			if until(t, waits, 10*time.Minute) != nil {
				t.Fatalf("offset %d: it took over from a leader that lives", offset)
			}
			dying.Kill(errors.New("dead"))
			died := time.Now()
			second := until(t, waits, time.Minute)
			if second == nil || time.Since(died) > 2*length+length/3 { // it may be asked once in between
				t.Fatalf("offset %d: the standby leads after %s, want within %s", offset, time.Since(died), 2*length)
			}
			release(t, second)
			_ = first.Release() // the process is dead
		})
	}
}

// Two candidates that wait in the bucket overwrite each other's STANDBY. One of them reaches the
// leader later.
func TestTwoStandbys(t *testing.T) {
	for offset := range 12 {
		synctest.Test(t, func(t *testing.T) {
			b, l := mem.New(), new(line)
			first := mustLead(t, b, false)
			h := l.listens(first)
			l.state.Store(refuses)
			reached := new(line)
			reached.holder.Store(h)
			reached.state.Store(refuses)
			ended := make(chan bool)
			go func() {
				time.Sleep(time.Duration(offset) * 970 * time.Millisecond)
				ended <- until(t, standby(b, reached), 10*time.Minute) != nil
			}()
			time.AfterFunc(time.Minute, func() { reached.state.Store(good) })
			if until(t, standby(b, l), 10*time.Minute) != nil || <-ended {
				t.Errorf("offset %d: a standby took over from a leader that lives", offset)
			}
			release(t, first)
		})
	}
}

// The leader of another job may answer at an old address. It is not taken for the leader.
func TestAnotherLeaderAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := mem.New(), new(line)
		dead := fault.Wrap(b, nil)
		first := mustLead(t, dead, false)
		l.listens(first)
		stranger := mustLead(t, mem.New(), false)
		l.holder.Store(stranger.(*lease.Holder))
		dead.Kill(errors.New("dead"))
		second := until(t, standby(b, l), time.Minute)
		if second == nil {
			t.Fatal("an answer of another job's leader kept the standby from leading")
		}
		if stranger.(*lease.Holder).HandlePing("", "s") {
			t.Error("a leader confirms a leadership without a nonce")
		}
		release(t, second)
		release(t, stranger)
		if stranger.(*lease.Holder).HandlePing("", "s") {
			t.Error("a leader that has gone answers")
		}
		_ = first.Release() // the process is dead
	})
}

// A leader that was stopped while another process took over notices it without writing.
func TestLeaderThatComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := mem.New()
		first := mustLead(t, b, false)
		second := mustLead(t, b, true)
		began := time.Now()
		<-first.Lost()
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("it noticed the takeover after %s", took)
		}
		if first.(*lease.Holder).HandlePing("whatever", "s") {
			t.Error("it still answers")
		}
		release(t, first)
		release(t, second)
	})
}

// A standby that starts before the leader listens waits in the bucket, and leaves the bucket alone
// as soon as it can ask.
func TestLeaderThatListensLater(t *testing.T) {
	for _, later := range []time.Duration{time.Second,
		20 * time.Second} { // before and after the leader has found STANDBY
		synctest.Test(t, func(t *testing.T) {
			b, l := fault.Wrap(mem.New(), nil), new(line)
			first := mustLead(t, b, false)
			waits := standby(b, l)
			go func() {
				time.Sleep(later)
				l.listens(first)
			}()
			before := 0
			time.AfterFunc(later+5*length,
				func() { before = len(b.Calls()) }) // the standby's first poll may be ten seconds away
			if until(t, waits, 5*time.Minute) != nil {
				t.Fatal("it took over from a leader that lives")
			}
			if writes, _ := requests(b, before); writes > 0 {
				t.Errorf("listening after %s: %d writes for a standby that asks the leader", later, writes)
			}
			release(t, first)
		})
	}
}

// A standby that starts together with its leader registers before the leader has an address. That
// registration must not cause renewals, even if the standby later misses some pings.
func TestEarlyRegistrationCausesNoRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := fault.Wrap(mem.New(), nil), new(line)
		first := mustLead(t, b, false)
		waits := standby(b, l)
		var stall atomic.Bool
		waits.Alive = func() {
			if stall.Swap(false) {
				time.Sleep(length) // as on an overloaded machine
			}
		}
		var before atomic.Int64
		time.AfterFunc(time.Second, func() {
			l.listens(first)
			before.Store(int64(len(b.Calls())))
		})
		time.AfterFunc(time.Minute, func() { stall.Store(true) })
		if until(t, waits, 5*time.Minute) != nil {
			t.Fatal("it took over from a live leader")
		}
		if writes, _ := requests(b, int(before.Load())); writes > 0 {
			t.Errorf("%d writes after the leader announced its address, want none", writes)
		}
		release(t, first)
	})
}

// The write by which a candidate takes the lease is answered ambiguously and takes effect late. The
// candidate recognizes the lease as its own instead of waiting for a leader that does not exist.
func TestLateEffectOfAnAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		delayed := true
		b := fault.Wrap(mem.New(), func(c fault.Call) (f fault.Fault) {
			if c.Op == fault.PutIf && delayed {
				f.Late = objstore.ErrAmbiguous
			}
			return f
		})
		l := &lease.Locker{Bucket: b, Clock: clock.Real()}
		if _, err := leadBy(t, l, false); !errors.Is(err, objstore.ErrAmbiguous) {
			t.Fatalf("%v, want an ambiguous answer", err)
		}
		delayed = false
		b.ApplyLate()
		began := time.Now()
		held, err := leadBy(t, l, false)
		if err != nil || time.Since(began) > 0 {
			t.Fatalf("%v after %s, want the lease at once", err, time.Since(began))
		}
		release(t, held)
	})
}

// A leader that cannot reach the bucket, but is reached by a standby, gives way to it.
func TestLeaderWithoutItsBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := mem.New(), new(line)
		partitioned := fault.Wrap(b, nil)
		first := mustLead(t, partitioned, false)
		l.listens(first)
		waits := standby(b, l)
		if until(t, waits, time.Minute) != nil {
			t.Fatal("it took over from a leader that answers")
		}
		partitioned.Kill(errors.New("no route to host"))
		began := time.Now()
		second := until(t, waits, 10*time.Minute)
		if second == nil || time.Since(began) > time.Minute {
			t.Fatalf("the standby leads after %s", time.Since(began))
		}
		release(t, second)
		_ = first.Release() // it cannot reach the bucket
	})
}

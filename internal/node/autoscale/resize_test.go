package autoscale

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/coord/scaling"
)

// platform is a Service in memory, with a running Resizer whose log it receives.
type platform struct {
	resizer *Resizer

	mu sync.Mutex
	platformState
}

type platformState struct {
	size, reads, writes int
	warnings            int
	fault               func(context.Context) error // nil: calls succeed
}

// startPlatform must be called in virtual time.
func startPlatform(t *testing.T, l scaling.Limits, s platformState) *platform {
	p := &platform{platformState: s}
	p.resizer = NewResizer(NewAdvisor(l, clock.Real()), p, slog.New(slog.NewTextHandler(p, nil)))
	go p.resizer.Run(t.Context())
	return p
}

func (p *platform) Size(ctx context.Context) (int, error) {
	s := p.change(func(s *platformState) { s.reads++ })
	if s.fault != nil {
		return 0, s.fault(ctx)
	}
	return s.size, nil
}

func (p *platform) Resize(_ context.Context, workers int) error {
	p.change(func(s *platformState) { s.size, s.writes = workers, s.writes+1 })
	return nil
}

func (p *platform) Write(line []byte) (int, error) {
	p.change(func(s *platformState) { s.warnings += strings.Count(string(line), "level=WARN") })
	return len(line), nil
}

func (p *platform) change(f func(*platformState)) platformState {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.platformState)
	return p.platformState
}

// after lets virtual time pass, and returns the state.
func (p *platform) after(d time.Duration) platformState {
	time.Sleep(d)
	synctest.Wait()
	return p.change(func(*platformState) {})
}

func (p *platform) advise(workers int) { p.resizer.advisor.last.Store(&measurement{decided: workers}) }

// The workers of these new leaders have connected, but have not reported their load yet.
func TestSizeUnderANewLeader(t *testing.T) {
	for name, c := range map[string]struct {
		limits          scaling.Limits
		stored          uint32
		connected, size int
		want            int
	}{
		"workers of a new job are starting":  {connected: 1, size: 4, want: 4},
		"old and new workers overlap":        {connected: 4, size: 2, want: 2},
		"the service is below the minimum":   {limits: scaling.Limits{Min: 3}, connected: 1, size: 1, want: 3},
		"the service is above the maximum":   {limits: scaling.Limits{Max: 2}, connected: 1, size: 8, want: 2},
		"the service has no workers":         {want: 1},
		"the last leader has not applied it": {stored: 6, connected: 3, size: 3, want: 6},
		"the maximum has been lowered":       {limits: scaling.Limits{Max: 2}, stored: 6, connected: 6, size: 6, want: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := startPlatform(t, c.limits, platformState{size: c.size})
			if s := p.after(time.Minute); s.reads != 0 {
				t.Errorf("%s: %d calls before the first sample", name, s.reads)
			}
			st := coord.Status{Manifest: &pb.Manifest{Advice: &pb.Advice{Workers: c.stored}}}
			for range c.connected {
				st.Workers = append(st.Workers, coord.WorkerStatus{Has: true})
			}
			p.resizer.advisor.observe(st)
			if s := p.after(time.Second); s.size != c.want {
				t.Errorf("%s: the size is %d, want %d", name, s.size, c.want)
			}
		})
	}
}

func TestJobWithoutWorkGetsTheMinimum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPlatform(t, scaling.Limits{Min: 2}, platformState{size: 8})
		p.resizer.Shrink(t.Context())
		if s := p.after(time.Minute); s.size != 2 {
			t.Errorf("the size is %d, want 2", s.size)
		}
	})
}

func TestServiceFollowsTheAdvice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPlatform(t, scaling.Limits{}, platformState{size: 1})
		for _, workers := range []int{40, 41, 2} {
			p.advise(workers)
			if s := p.after(time.Second); s.size != workers {
				t.Errorf("a second after the advice of %d, the size is %d", workers, s.size)
			}
		}
		if s := p.after(time.Hour); s.writes != 3 || s.reads > 3+120 {
			t.Errorf("after an hour without changes: %+v, want 3 writes, and two reads a minute", s)
		}
		p.change(func(s *platformState) { s.size = 9 })
		if s := p.after(30 * time.Second); s.size != 2 {
			t.Errorf("a change by hand has left the size at %d, want 2", s.size)
		}
	})
}

func TestOutageOfThePlatform(t *testing.T) {
	for name, fault := range map[string]func(context.Context) error{
		"refusal": func(context.Context) error { return errors.New("access denied") },
		"silence": func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := startPlatform(t, scaling.Limits{}, platformState{size: 1, fault: fault})
			p.advise(4)
			p.after(45 * time.Second)
			if p.resizer.Failing() {
				t.Errorf("%s: a short outage raises the alarm", name)
			}
			if s := p.after(10 * time.Minute); !p.resizer.Failing() || s.warnings != 1 || s.reads > 30 {
				t.Errorf("%s: %+v, want the alarm, one warning, and about two attempts a minute", name, s)
			}
			p.change(func(s *platformState) { s.fault = nil })
			if s := p.after(45 * time.Second); s.size != 4 || p.resizer.Failing() {
				t.Errorf("%s: after the outage: %+v, want 4 workers and no alarm", name, s)
			}
		})
	}
}

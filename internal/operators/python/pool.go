package python

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// Pool has at most one interpreter per core, each of which can run all functions. It starts them on
// demand, and is safe for concurrent use.
type Pool struct {
	slots chan struct{} // a semaphore for the interpreters in use

	mu    sync.Mutex
	idle  []*Interpreter
	holds int
}

// NewPool returns a pool without interpreters.
func NewPool() *Pool { return &Pool{slots: make(chan struct{}, runtime.GOMAXPROCS(0))} }

// Hold keeps idle interpreters alive until the result is closed.
func (p *Pool) Hold() io.Closer {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.holds++
	return udf.CloserFunc(sync.OnceFunc(func() {
		p.mu.Lock()
		p.holds--
		isLast := p.holds == 0
		p.mu.Unlock()
		if isLast {
			p.stopIdle()
		}
	}))
}

func (p *Pool) stopIdle() {
	for in := p.takeIdle(); in != nil; in = p.takeIdle() {
		in.Stop()
	}
}

// singleAttempts is the number of interpreters that one call may lose before it gets the blame. Something else
// may have killed them.
const singleAttempts = 3

// MayHaveBeenKilled reports whether an attempt, counted from 1, should be repeated in a new interpreter.
func MayHaveBeenKilled(err error, attempt int) bool {
	return errors.Is(err, ErrLost) && !errors.Is(err, errTimeout) && attempt < singleAttempts
}

// exchange sends a request to an interpreter that define has prepared. The timeout applies to one call of the
// user's code. If the interpreter is lost, the caller should repeat the calls one by one, with isSingle. answer may
// be nil.
func (p *Pool) exchange(ctx context.Context, define func(context.Context, *Interpreter) error, request []byte,
	answer answerFunc, timeout time.Duration, isSingle bool) (response []byte, lost, err error) {
	defer udf.ReportProgress(ctx)
	for attempt := 1; ; attempt++ {
		lost = nil
		err = p.use(ctx, func(in *Interpreter) (err error) {
			if err := define(ctx, in); err != nil {
				return err
			}
			if response, err = in.converse(ctx, request, slice+timeout, answer); errors.Is(err, ErrLost) {
				lost, err = err, nil
			}
			return err
		})
		if MayHaveBeenKilled(err, attempt) { // while it was loading
			continue
		} else if lost == nil {
			return response, nil, err
		}
		p.stopIdle() // they may have been killed too
		isLast := !isSingle || !MayHaveBeenKilled(lost, attempt)
		switch isMemory := errors.Is(lost, ErrMemory); {
		case isMemory && isSingle && isLast: // the next rows would probably need as much
			return nil, nil, base.WithKind(base.Invalid, lost)
		case isMemory: // a new interpreter cures a leak
			fmt.Fprintf(os.Stderr, "Restarting Python, because %v\n", lost)
		}
		if isLast {
			return nil, lost, nil
		}
	}
}

// retryError returns the error for a call that has raised Retry.
func retryError(traceback string) error { return base.WithKind(base.Retry, errors.New(traceback)) }

// use lends an interpreter to f.
func (p *Pool) use(ctx context.Context, f func(*Interpreter) error) (err error) {
	select {
	case p.slots <- struct{}{}:
		defer func() { <-p.slots }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer p.Hold().Close()
	in := p.takeIdle()
	if in == nil {
		if in, err = Start(); err != nil {
			return err
		}
	}
	err = f(in)
	if in.process.ProcessState == nil { // it is still running
		p.mu.Lock()
		defer p.mu.Unlock()
		p.idle = append(p.idle, in)
	}
	return err
}

func (p *Pool) takeIdle() (in *Interpreter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle) - 1; last >= 0 {
		in, p.idle = p.idle[last], p.idle[:last]
	}
	return in
}

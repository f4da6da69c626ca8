package python

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

// Threads runs any number of copies of one runner in a few interpreters. Each copy has a thread, so a call
// that waits delays no other. It is safe for concurrent use, and has no interpreters once all threads have
// stopped.
//
// Requests and responses carry the number of their thread, and the responses of different threads may come in
// any order; see runner/threads.py.
//
//	{"id", "thread": N, "request": {...}}  ->  N {...}
//	{"id", "thread": N, "request": null}   ->  N {}      ends the thread
//
// A thread cannot be killed. A call that exceeds its timeout therefore ends the whole interpreter, and the other
// threads get ErrDisplaced.
type Threads struct {
	definition any
	limit      int // of hosts

	mu      sync.Mutex
	hosts   []*host
	started int // the number of the last thread
}

// ErrDisplaced means that a thread has lost its interpreter because of another thread. The call may have had
// any part of its effect. The caller should repeat it on a new thread.
var ErrDisplaced = errors.New("another thread has ended the Python interpreter")

// memoryPerHost is the part of the memory limit that allows for one interpreter with its libraries.
const memoryPerHost = 128 << 20

// NewThreads returns threads for a definition as in Interpreter.Define. The threads of one interpreter compute on
// one core, so there are up to as many interpreters as cores.
func NewThreads(definition any) *Threads {
	affordable := debug.SetMemoryLimit(-1) / memoryPerHost // the engine derives that limit from --memory
	return &Threads{definition: definition, limit: int(max(1, min(affordable, int64(runtime.GOMAXPROCS(0)))))}
}

// Thread is one copy of the runner. One goroutine at a time may use it.
type Thread struct {
	threads *Threads
	host    *host
	number  int
	timeout time.Duration  // of the last call
	call    sync.WaitGroup // the call in progress, which may outlive its context
}

// Start returns a thread, which the caller must stop. It fails like Start and Interpreter.Define.
func (ts *Threads) Start(ctx context.Context) (*Thread, error) {
	t, err := ts.place()
	if err != nil {
		return nil, err
	}
	select {
	case <-t.host.loaded:
		err = t.host.loadErr
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err != nil {
		t.Stop()
		return nil, err
	}
	return t, nil
}

// place assigns a new thread to a new interpreter, or to the one with the fewest threads.
func (ts *Threads) place() (*Thread, error) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.hosts = slices.DeleteFunc(ts.hosts, (*host).isOver)
	if len(ts.hosts) < ts.limit {
		h, err := startHost(ts.definition)
		if err != nil {
			return nil, err
		}
		ts.hosts = append(ts.hosts, h)
	}
	h := slices.MinFunc(ts.hosts, func(a, b *host) int { return a.threads - b.threads })
	h.threads++
	ts.started++
	return &Thread{threads: ts, host: h, number: ts.started}, nil
}

// Exchange is like Interpreter.Exchange. If it fails, the caller must stop the thread. A canceled call continues
// until it returns or exceeds the timeout, so that the other threads keep their interpreter.
func (t *Thread) Exchange(ctx context.Context, request []byte, timeout time.Duration) ([]byte, error) {
	var response []byte
	var err error
	done := make(chan struct{})
	t.timeout = timeout
	t.call.Go(func() {
		defer close(done)
		response, err = t.host.exchange(t.number, request, timeout)
	})
	select {
	case <-done:
		return response, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Stop ends the thread after its call in progress, without waiting for that. The last thread of an interpreter
// kills it instead. Stop must be called once.
func (t *Thread) Stop() {
	h := t.host
	t.threads.mu.Lock()
	h.threads--
	isLast := h.threads == 0
	if isLast {
		t.threads.hosts = slices.DeleteFunc(t.threads.hosts, func(other *host) bool { return other == h })
	} else if t.timeout > 0 { // otherwise the interpreter has never heard of the thread
		h.ending.Go(func() {
			t.call.Wait()
			_, _ = h.exchange(t.number, []byte("null"), t.timeout) // the other threads notice a failure
		})
	}
	t.threads.mu.Unlock()
	if isLast {
		h.cancel()
		<-h.stopped
		h.ending.Wait()
		t.call.Wait()
	}
}

// host is an interpreter with threads. Its goroutine reads the responses, and stops it.
type host struct {
	in      *Interpreter
	cancel  func()
	threads int            // guarded by Threads.mu
	ending  sync.WaitGroup // the threads that have been stopped, but may still run

	loaded  chan struct{}
	loadErr error // valid after loaded
	stopped chan struct{}
	err     error // valid after stopped

	mu          sync.Mutex
	waiting     map[int]chan []byte // the calls in progress, by thread; frozen once isLost is set
	hasTimedOut bool
	isLost      bool
}

func startHost(definition any) (*host, error) {
	in, err := Start()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background()) // it outlives the thread that has needed it first
	h := &host{in: in, cancel: cancel, waiting: map[int]chan []byte{}}
	h.loaded, h.stopped = make(chan struct{}), make(chan struct{})
	go func() {
		defer close(h.stopped)
		defer in.Stop()
		h.loadErr = in.Define(ctx, h, func() any { return map[string]any{"id": "", "kind": "threads", "runs": definition} })
		if h.loadErr != nil {
			h.markLost()
		}
		close(h.loaded)
		if h.loadErr == nil {
			h.err = h.dispatch(ctx)
		}
	}()
	return h, nil
}

// isOver reports whether the interpreter is lost, or is about to be.
func (h *host) isOver() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.isLost || h.hasTimedOut
}

func (h *host) markLost() (hasTimedOut bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.isLost = true
	return h.hasTimedOut
}

// dispatch passes each response to its call, and returns why the interpreter is lost.
func (h *host) dispatch(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { h.in.responses.Close() })()
	for {
		line, err := h.in.lines.ReadBytes('\n')
		if err != nil {
			break
		}
		prefix, response, _ := bytes.Cut(line[:len(line)-1], []byte(" "))
		thread, _ := strconv.Atoi(string(prefix)) // no thread has the number 0
		h.mu.Lock()
		if call := h.waiting[thread]; call != nil {
			call <- response
			delete(h.waiting, thread)
		}
		h.mu.Unlock()
	}
	hasTimedOut := h.markLost()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return h.in.lost(hasTimedOut)
}

// exchange makes one call on a thread.
func (h *host) exchange(thread int, request []byte, timeout time.Duration) ([]byte, error) {
	call := make(chan []byte, 1)
	h.mu.Lock()
	if !h.isLost {
		h.waiting[thread] = call
	}
	h.mu.Unlock()

	limited, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	disarm := context.AfterFunc(limited, h.timeOut)
	// A file serializes whole writes. If this one fails, dispatch finds the cause.
	_, _ = h.in.requests.Write(fmt.Appendf(nil, `{"id":"","thread":%d,"request":%s}`+"\n", thread, request))
	var response []byte
	select {
	case response = <-call:
	case <-h.stopped:
	}
	inTime := disarm()
	if inTime && response != nil {
		return response, nil
	}
	<-h.stopped
	// After a crash, any call that was in progress may be the cause. Without one, it may be any thread.
	isSuspect := h.waiting[thread] == call || len(h.waiting) == 0
	if errors.Is(h.err, errTimeout) {
		isSuspect = !inTime
	}
	if !isSuspect {
		return nil, ErrDisplaced
	}
	return nil, h.err
}

// timeOut ends the interpreter with the traceback of its oldest call.
func (h *host) timeOut() {
	h.mu.Lock()
	h.hasTimedOut = true
	h.mu.Unlock()
	_ = h.in.process.Process.Signal(syscall.SIGUSR2) // it may have exited
	grace := clock.Real().NewTimer(2 * time.Second)
	defer grace.Stop()
	select {
	case <-h.stopped:
	case <-grace.C: // native code holds the interpreter's lock, which the handler of that signal needs
		h.in.interrupt()
	}
}

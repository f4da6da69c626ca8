package python

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/memlimit"
	"github.com/sabot-stream/sabot/internal/udf"
)

//go:embed runner.py
var runner string

// Pool has at most one interpreter per core, each of which can run all functions. It starts them on
// demand, and is safe for concurrent use.
type Pool struct {
	slots chan struct{} // a semaphore for the interpreters in use

	mu    sync.Mutex
	idle  []*interpreter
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
		in.stop()
	}
}

// use lends an interpreter to f.
func (p *Pool) use(ctx context.Context, f func(*interpreter) error) (err error) {
	select {
	case p.slots <- struct{}{}:
		defer func() { <-p.slots }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer p.Hold().Close()
	in := p.takeIdle()
	if in == nil {
		if in, err = start(); err != nil {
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

func (p *Pool) takeIdle() (in *interpreter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle) - 1; last >= 0 {
		in, p.idle = p.idle[last], p.idle[:last]
	}
	return in
}

type interpreter struct {
	process             *exec.Cmd
	requests, responses *os.File
	lines               *bufio.Reader // of responses
	defined             map[*Function]bool
	exclude             func() // from the memory limit
}

func start() (*interpreter, error) {
	childRequests, requests, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("start Python: %w", err)
	}
	defer childRequests.Close()
	responses, childResponses, err := os.Pipe()
	if err != nil {
		requests.Close()
		return nil, fmt.Errorf("start Python: %w", err)
	}
	defer childResponses.Close()
	process := exec.Command(cmp.Or(os.Getenv("SABOT_PYTHON"), "python3"), "-u", "-c", runner)
	process.Stdout, process.Stderr = os.Stderr, os.Stderr // the standard output may carry results
	process.ExtraFiles = []*os.File{childRequests, childResponses}
	process.Env = environment()
	if err := process.Start(); err != nil {
		requests.Close()
		responses.Close()
		return nil, base.WithKind(base.Invalid, fmt.Errorf("start Python: %w; install Python 3.8 or later, or set "+
			"SABOT_PYTHON to the path of an interpreter", err))
	}
	return &interpreter{process, requests, responses, bufio.NewReaderSize(responses, 64<<10), map[*Function]bool{},
		memlimit.Include(process.Process.Pid)}, nil
}

// environment returns the variables of an interpreter. Producers of input may be able to write to the working
// folder or the home folder, so it must import nothing from these unless PYTHONPATH names them. The flag -I
// would also ignore PYTHONPATH and PYTHONHASHSEED.
func environment() []string {
	// An empty entry stands for the working folder. It is the usual result of PYTHONPATH=$PYTHONPATH:/lib.
	path := slices.DeleteFunc(filepath.SplitList(os.Getenv("PYTHONPATH")), func(s string) bool { return s == "" })
	isolation := []string{"PYTHONSAFEPATH=1", "PYTHONNOUSERSITE=1",
		"PYTHONPATH=" + strings.Join(path, string(os.PathListSeparator))}
	// With a random seed, the order of a set would differ between an insert and its retraction.
	return slices.Concat([]string{"PYTHONHASHSEED=0"}, os.Environ(), isolation)
}

// errLost is wrapped by the error for an interpreter that has died or hung.
var errLost = errors.New("the Python interpreter")

// exchange sends a line and returns the response. If it fails, it stops the interpreter.
func (in *interpreter) exchange(ctx context.Context, request []byte, timeout time.Duration) ([]byte, error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	disarm := context.AfterFunc(limited, in.closePipes)
	var response []byte
	_, err := in.requests.Write(append(request, '\n'))
	if err == nil {
		response, err = in.lines.ReadBytes('\n')
	}
	inTime := disarm()
	if inTime && err == nil {
		return response[:len(response)-1], nil
	}
	in.stop()
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case !inTime:
		return nil, fmt.Errorf("%w has exceeded the timeout", errLost)
	}
	return nil, fmt.Errorf("%w has died (%s)", errLost, in.process.ProcessState)
}

func (in *interpreter) closePipes() {
	in.requests.Close()
	in.responses.Close()
}

func (in *interpreter) stop() {
	in.exclude()
	_ = in.process.Process.Kill() // it may have exited
	_ = in.process.Wait()         // ProcessState has the outcome
	in.closePipes()
}

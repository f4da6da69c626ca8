package python

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/memlimit"
)

var (
	//go:embed bootstrap.py
	bootstrap string
	//go:embed runner/*.py
	runner embed.FS
)

// sources returns the line from which bootstrap.py imports the runner.
var sources = sync.OnceValue(func() []byte {
	modules := map[string]string{}
	files, _ := runner.ReadDir("runner") // it is embedded
	for _, file := range files {
		source, _ := runner.ReadFile("runner/" + file.Name()) // likewise
		modules["_sabot."+strings.TrimSuffix(file.Name(), ".py")] = string(source)
	}
	line, _ := json.Marshal(modules) // it consists of strings
	return append(line, '\n')
})

// Interpreter is a child process. One goroutine at a time may use it.
type Interpreter struct {
	process                         *exec.Cmd
	requests, responses, tracebacks *os.File
	lines                           *bufio.Reader // of responses
	hasSources                      bool
	defined                         map[any]bool // the keys of Define
	exclude                         func()       // from the memory limit
	excess                          atomic.Int64 // the bytes that it held when the memory limit ended it
}

// Start starts an interpreter, which the caller must stop. Its memory counts toward the memory limit.
func Start() (*Interpreter, error) {
	var readers, writers [3]*os.File
	var err error
	for i := 0; i < len(readers) && err == nil; i++ {
		readers[i], writers[i], err = os.Pipe()
	}
	process := exec.Command(cmp.Or(os.Getenv("SABOT_PYTHON"), "python3"), "-u", "-c", bootstrap)
	process.Stdout, process.Stderr = os.Stderr, os.Stderr // the standard output may carry results
	process.ExtraFiles = []*os.File{readers[0], writers[1], writers[2]}
	process.Env = environment()
	process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that its own children end with it
	defer closeAll(process.ExtraFiles...)
	in := &Interpreter{process: process, requests: writers[0], responses: readers[1], tracebacks: readers[2]}
	if err != nil {
		closeAll(in.requests, in.responses, in.tracebacks)
		return nil, fmt.Errorf("start Python: %w", err)
	}
	if err := process.Start(); err != nil {
		closeAll(in.requests, in.responses, in.tracebacks)
		return nil, base.WithKind(base.Invalid, fmt.Errorf("start Python: %w; install Python 3.13 or later, or set "+
			"SABOT_PYTHON to the path of an interpreter", err))
	}
	in.lines, in.defined = bufio.NewReaderSize(in.responses, 64<<10), map[any]bool{}
	in.exclude = memlimit.Include(process.Process.Pid, func(bytes int64) {
		in.excess.Store(bytes)
		in.interrupt()
	})
	return in, nil
}

func closeAll(files ...*os.File) {
	for _, f := range files {
		f.Close() // it may be nil, or closed
	}
}

// environment returns the variables of an interpreter. Producers of input may be able to write to the working
// folder or the home folder, so it must import nothing from these unless PYTHONPATH names them. The flag -I
// would also ignore PYTHONPATH and PYTHONHASHSEED.
func environment() []string {
	// An empty entry stands for the working folder. It is the usual result of PYTHONPATH=$PYTHONPATH:/lib.
	path := slices.DeleteFunc(filepath.SplitList(os.Getenv("PYTHONPATH")), func(s string) bool { return s == "" })
	isolation := []string{"PYTHONSAFEPATH=1", "PYTHONNOUSERSITE=1",
		"PYTHONPATH=" + strings.Join(path, string(os.PathListSeparator))}
	isolation = append(isolation, "TZ=UTC") // A datetime without a zone is read as UTC, regardless of the host's zone.
	// With a random seed, the order of a set would differ between an insert and its retraction.
	return slices.Concat([]string{"PYTHONHASHSEED=0"}, os.Environ(), isolation)
}

var (
	// ErrLost is wrapped by the error for an interpreter that has died or hung, or has been stopped for its memory.
	// That error ends with a traceback, if the user's code was running.
	ErrLost = errors.New("the Python interpreter")
	// ErrMemory is wrapped as well in the last case.
	ErrMemory = errors.New("more than --memory allows")

	errTimeout = errors.New("has exceeded the timeout")
)

// importTimeout is generous, because a package may load a model.
const importTimeout = 4 * time.Minute

// Define loads some code, unless the interpreter has it under the same key. The definition is marshaled to a JSON
// object with "id", and with "kind", which names a module of the runner. An exception is an error of kind Invalid.
func (in *Interpreter) Define(ctx context.Context, key any, definition func() any) error {
	if in.defined[key] {
		return nil
	}
	request, err := json.Marshal(definition())
	if err != nil {
		return err
	}
	response, err := in.Exchange(ctx, request, importTimeout)
	if err != nil {
		return fmt.Errorf("load the code: %w", err)
	}
	if reason := errorOf(response); reason != "" {
		return base.WithKind(base.Invalid, fmt.Errorf("%s cannot load the code: %s", in.process.Path, reason))
	}
	in.defined[key] = true
	return nil
}

// errorOf returns the message in an object from the runner, or "".
func errorOf(object []byte) string {
	var response struct{ Error string }
	if err := json.Unmarshal(object, &response); err != nil {
		return err.Error()
	}
	return response.Error
}

// Exchange sends a line of JSON without its end, and returns the response, which the caller owns. If it fails, it
// stops the interpreter.
func (in *Interpreter) Exchange(ctx context.Context, request []byte, timeout time.Duration) ([]byte, error) {
	return in.converse(ctx, request, timeout, nil)
}

// answerFunc returns the answer to a runner's question. Both are JSON.
type answerFunc func(question []byte) []byte

// converse is Exchange for a runner that may ask questions before it responds.
func (in *Interpreter) converse(ctx context.Context, request []byte, timeout time.Duration,
	answer answerFunc) ([]byte, error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	disarm := context.AfterFunc(limited, func() {
		_ = in.requests.SetDeadline(time.Unix(1, 0))  // the pipes may be closed by now
		_ = in.responses.SetDeadline(time.Unix(1, 0)) // likewise
	})
	if !in.hasSources {
		request, in.hasSources = slices.Concat(sources(), request), true
	}
	response, err := in.send(request)
	for err == nil && answer != nil && response[0] == '?' {
		response, err = in.send(answer(response[1 : len(response)-1]))
	}
	inTime := disarm()
	if inTime && err == nil {
		return response[:len(response)-1], nil
	}
	if ctx.Err() != nil {
		in.Stop()
		return nil, context.Cause(ctx)
	}
	if !inTime {
		in.interrupt()
	}
	return nil, in.lost(!inTime)
}

// lost stops an interpreter that has died or has been interrupted, and returns an ErrLost.
func (in *Interpreter) lost(hasTimedOut bool) error {
	frames := in.traceback()
	in.Stop()
	switch excess := in.excess.Load(); {
	case excess > 0:
		return fmt.Errorf("%w has used %d MiB of memory, which is %w%s", ErrLost, excess>>20, ErrMemory, frames)
	case hasTimedOut:
		return fmt.Errorf("%w %w%s", ErrLost, errTimeout, frames)
	}
	return fmt.Errorf("%w has died (%s)%s", ErrLost, in.process.ProcessState, frames)
}

// send writes a line, and returns the next line of the interpreter with its end.
func (in *Interpreter) send(line []byte) ([]byte, error) {
	if _, err := in.requests.Write(append(line, '\n')); err != nil {
		return nil, err
	}
	return in.lines.ReadBytes('\n')
}

// interrupt makes the interpreter write its traceback, and exit.
func (in *Interpreter) interrupt() {
	_ = in.process.Process.Signal(syscall.SIGUSR1) // it may have exited
	// An interpreter of Threads takes the signal only during a call.
	_ = in.responses.SetDeadline(time.Now().Add(time.Second)) // the pipe may be closed
}

// traceback returns the innermost frames of the user's code that a dying interpreter has written. Each begins
// with a line break, and the innermost comes last.
func (in *Interpreter) traceback() (frames string) {
	const maxFrames = 10
	patience := 10 * time.Second // A busy machine may take that long to deliver the signal.
	if in.excess.Load() > 0 {
		patience = time.Second // The job fails unless this memory is freed within three seconds.
	}
	_ = in.tracebacks.SetDeadline(time.Now().Add(patience))      // a process that it has forked may hold the pipe
	text, _ := io.ReadAll(io.LimitReader(in.tracebacks, 64<<10)) // the frames so far will do
	for line := range bytes.Lines(text) {
		name, isFrame := bytes.CutPrefix(line, []byte(`  File "`))
		isOwn := bytes.HasPrefix(name, []byte("<sabot>")) || bytes.HasPrefix(name, []byte("<string>"))
		isOwn = isOwn || bytes.Contains(name, []byte(`/threading.py"`)) // it is the root of a thread's stack
		if isFrame && !isOwn && strings.Count(frames, "\n") < maxFrames {
			frames = "\n" + strings.TrimRight(string(line), "\n") + frames
		}
	}
	return frames
}

// Stop kills the interpreter, and the processes that it has started. It may be called again.
func (in *Interpreter) Stop() {
	if in.process.ProcessState != nil { // its id may belong to another process by now
		return
	}
	in.exclude()
	_ = syscall.Kill(-in.process.Process.Pid, syscall.SIGKILL) // they may have exited
	_ = in.process.Wait()                                      // ProcessState has the outcome
	closeAll(in.requests, in.responses, in.tracebacks)
}

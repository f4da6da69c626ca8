package lambda_test

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/invokeapi"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// startBehind starts a function that has a backlog of some files with ten minutes each, and calls
// api for its tasks.
func startBehind(t *testing.T, files int, api http.HandlerFunc, more ...string) *function {
	server := httptest.NewServer(api)
	t.Cleanup(server.Close)
	f := startFunction(t, append(more, "AWS_ENDPOINT_URL_LAMBDA="+server.URL, "AWS_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test",
		"SABOT_TASK_FUNCTION=clicks-task", "SABOT_MAX_WORKERS=4")...)
	for i := range files {
		f.put(t, fmt.Sprintf("%02d.jsonl", i), 10*i, 10)
	}
	return f
}

// A function that may not invoke its tasks does the work itself, and names the permission.
func TestTasksAreDenied(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	f := startBehind(t, 8, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/2015-03-31/functions/clicks-task/invocations" {
			t.Errorf("the function has called %s", r.URL)
		}
		w.Header().Set("X-Amzn-Errortype", "AccessDeniedException")
		http.Error(w, "{}", http.StatusForbidden)
	}, "SABOT_RATE=1500", "SABOT_CATCH_UP=100ms")
	r := f.mustInvoke(t, time.Minute)
	if r.Why != "idle" || r.Rows != 4800 || !strings.Contains(r.TaskError, "lambda:InvokeFunction") {
		t.Errorf("the reply is %+v", r)
	}
}

// emulator runs the task function of f under AWS's emulator.
type emulator struct {
	addr string
	cmd  *exec.Cmd
}

func startEmulator(t *testing.T, f *function) emulator {
	program := tier.Find("SABOT_RIE", "aws-lambda-rie")
	if program == "" {
		t.Fatal("there is no emulator of AWS Lambda: make rie builds it, or SABOT_RIE names it")
	}
	e := emulator{addr: freeport.Must(t)}
	e.cmd = exec.Command(program, "--runtime-interface-emulator-address", e.addr,
		"--runtime-api-address", freeport.Must(t), os.Args[0])
	e.cmd.Env = append(slices.DeleteFunc(slices.Clone(f.process.Env), func(v string) bool {
		return strings.HasPrefix(v, "AWS_LAMBDA_RUNTIME_API=") || strings.HasPrefix(v, "SABOT_TASK_FUNCTION=")
	}), "AWS_LAMBDA_FUNCTION_TIMEOUT=10", "TMPDIR="+t.TempDir())
	e.cmd.SysProcAttr, e.cmd.Stdout, e.cmd.Stderr = &syscall.SysProcAttr{Setpgid: true}, f, f
	if err := e.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		e.signal(syscall.SIGKILL)
		_ = syscall.Kill(-e.cmd.Process.Pid, syscall.SIGKILL)
		_ = e.cmd.Wait()
	})
	tier.Wait(t, "the emulator to listen", func() bool {
		c, err := net.Dial("tcp", e.addr)
		return err == nil && c.Close() == nil
	})
	return e
}

// signal signals the function, which is the only child of the emulator.
func (e emulator) signal(s syscall.Signal) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", e.cmd.Process.Pid))
	for _, name := range lists {
		text, _ := os.ReadFile(name) // the thread may have ended
		if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
			_ = syscall.Kill(pid, s) // and so may the function
		}
	}
}

// Tasks under AWS's emulator are throttled, duplicated, killed, and frozen until they time out. The
// output is exact, and no garbage remains.
func TestTasksAreTormented(t *testing.T) {
	tier.Full(t)
	const files = 40
	var router atomic.Pointer[invokeapi.Router]
	var emulators []emulator
	var served, throttled atomic.Int64
	f := startBehind(t, files, func(w http.ResponseWriter, r *http.Request) {
		payload, _ := io.ReadAll(r.Body)
		call := func() *httptest.ResponseRecorder {
			got := httptest.NewRecorder()
			router.Load().ServeHTTP(got, httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(payload)))
			return got
		}
		got := call()
		if got.Code == http.StatusTooManyRequests {
			throttled.Add(1)
		} else if n := served.Add(1); n%5 == 0 {
			call() // a duplicate, whose reply is lost
		} else if signal, ok := map[int64]syscall.Signal{9: syscall.SIGKILL, 22: syscall.SIGSTOP}[n]; ok {
			emulators[n%2].signal(signal)
		}
		for name, values := range got.Header() {
			w.Header()[name] = values
		}
		w.WriteHeader(got.Code)
		_, _ = w.Write(got.Body.Bytes())
	}, "SABOT_RATE=300", "SABOT_CATCH_UP=6s")
	var addrs []string
	for range 3 { // fewer than SABOT_MAX_WORKERS
		emulators = append(emulators, startEmulator(t, f))
		addrs = append(addrs, emulators[len(addrs)].addr)
	}
	router.Store(invokeapi.NewRouter(addrs...))

	r := f.mustInvoke(t, 5*time.Minute)
	t.Logf("%+v; %d calls were throttled", r, throttled.Load())
	if r.Why != "idle" || r.Rows != files*600 || r.Workers != 4 || served.Load() < 32 || throttled.Load() == 0 {
		t.Errorf("after %d tasks, the reply is %+v", served.Load(), r)
	}
	if !strings.Contains(f.logged(), "Task timed out") {
		t.Error("no task has timed out")
	}
	if n := f.published(t); n != files*10-1 { // the last minute may get more clicks
		t.Errorf("%d minutes have results, want %d", n, files*10-1)
	}
	bucket, err := bucketurl.Open(t.Context(), filepath.Join(f.dir, "state"))
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	paths := checkpoint.NewPaths("clicks")
	manifest, _, err := checkpoint.Store{Bucket: bucket, Paths: paths}.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for o, err := range bucket.List(t.Context(), paths.Packs()) {
		if err != nil || !slices.ContainsFunc(manifest.Objects, func(x *pb.Object) bool { return x.Key == o.Key }) {
			t.Errorf("%s is garbage (%v)", o.Key, err)
		}
	}
}

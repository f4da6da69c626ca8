package lambda_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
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

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/file"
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

// startEmulator runs the task function of f under AWS's emulator, and returns its address.
func startEmulator(t *testing.T, f *function) string {
	program := tier.Find("SABOT_RIE", "aws-lambda-rie")
	if program == "" {
		t.Fatal("there is no emulator of AWS Lambda: make rie builds it, or SABOT_RIE names it")
	}
	addr := freeport.Must(t)
	cmd := exec.Command(program, "--runtime-interface-emulator-address", addr,
		"--runtime-api-address", freeport.Must(t), os.Args[0])
	cmd.Env = append(slices.DeleteFunc(slices.Clone(f.process.Env), func(v string) bool {
		return strings.HasPrefix(v, "AWS_LAMBDA_RUNTIME_API=") || strings.HasPrefix(v, "SABOT_TASK_FUNCTION=")
	}), "AWS_LAMBDA_FUNCTION_TIMEOUT=10", "TMPDIR="+t.TempDir())
	cmd.SysProcAttr, cmd.Stdout, cmd.Stderr = &syscall.SysProcAttr{Setpgid: true}, f, f
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		killChildren(cmd.Process.Pid)
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
	})
	tier.Wait(t, "the emulator to listen", func() bool {
		c, err := net.Dial("tcp", addr)
		return err == nil && c.Close() == nil
	})
	return addr
}

// killChildren kills the function of an emulator, which has its own process group.
func killChildren(parent int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", parent))
	for _, name := range lists {
		text, _ := os.ReadFile(name) // the thread may have ended
		if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
			_ = syscall.Kill(pid, syscall.SIGKILL) // and so may the function
		}
	}
}

type spending struct {
	User  string
	Spent int64
}

type tally struct{ Spent, Users int64 }

// spendingAt derives a purchase from the time of a click. The long names keep rows from traveling
// inside notices.
func spendingAt(at time.Time) spending {
	h := uint64(at.Unix()) * 0x9e3779b97f4a7c15
	return spending{fmt.Sprintf("%0400d", h>>32%2000), int64(h >> 50 % 100)}
}

// tallies extends the job clicks with two keyed stages, which count the users by their total. Each
// new total retracts the old one, which has another key in the second stage.
func tallies(p params) *sabot.Job {
	job := sabot.NewJob("clicks")
	purchases := sabot.Map(countMinutes(job, p), "purchases", func(c struct{ At time.Time }) (spending, error) {
		return spendingAt(c.At), nil
	})
	totals := trap[spending](p, purchases, "source").KeyBy("user").Aggregate("totals", sabot.Sum("spent").As("spent"))
	users := trap[spending](p, totals, "first").KeyBy("spent").Aggregate("tally", sabot.Count().As("users"))
	trap[tally](p, users, "second").Changes().Sink("tallies", file.Sink{URL: p.Output + "-tallies", Format: file.JSONL})
	return job
}

// trap passes rows on. If the test has set a trap for this stage, the first task to find it sends
// itself the trap's signal.
func trap[T any](p params, s *sabot.Stream, stage string) *sabot.Stream {
	name, isTask := p.Output+"-trap-"+stage, os.Getenv("SABOT_TASK_FUNCTION") == ""
	return sabot.Map(s, "trap-"+stage, func(row T) (T, error) {
		if target, err := os.Readlink(name); err == nil && isTask && os.Remove(name) == nil {
			signal, _ := strconv.Atoi(target)
			return row, syscall.Kill(os.Getpid(), syscall.Signal(signal))
		}
		return row, nil
	})
}

// Tasks under AWS's emulator are throttled, duplicated, killed in each stage, and frozen until they
// time out. The output is exact, and no garbage remains.
func TestTasksAreTormented(t *testing.T) {
	tier.Full(t)
	const files = 18
	var f *function
	var router atomic.Pointer[invokeapi.Router]
	var served, throttled, duplicated, killed, timedOut, shuffled atomic.Int64
	// The traps are set after this many tasks. A checkpoint has 16, and the invocation may give up
	// on slow tasks after four checkpoints.
	traps := map[int64]struct {
		stage  string
		signal syscall.Signal
	}{
		1:  {"first", syscall.SIGKILL},
		20: {"source", syscall.SIGKILL},
		35: {"second", syscall.SIGKILL},
		55: {"first", syscall.SIGSTOP},
	}
	f = startBehind(t, files, func(w http.ResponseWriter, r *http.Request) {
		payload, _ := io.ReadAll(r.Body)
		call := func() *httptest.ResponseRecorder {
			got := httptest.NewRecorder()
			router.Load().ServeHTTP(got, httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(payload)))
			switch reply := got.Body.String(); {
			case got.Code == http.StatusTooManyRequests:
				throttled.Add(1)
			case strings.Contains(reply, "signal: killed"):
				killed.Add(1)
			case strings.Contains(reply, "Task timed out"):
				timedOut.Add(1)
			}
			return got
		}
		got := call()
		if got.Code == http.StatusOK {
			n := served.Add(1)
			if x, ok := traps[n]; ok {
				name := filepath.Join(f.dir, "out-trap-"+x.stage)
				if err := os.Symlink(strconv.Itoa(int(x.signal)), name); err != nil {
					t.Error(err)
				}
			}
			if n%3 == 0 { // one of the two replies is lost
				if twin := call(); twin.Code == http.StatusOK && duplicated.Add(1)%2 == 0 {
					got = twin
				}
			}
			objects, _ := filepath.Glob(filepath.Join(f.dir, "state", "clicks", "packs", "*.shuffle"))
			shuffled.Add(int64(len(objects)))
		}
		maps.Copy(w.Header(), got.Header())
		w.WriteHeader(got.Code)
		_, _ = w.Write(got.Body.Bytes())
	}, "AWS_LAMBDA_FUNCTION_NAME=tallies", "SABOT_RATE=300", "SABOT_CATCH_UP=15s")
	var addrs []string
	for range 3 { // fewer than SABOT_MAX_WORKERS
		addrs = append(addrs, startEmulator(t, f))
	}
	router.Store(invokeapi.NewRouter(addrs...))

	r := f.mustInvoke(t, 5*time.Minute)
	t.Logf("%+v", r)
	failed := r.TaskError != "" && !strings.Contains(r.TaskError, "rows per second")
	if r.Why != "idle" || r.Rows != files*600 || r.Workers != 4 || failed || shuffled.Load() == 0 {
		t.Errorf("after %d tasks, which saw %d shuffle objects, the reply is %+v", served.Load(), shuffled.Load(), r)
	}
	if throttled.Load() == 0 || duplicated.Load() < 2 || killed.Load() != 3 || timedOut.Load() != 1 {
		t.Errorf("%d tasks were throttled, %d duplicated and %d killed, and %d timed out",
			throttled.Load(), duplicated.Load(), killed.Load(), timedOut.Load())
	}
	if n := f.published(t); n != files*10-1 { // the last minute may get more clicks
		t.Errorf("%d minutes have results, want %d", n, files*10-1)
	}
	f.checkTallies(t, files*600)
	f.checkBucket(t)
}

// checkTallies compares the published changes with brute force over the first clicks.
func (f *function) checkTallies(t *testing.T, clicks int) {
	spent, users := map[string]int64{}, map[int64]int64{}
	for second := range clicks {
		s := spendingAt(time.Date(2026, 1, 1, 0, 0, second, 0, time.UTC))
		spent[s.User] += s.Spent
	}
	for _, total := range spent {
		users[total]++
	}
	want, got := map[tally]int{}, map[tally]int{}
	for total, n := range users {
		want[tally{total, n}] = 1
	}
	files, _ := filepath.Glob(filepath.Join(f.dir, "out-tallies", "*.jsonl")) // the pattern is valid
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for line := range bytes.Lines(text) {
			var change struct {
				tally
				Op string
			}
			if err := json.Unmarshal(line, &change); err != nil {
				t.Fatal(err)
			}
			if got[change.tally] += map[string]int{"insert": 1, "delete": -1}[change.Op]; got[change.tally] == 0 {
				delete(got, change.tally)
			}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("users by total (-want +got):\n%.2000s", diff)
	}
}

// checkBucket checks that the bucket has the objects of the manifest, and no others.
func (f *function) checkBucket(t *testing.T) {
	bucket, err := bucketurl.Open(t.Context(), filepath.Join(f.dir, "state"))
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	if report, err := checkpoint.Fsck(t.Context(), bucket, "clicks"); err != nil || !report.OK() {
		t.Errorf("fsck: %+v, %v", report, err)
	}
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

package lambda_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/lambda"
)

// TestMain is the function instead of the tests if the process was started by startFunction.
func TestMain(m *testing.M) {
	switch os.Getenv("AWS_LAMBDA_FUNCTION_NAME") {
	case "clicks":
		lambda.Main(clicks)
	case "tallies":
		lambda.Main(tallies)
	case "watched":
		lambda.Main(watched)
	case "events":
		lambda.Main(events)
	case "orders":
		lambda.Main(orders)
	case "script":
		lambda.Main(script)
	}
	os.Exit(m.Run())
}

type params struct {
	Input  string `help:"Pattern of files with clicks." required:""`
	Output string `help:"Folder for the counts." required:""`
}

func clicks(p params) *sabot.Job {
	job := sabot.NewJob("clicks")
	countMinutes(job, p)
	return job
}

// countMinutes adds the source and the count of each minute to a job, and returns the source.
func countMinutes(job *sabot.Job, p params) *sabot.Stream {
	source := job.Source("clicks", file.Source{URL: p.Input}, sabot.EventTime("at"))
	source.KeyBy("page").
		Window(sabot.Tumbling(time.Minute)).
		Aggregate("minutes", sabot.Count()).
		Sink("out", file.Sink{URL: p.Output, Format: file.JSONL})
	return source
}

// function is a process of the job clicks that serves invocations.
type function struct {
	*runtimeAPI
	dir     string
	process *exec.Cmd

	mu  sync.Mutex
	log bytes.Buffer
}

func (f *function) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(p)
}

func (f *function) logged() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.String()
}

// startFunction starts a function with more variables in its environment, such as SABOT_RATE=100.
func startFunction(t *testing.T, more ...string) *function {
	t.Helper()
	f := &function{runtimeAPI: startRuntimeAPI(t), dir: t.TempDir()}
	if err := os.Mkdir(filepath.Join(f.dir, "in"), 0o755); err != nil {
		t.Fatal(err)
	}
	f.start(t, append([]string{
		"AWS_LAMBDA_RUNTIME_API=" + f.Listener.Addr().String(),
		"AWS_LAMBDA_FUNCTION_NAME=clicks",
		"AWS_LAMBDA_FUNCTION_MEMORY_SIZE=512",
		"TMPDIR=" + f.dir,
		"SABOT_BUCKET=" + filepath.Join(f.dir, "state"),
		"SABOT_INPUT=" + filepath.Join(f.dir, "in", "*.jsonl"),
		"SABOT_OUTPUT=" + filepath.Join(f.dir, "out"),
	}, more...))
	t.Cleanup(func() {
		f.kill()
		if t.Failed() {
			t.Log(f.logged())
		}
	})
	return f
}

func (f *function) start(t *testing.T, env []string) {
	t.Helper()
	f.process = exec.Command(os.Args[0])
	f.process.Env, f.process.Stdout, f.process.Stderr = env, f, f
	if err := f.process.Start(); err != nil {
		t.Fatal(err)
	}
}

func (f *function) kill() {
	_ = f.process.Process.Kill() // it may have ended
	_ = f.process.Wait()
}

// restart kills the process and starts another one, with more variables.
func (f *function) restart(t *testing.T, more ...string) {
	t.Helper()
	f.kill()
	// The last request of the dead process may still be waiting for work, and would swallow an invocation.
	count := f.count
	f.runtimeAPI = startRuntimeAPI(t)
	f.count = count
	f.start(t, slices.Concat(f.process.Env, more, []string{"AWS_LAMBDA_RUNTIME_API=" + f.Listener.Addr().String()}))
	t.Cleanup(f.kill) // before the API closes
}

// put writes a file with a click in each second of some minutes.
func (f *function) put(t *testing.T, name string, minute, minutes int) {
	t.Helper()
	var b strings.Builder
	for s := range minutes * 60 {
		at := time.Date(2026, 1, 1, 0, minute, s, 0, time.UTC)
		fmt.Fprintf(&b, "{\"at\": %q, \"page\": \"/\"}\n", at.Format(time.RFC3339))
	}
	if err := os.WriteFile(filepath.Join(f.dir, "in", name), []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// mustInvoke takes an invocation, which must be successful.
func (f *function) mustInvoke(t *testing.T, timeout time.Duration) (r lambda.Reply) {
	t.Helper()
	got, ok := f.invoke("{}", timeout)
	if !ok || got.failed != (functionError{}) {
		t.Fatalf("the invocation failed: %+v, in time: %v", got.failed, ok)
	}
	if err := json.Unmarshal([]byte(got.reply), &r); err != nil {
		t.Fatal(err)
	}
	return r
}

// A function reads the files that have come since its last invocation, and keeps windows open in between.
func TestInvocations(t *testing.T) {
	f := startFunction(t)
	if r := f.mustInvoke(t, time.Minute); r != (lambda.Reply{Why: "idle"}) {
		t.Errorf("without input, the reply is %+v", r)
	}
	f.put(t, "a.jsonl", 0, 2)
	first := f.mustInvoke(t, time.Minute)
	if first.Rows != 120 || first.Epoch == 0 || first.Why != "idle" {
		t.Errorf("after the first file, the reply is %+v", first)
	}
	if r := f.mustInvoke(t, time.Minute); r != first {
		t.Errorf("without new input, the reply is %+v, want %+v", r, first)
	}
	f.put(t, "b.jsonl", 2, 2)
	if r := f.mustInvoke(t, time.Minute); r.Rows != 240 || r.Why != "idle" {
		t.Errorf("after the second file, the reply is %+v", r)
	}
	if n := f.published(t); n != 3 { // the last minute may get more clicks
		t.Errorf("%d minutes have results, want 3", n)
	}
	f.metrics(t, 4)
}

// published returns the number of minutes in the output. Each must have 60 clicks.
func (f *function) published(t *testing.T) (minutes int) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(f.dir, "out", "*.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		minutes += strings.Count(string(text), `"count":60}`)
		if strings.Count(string(text), "\n") != strings.Count(string(text), `"count":60}`) {
			t.Errorf("some minutes lack clicks:\n%s", text)
		}
	}
	return minutes
}

// metrics checks that everything logged is JSON, and that each invocation has logged its lag in the format
// from which CloudWatch takes metrics.
func (f *function) metrics(t *testing.T, invocations int) {
	t.Helper()
	tier.Wait(t, "the metrics in the log", func() bool { return strings.Count(f.logged(), "_aws") >= invocations })
	for line := range strings.Lines(f.logged()) {
		var l struct {
			AWS struct {
				Timestamp         int64
				CloudWatchMetrics []struct {
					Namespace  string
					Dimensions [][]string
					Metrics    []struct{ Name, Unit string }
				}
			} `json:"_aws"`
			Job                        string
			LagSeconds, StalledSeconds *float64
			Failed                     float64
			Error                      string
		}
		if err := json.Unmarshal([]byte(line), &l); err != nil {
			t.Errorf("the log has a line that is not JSON: %s", line)
		}
		if (l.Failed == 1) != (l.Error != "") && len(l.AWS.CloudWatchMetrics) > 0 {
			t.Errorf("the metric Failed does not match the error: %s", line)
		}
		if len(l.AWS.CloudWatchMetrics) == 0 || l.Failed == 1 {
			continue
		}
		invocations--
		m := l.AWS.CloudWatchMetrics[0]
		if m.Namespace != "Sabot" || fmt.Sprint(m.Dimensions) != "[[Job]]" || l.Job != "clicks" || l.LagSeconds == nil ||
			l.StalledSeconds == nil || *l.StalledSeconds != 0 || len(m.Metrics) != 1 {
			t.Errorf("the metrics are %s", line)
		}
	}
	if invocations != 0 {
		t.Errorf("%d invocations lack their metrics", invocations)
	}
}

// An invocation ends before the timeout of the function, and reports its lag.
func TestInvocationBeforeTimeout(t *testing.T) {
	tier.Integration(t) // it waits for real deadlines
	f := startFunction(t, "SABOT_RATE=200")
	f.put(t, "a.jsonl", 0, 60)
	var last lambda.Reply
	advances := 0
	// On a busy machine, an invocation may reach its deadline before it has read a row.
	tier.Wait(t, "two invocations that read rows", func() bool {
		r := f.mustInvoke(t, 4*time.Second)
		read := r.Rows - last.Rows
		if r.Why != "deadline" || r.Finished || read > 800 || (read <= 0 && tier.IsAlone()) {
			t.Fatalf("the reply is %+v after %+v", r, last)
		}
		if read > 0 {
			last = r
			advances++
		}
		return advances == 2
	})
}

// Mistakes are errors of the invocation, where people look for them.
func TestMistakes(t *testing.T) {
	for _, c := range []struct{ variable, want string }{
		{"SABOT_CHECKPOINT=often", "--checkpoint"},
		{"SABOT_INPUT=nowhere/*.jsonl", "nowhere"},
	} {
		f := startFunction(t, c.variable)
		for range 2 { // the process continues
			got, _ := f.invoke("{}", time.Minute)
			if got.failed.Type != "Sabot.invalid" || !strings.Contains(got.failed.Message, c.want) {
				t.Errorf("%s: the error is %+v, want one with %s", c.variable, got.failed, c.want)
			}
		}
		f.metrics(t, 0)
	}
}

// Lambda sends SIGTERM before it ends a process. An invocation then commits the rows that it has read.
func TestTerminated(t *testing.T) {
	tier.Alone(t)
	f := startFunction(t, "SABOT_RATE=500", "SABOT_CHECKPOINT=1h")
	f.put(t, "a.jsonl", 0, 60)
	go f.invoke("{}", time.Minute)
	time.Sleep(1500 * time.Millisecond)
	if err := f.process.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := f.process.Wait(); err != nil {
		t.Fatalf("the process ended with %v", err)
	}
	f.restart(t, "SABOT_RATE=10") // too slow to read as much itself
	if r := f.mustInvoke(t, 3*time.Second); r.Rows < 100 {
		t.Errorf("after the next invocation, %d rows have been read: the first one was lost", r.Rows)
	}
}

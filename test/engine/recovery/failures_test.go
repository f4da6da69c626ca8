package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/web"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// healthRig runs a job over a watched folder in short runs, and reads its page from the bucket.
type healthRig struct {
	*testing.T
	dir   string
	opt   run.Options
	start func(context.Context, *sabot.Job, run.Options) (run.Result, error)
}

func forRunsAndInvocations(t *testing.T, test func(*healthRig)) {
	t.Parallel()
	for name, h := range map[string]*healthRig{"run": {start: run.Run}, "invocation": {start: run.Invoke}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h.T, h.dir, h.opt = t, t.TempDir(), run.Options{Store: mem.New(), UntilIdle: true}
			test(h)
		})
	}
}

func (h *healthRig) write(name, value string, rows int) {
	path, old := filepath.Join(h.dir, name+".csv"), time.Now().Add(-time.Minute)
	text := "flight,delay\n" + strings.Repeat("f,"+value+"\n", rows)
	if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, old, old)); err != nil {
		h.Fatal(err)
	}
}

// run runs a job that divides by a column. It expects an error with the given text, if any.
func (h *healthRig) run(column, wantErr string) run.Result {
	h.Helper()
	job := sabot.NewJob("delays")
	job.Source("flights", file.Source{URL: filepath.Join(h.dir, "*.csv"), Like: delay{}, Watch: time.Second}).
		Add(sabot.Lit(60).Div(sabot.Col(column)).As("rate")).Drop("delay").Label("rates").
		Sink("out", file.Sink{URL: filepath.Join(h.dir, "out"), Format: file.CSV})
	res, err := h.start(h.Context(), job, h.opt)
	if (err == nil) != (wantErr == "") || !strings.Contains(fmt.Sprint(err), wantErr) {
		h.Fatalf("the run ended with %v, want %q", err, wantErr)
	}
	return res
}

func (h *healthRig) get(path string, into any) {
	h.Helper()
	getFromPage(h.T, h.opt.Store, "delays"+path, into)
}

// getFromPage decodes the reply of the web page's API. The path begins with the name of a job.
func getFromPage(t *testing.T, bucket objstore.Bucket, path string, into any) {
	t.Helper()
	page := web.New(web.Options{Bucket: bucket, Clock: clock.Real()})
	defer page.Close()
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "http://localhost/v1/jobs/"+path, nil)
	r.RemoteAddr = "127.0.0.1:1"
	page.ServeHTTP(w, r)
	if err := json.Unmarshal(w.Body.Bytes(), into); err != nil || w.Code != 200 {
		t.Fatalf("GET %s: %d %s", path, w.Code, w.Body)
	}
}

func (h *healthRig) expect(state web.State, incident string) (j web.Job) {
	h.Helper()
	h.get("", &j)
	if j.State != state || !strings.Contains(fmt.Sprint(j.Status.Incidents), incident) {
		h.Fatalf("the job is %s with %v, want %s with %q", j.State, j.Status.Incidents, state, incident)
	}
	return j
}

func (h *healthRig) failuresVersion() objstore.Version {
	_, version, _ := h.opt.Store.Stat(h.Context(), "delays/FAILURES")
	return version
}

func TestRecentBadRecordsStopTheJob(t *testing.T) {
	forRunsAndInvocations(t, func(h *healthRig) {
		h.write("a", "2", 20_000)
		h.run("delay", "")
		for i := range 10 { // Each run has only a few.
			h.write(fmt.Sprint("b", i), "x", 10)
			h.run("delay", "")
		}
		if j := h.expect(web.Stopped, `"flights" rejected`); len(j.Status.Problems) != 1 {
			h.Errorf("problems: %q", j.Status.Problems)
		}
		h.write("c", "x", 10)
		const tooMany = `105 of 1000 records of source "flights" are bad`
		h.run("delay", tooMany)
		first := h.failuresVersion()
		h.run("delay", tooMany)
		failure := h.expect(web.Failed, tooMany).Status.Failure
		if h.failuresVersion() != first {
			h.Error("a repeated failure was written again")
		} else if strings.Contains(failure.Error, "--fresh") {
			h.Errorf("the error suggests deleting the job: %s", failure.Error)
		}
		// Once accepted, the bad records do not count against the next one.
		h.opt.MaxBad = 1
		h.run("delay", "")
		h.opt.MaxBad = 0
		h.write("d", "x", 1)
		if res := h.run("delay", ""); res.Dead != 111 {
			h.Errorf("%d dead letters, want 111", res.Dead)
		}
		h.expect(web.Stopped, tooMany)
	})
}

func TestProblemsEndWithTheirCause(t *testing.T) {
	forRunsAndInvocations(t, func(h *healthRig) {
		h.write("a", "2", 1)
		h.run("delay", "")
		damaged := filepath.Join(h.dir, "b.csv")
		if err := os.WriteFile(damaged, []byte("\x1f\x8b\x08\x00\x00"), 0o600); err != nil {
			h.Fatal(err)
		}
		h.run("delay", "")
		if j := h.expect(web.Stopped, "set aside"); len(j.Status.Problems) != 1 {
			h.Errorf("with a damaged file: %q", j.Status.Problems)
		}
		if err := os.Remove(damaged); err != nil {
			h.Fatal(err)
		}
		h.run("delay", "")
		if j := h.expect(web.Stopped, "set aside"); len(j.Status.Problems) != 0 {
			h.Errorf("after its deletion: %q", j.Status.Problems)
		}
	})
}

func TestReplayEndsTheWarnings(t *testing.T) {
	w := rejectingWorkspace(t, 3)
	h := &healthRig{T: t, opt: run.Options{Store: mem.New(), UntilIdle: true, MaxBad: 1, As: "delays"}}
	_, err := run.Run(t.Context(), w.Job(), h.opt)
	manifest, _, readErr := checkpoint.Store{Bucket: h.opt.Store, Paths: checkpoint.NewPaths("delays")}.Read(t.Context())
	if err = errors.Join(err, readErr); err == nil {
		_, err = deadletter.Store{Bucket: h.opt.Store, Manifest: manifest}.Submit(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	w.AcceptNA()
	res, err := run.Run(t.Context(), w.Job(), h.opt)
	problems := h.expect(web.Stopped, "rejected 3 records").Status.Problems
	if err != nil || res.Replayed != 3 || res.Warnings() != "" || len(problems) > 0 {
		t.Errorf("replayed %d records, with warnings %q and problems %q: %v", res.Replayed, res.Warnings(), problems, err)
	}
}

func TestSuccessorReportsTheFailure(t *testing.T) {
	job := rejectingWorkspace(t, 200).Job
	runtest.InVirtualTime(t, func(t *testing.T) {
		c := runtest.NewCluster(t, job)
		c.Opt.As = "meters"
		first := c.Coordinator()
		c.Worker("a")
		<-first.Ended
		c.Wait(c.Coordinator(), "the takeover", func(m *pb.Manifest) bool { return m.Term == 2 })
		const want = "The job failed and has restarted: 200 of 200 records"
		if r := health.Assess(c.Manifest(), time.Now()); !strings.Contains(fmt.Sprint(r.Problems), want) {
			t.Errorf("the status has %+v, want %q", r, want)
		}
		store := checkpoint.Store{Bucket: c.Bucket, Paths: checkpoint.NewPaths("meters"), Clock: clock.Real()}
		r, err := health.Log{Store: store}.Report(t.Context(), c.Manifest())
		if err != nil || strings.Count(fmt.Sprint(r.Incidents), "The job failed") != 1 {
			t.Errorf("the page has %+v, %v; want one failure", r, err)
		}
	})
}

func TestWorkersFailWithTheJob(t *testing.T) {
	job := rejectingWorkspace(t, 200).Job
	runtest.InVirtualTime(t, func(t *testing.T) {
		c := runtest.NewCluster(t, job)
		c.Coordinator()
		w := c.Worker("a")
		<-w.Ended
		if !errors.Is(w.Err, worker.ErrJobFailed) || !strings.Contains(w.Err.Error(), "200 of 200 records") {
			t.Errorf("the worker ended with %v, want the job's error", w.Err)
		}
	})
}

// The good input of earlier runs does not excuse a run that loses its own.
func TestBadRunStopsTheJob(t *testing.T) {
	forRunsAndInvocations(t, func(h *healthRig) {
		h.write("a", "2", 20_000)
		h.run("delay", "")
		h.write("b", "x", 11)
		h.run("delay", `11 of 11 records of source "flights" are bad`)
		h.write("b", "3", 11)
		if res := h.run("delay", ""); res.RowsRead != 20_011 || strings.Contains(res.Warnings(), "duplicated") {
			h.Errorf("the corrected file gives %d rows, and the warnings %q", res.RowsRead, res.Warnings())
		}
	})
}

// Too few records for the bad record limit still degrade the job.
func TestFewBadRecordsAreAProblem(t *testing.T) {
	forRunsAndInvocations(t, func(h *healthRig) {
		h.write("a", "2", 1)
		h.run("delay", "")
		h.write("b", "x", 10)
		res := h.run("delay", "")
		if j := h.expect(web.Stopped, "rejected 10 records"); len(j.Status.Problems) != 1 || res.NewDead != 10 {
			h.Errorf("problems %q and %d new dead letters, want one problem and 10", j.Status.Problems, res.NewDead)
		}
	})
}

func TestJobFileWithoutNameStoresNoFailure(t *testing.T) {
	for _, job := range []*sabot.Job{
		sqljob.Load(filepath.Join(t.TempDir(), "missing.sql"), nil, nil),
		sqljob.Load("job.yaml", nil, nil),
	} {
		for _, as := range []string{"", "named"} {
			bucket := mem.New()
			_, err := run.Invoke(t.Context(), job, run.Options{Store: bucket, As: as})
			if sabot.KindOf(err) != sabot.Invalid || strings.Contains(err.Error(), ".go:") {
				t.Errorf("got %v, want only the errors of the job file", err)
			}
			stored := ""
			for o := range bucket.List(t.Context(), "") {
				stored += strings.TrimSuffix(o.Key, "/FAILURES")
			}
			if stored != as {
				t.Errorf("with the name %q, the bucket has %q", as, stored)
			}
		}
	}
}

func TestFailedStartShowsUntilRollback(t *testing.T) {
	forRunsAndInvocations(t, func(h *healthRig) {
		h.write("a", "2", 1)
		typos := []string{"before_any_run", "with_no_new_input"}
		if !strings.HasSuffix(h.Name(), "invocation") { // a local job that has never started leaves nothing
			h.run("delay", "")
			typos = typos[1:]
		}
		for _, typo := range typos {
			h.run(typo, `the columns of "rates"`)
			h.expect(web.Failed, typo)
			h.run("delay", "")
			h.expect(web.Stopped, typo)
		}
	})
}

func TestPageShowsUserOperatorsAndLatestRows(t *testing.T) {
	forRunsAndInvocations(t, func(h *healthRig) {
		h.write("a", "2", 30)
		h.write("b", "0", 1)
		h.run("delay", "")
		h.write("c", "3", 1)
		h.run("delay", "")
		graph := ""
		for _, n := range h.expect(web.Stopped, `"rates" rejected 1 record`).Graph {
			graph += fmt.Sprintln(n.Name, n.Inputs, n.RowsIn, n.RowsOut, n.RowsDead)
		}
		if want := "flights [] 32 32 0\nrates [flights] 32 31 1\nout [rates] 31 0 0\n"; graph != want {
			h.Errorf("the graph is\n%swant\n%s", graph, want)
		}
		var dead web.DeadLetters
		h.get("/dead-letters", &dead)
		if len(dead.Groups) != 1 || dead.Groups[0].Operator != "rates" {
			h.Errorf("dead letters: %+v", dead)
		}
		var out web.Output
		h.get("/output", &out)
		if fmt.Sprint(out.Sinks[0].Strings) != "[[f 20]"+strings.Repeat(" [f 30]", 9)+"]" {
			h.Errorf("latest rows: %+v", out)
		}
		if h.failuresVersion() != objstore.Absent {
			h.Error("a job without failures has written FAILURES")
		}
	})
}

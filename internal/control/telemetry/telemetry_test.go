package telemetry

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func get(t *testing.T, p *Process, path string, withPprof bool) (status int, body string) {
	t.Helper()
	w := httptest.NewRecorder()
	p.Handler(withPprof, map[string]http.Handler{"GET /more": http.NotFoundHandler()}).ServeHTTP(w,
		httptest.NewRequest("GET", path, nil))
	return w.Code, w.Body.String()
}

// Alerts and dashboards depend on the names of metrics.
func TestNamesStay(t *testing.T) {
	manifest := checkpoint.FreshManifest(nil, checkpoint.Start{Job: "job", Run: "run", Now: time.Unix(1, 0),
		Sources: []*pb.Source{{Name: "s", Splits: []*pb.Split{{Id: "a", HasWatermark: true, WatermarkUs: 1}}}}})
	load := &pb.Load{Splits: []*pb.SplitLoad{{Source: "s", Id: "a", LagRows: 3, LagBytes: 4, LagUs: 5},
		{Source: "s", Id: "b", LagRows: -1, LagBytes: -1, LagUs: -1}},
		Lanes: []*pb.LaneLoad{{Stage: 0, Busy: 1},
			{Stage: 1, Lo: 0, Hi: 10, Full: 0.5, HasWatermark: true, WatermarkUs: 1}, {Stage: 1, Lo: 10, Hi: 20}}}
	manifest.Incidents = []*pb.Incident{{Kind: pb.Incident_NEW_COPY, Subject: "a"}, {Kind: pb.Incident_NEW_COPY}}
	coordinator := &Coordinator{Workers: 2, Wanted: 3, Lag: map[string]Lag{"s": {1, 2, time.Second}}}
	coordinator.Sinks = map[string]checkpoint.Backlog{"out": {}}
	worker := &Worker{In: map[string]Flow{"s": {1, 2}}, Out: map[string]Flow{"out": {1, 2}}, Load: load}
	coordinator.RetainedLogs = []*pb.RetainedLog{{Source: "s", Bytes: 1}, {Source: "s", Bytes: 2, Limit: 3}}
	seen := map[string]bool{}
	for name, state := range map[string]State{"coordinator": {Manifest: manifest, Coordinator: coordinator},
		"worker": {Manifest: manifest, Worker: worker},
		"both":   {Manifest: manifest, Coordinator: coordinator, Worker: worker}, "neither": {}} {
		p := New("job", clock.Real(), func() State { return state }, func() error { return nil })
		p.Observe(metered.Call{Op: metered.PutIf, Outcome: metered.Precondition, Took: time.Millisecond, Bytes: 10})
		for _, phase := range []string{"align", "freeze", "encode", "upload"} {
			p.ObserveSnapshot(phase, time.Millisecond)
		}
		code, body := get(t, p, "/metrics", false)
		if code != 200 {
			t.Fatalf("%s: status %d: %s", name, code, body)
		}
		for line := range strings.Lines(body) {
			name, _, _ := strings.Cut(strings.TrimSpace(line), " ")
			if strings.HasPrefix(name, "sabot_") && !strings.Contains(name, "_bucket{") {
				seen[name] = true
			}
		}
	}
	const j = `{job_name="job"}`
	want := []string{
		"sabot_commit_age_seconds" + j, "sabot_dead_letters_total" + j, "sabot_epoch" + j,
		"sabot_exchange_unread_bytes" + j, "sabot_outputs_waiting" + j, "sabot_references" + j,
		"sabot_rows_late_total" + j, "sabot_rows_lost_total" + j, "sabot_rows_read_total" + j, "sabot_state_bytes" + j,
		"sabot_failed" + j, "sabot_failing_rows" + j, "sabot_files_set_aside" + j, "sabot_stalled_seconds" + j,
		"sabot_damaged_objects" + j,
		"sabot_storage_trouble_seconds" + j, "sabot_stuck" + j, "sabot_term" + j,
		"sabot_watermark_delay_seconds" + j, "sabot_worker_restarts_total" + j, "sabot_worker_retries_total" + j,
		"sabot_worker_rows_total" + j, "sabot_worker_unsent_bytes" + j, "sabot_worker_watermark_delay_seconds" + j,
		"sabot_workers" + j, "sabot_workers_wanted" + j, `sabot_storage_bytes_total{job_name="job",op="put_if"}`,
		`sabot_storage_operations_total{job_name="job",op="put_if",outcome="precondition"}`,
		`sabot_storage_seconds_count{job_name="job",op="put_if"}`,
		`sabot_storage_seconds_sum{job_name="job",op="put_if"}`,
		`sabot_incident_age_seconds{job_name="job",kind="new_copy"}`,
		`sabot_sink_delay_seconds{job_name="job",sink="out"}`,
		`sabot_sink_backlog_rows{job_name="job",sink="out"}`,
		`sabot_sink_congested{job_name="job",sink="out"}`,
		`sabot_worker_queue_ratio{job_name="job",stage="1"}`,
		`sabot_worker_source_rows_total{job_name="job",source="s"}`,
		`sabot_worker_source_bytes_total{job_name="job",source="s"}`,
		`sabot_worker_sink_rows_total{job_name="job",sink="out"}`,
		`sabot_worker_sink_bytes_total{job_name="job",sink="out"}`,
	}
	for _, name := range []string{"lag_rows", "lag_bytes", "lag_seconds", "worker_lag_rows", "worker_lag_bytes",
		"worker_lag_seconds", "retained_log_bytes", "retained_log_limit_bytes"} {
		want = append(want, "sabot_"+name+`{job_name="job",source="s"}`)
	}
	for _, stage := range []string{"0", "1"} {
		want = append(want, `sabot_worker_busy_ratio{job_name="job",stage="`+stage+`"}`,
			`sabot_worker_blocked_ratio{job_name="job",stage="`+stage+`"}`)
	}
	for _, phase := range []string{"align", "freeze", "encode", "upload"} {
		want = append(want, `sabot_cut_seconds_count{job_name="job",phase="`+phase+`"}`,
			`sabot_cut_seconds_sum{job_name="job",phase="`+phase+`"}`)
	}
	for _, op := range metered.Ops {
		want = append(want, `sabot_storage_operations_total{job_name="job",op="`+string(op)+`",outcome="ok"}`)
	}
	for _, name := range want {
		if !seen[name] {
			t.Errorf("missing metric %s", name)
		}
	}
	doc, err := os.ReadFile("../../../docs/reference/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	for name := range seen {
		base, _, _ := strings.Cut(name, "{")
		base = strings.TrimSuffix(strings.TrimSuffix(base, "_sum"), "_count")
		if !strings.Contains(string(doc), "`"+base+"`") {
			t.Errorf("docs/reference/monitoring.md does not describe %s", base)
		}
		if !slices.Contains(want, name) {
			t.Errorf("new metric %s: add it to the list; it can never be renamed", name)
		}
	}
}

// The number of time series must not grow with the number of splits and lanes.
func TestFewSeries(t *testing.T) {
	series := func(n int) int {
		manifest := checkpoint.FreshManifest(nil, checkpoint.Start{
			Job:     "job",
			Run:     "run",
			Now:     time.Unix(1, 0),
			Sources: []*pb.Source{{Name: "s"}},
			Stages:  []*pb.Stage{{Id: 1, Partitions: checkpoint.EvenPartitions(n)}},
		})
		load := &pb.Load{}
		for i := range n {
			manifest.Sources[0].Splits = append(manifest.Sources[0].Splits, &pb.Split{Id: strconv.Itoa(i)})
			load.Splits = append(load.Splits, &pb.SplitLoad{Source: "s", Id: strconv.Itoa(i), LagRows: 1})
			load.Lanes = append(load.Lanes, &pb.LaneLoad{Stage: 1, Lane: uint32(i), Lo: uint64(i), Hi: uint64(i + 1)})
		}
		p := New("job", clock.Real(), func() State {
			return State{Manifest: manifest, Coordinator: &Coordinator{Lag: map[string]Lag{"s": {}}},
				Worker: &Worker{Load: load}}
		}, nil)
		_, body := get(t, p, "/metrics", false)
		return strings.Count(body, "\nsabot_")
	}
	if few, many := series(2), series(500); few != many {
		t.Errorf("%d series for 2 splits and lanes, %d for 500", few, many)
	}
}

func TestHealth(t *testing.T) {
	var notReady error
	p := New("job", clock.Real(), func() State { return State{} }, func() error { return notReady })
	for path, want := range map[string]int{"/livez": 200, "/readyz": 200, "/metrics": 200, "/debug/pprof/": 404,
		"/other": 404} {
		if code, body := get(t, p, path, false); code != want {
			t.Errorf("%s: %d, want %d: %s", path, code, want, body)
		}
	}
	if code, _ := get(t, p, "/debug/pprof/", true); code != 200 {
		t.Errorf("pprof, enabled: status %d", code)
	}
	notReady = errors.New("no share yet")
	if code, body := get(t, p, "/readyz", false); code != 503 || !strings.Contains(body, "no share yet") {
		t.Errorf("process that is not ready: status %d, %s", code, body)
	}
}

// If a token is set, only the health probes are answered without it.
func TestTokenOfHTTP(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("a-secret-of-enough-characters\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	token, err := secret.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	p := New("job", clock.Real(), func() State { return State{} }, func() error { return nil })
	h := requireToken(token, p.Handler(true, nil))
	for path, open := range map[string]bool{"/livez": true, "/readyz": true, "/metrics": false,
		"/debug/pprof/": false} {
		for header, right := range map[string]bool{"": false, "Bearer wrong": false,
			"Bearer a-secret-of-enough-characters": true} {
			r := httptest.NewRequest("GET", path, nil)
			if header != "" {
				r.Header.Set("Authorization", header)
			}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			if ok := w.Code == 200; ok != (open || right) {
				t.Errorf("%s with %q: status %d", path, header, w.Code)
			}
		}
	}
}

// The tables of a mirror count as one source and one sink.
func TestSeriesOfAMirror(t *testing.T) {
	scrape := func(tables int) string {
		m := plan.Mirror{Name: "shop", Tables: []plan.MirrorTable{{Sink: "keyless", Problem: "no key"}}}
		manifest := &pb.Manifest{}
		c := &Coordinator{Lag: map[string]Lag{}, Sinks: map[string]checkpoint.Backlog{}}
		w := &Worker{In: map[string]Flow{}, Out: map[string]Flow{}, Load: &pb.Load{}}
		for i := range tables {
			source, sink := fmt.Sprint("source", i), fmt.Sprint("sink", i)
			m.Tables = append(m.Tables, plan.MirrorTable{Source: source, Sink: sink})
			manifest.Sources = append(manifest.Sources, &pb.Source{Name: source, Splits: []*pb.Split{{}}})
			c.Lag[source], c.Sinks[sink] = Lag{-1, 70, 0}, checkpoint.Backlog{Rows: 2}
			w.In[source], w.Out[sink] = Flow{Rows: 3}, Flow{Rows: 3}
			w.Load.Splits = append(w.Load.Splits, &pb.SplitLoad{Source: source, LagRows: -1})
		}
		state := State{Manifest: manifest, Mirrors: []plan.Mirror{m}, Coordinator: c, Worker: w}
		_, body := get(t, New("job", clock.Real(), func() State { return state }, nil), "/metrics", false)
		return body
	}
	one, many := scrape(1), scrape(1000)
	if a, b := strings.Count(one, "\nsabot_"), strings.Count(many, "\nsabot_"); a != b {
		t.Errorf("one table has %d series, but 1,000 have %d", a, b)
	}
	for _, want := range []string{
		`sabot_tables_set_aside{job_name="job",mirror="shop"} 1`,
		`sabot_tables_copying{job_name="job",mirror="shop"} 0`,
		`sabot_tables_following{job_name="job",mirror="shop"} 1000`,
		`sabot_lag_bytes{job_name="job",source="shop"} 70`,
		`sabot_sink_backlog_rows{job_name="job",sink="shop"} 2000`,
		`sabot_worker_source_rows_total{job_name="job",source="shop"} 3000`,
	} {
		if !strings.Contains(many, want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

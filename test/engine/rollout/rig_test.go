package rollout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/run"
)

// rig is a workspace that runs each version of its job as an invocation.
type rig struct {
	*runtest.Workspace
	notices string // of the last start
}

func newRig(t *testing.T, text string) *rig {
	r := &rig{Workspace: runtest.NewWorkspace(t, text, nil)}
	r.Connectors = []option.Connector{postgres.Connector()}
	r.Check(errors.Join(os.Mkdir(r.Dir+"/in", 0o755), os.Mkdir(r.Dir+"/more", 0o755)))
	return r
}

// edit replaces pairs of strings in the YAML job.
func (r *rig) edit(pairs ...string) { r.Text = strings.NewReplacer(pairs...).Replace(r.Text) }

// add writes an input file. Each row is "k,n,m,minute".
func (r *rig) add(folder string, rows ...string) {
	var b bytes.Buffer
	for _, row := range rows {
		v := strings.Split(row, ",")
		fmt.Fprintf(&b, `{"k":%q,"n":%s,"m":%s,"s":{"x":%[2]s,"y":%[3]s},"at":"2026-01-01T00:%02[4]s:00Z"}`+"\n",
			v[0], v[1], v[2], v[3])
	}
	settled := time.Now().Add(-time.Hour)
	r.Check(os.Chtimes(r.PutNext(folder+"/%04d.jsonl", b.String()), settled, settled))
}

func (r *rig) start(o run.Options) (run.Result, error) {
	if o.Drain || o.UntilIdle {
		return r.startWith(run.Run, o)
	}
	return r.startWith(run.Invoke, o)
}

func (r *rig) startWith(f func(context.Context, *sabot.Job, run.Options) (run.Result, error),
	o run.Options) (run.Result, error) {
	o.Bucket, o.Lanes, r.notices = r.Bucket(), 3, ""
	o.Notice = func(text string) { r.notices += text + "\n" }
	return f(r.Context(), r.Job(), o)
}

func (r *rig) run(rows ...string) run.Result {
	r.Helper()
	if rows != nil {
		r.add("in", rows...)
	}
	res, err := r.start(run.Options{})
	r.Check(err)
	return res
}

// runWithConsent is like run, after an edit that must ask for --allow-state-loss.
func (r *rig) runWithConsent(rows ...string) {
	r.Helper()
	r.add("in", rows...)
	if _, err := r.start(run.Options{}); err == nil || !strings.Contains(err.Error(), "--allow-state-loss") {
		r.Fatalf("the edit has ended with %v, want a refusal", err)
	}
	_, err := r.start(run.Options{AllowStateLoss: true})
	r.Check(err)
}

func (r *rig) drain() {
	r.Helper()
	_, err := r.start(run.Options{Drain: true})
	r.Check(err)
}

// expect compares and deletes the published rows of a folder.
func (r *rig) expect(folder, want string) {
	r.Helper()
	var got []string
	for _, name := range r.Published(folder) {
		b, err := os.ReadFile(name)
		r.Check(errors.Join(err, os.Remove(name)))
		got = append(got, strings.Fields(strings.NewReplacer(",insert", "+", ",delete", "-").Replace(string(b)))[1:]...)
	}
	slices.Sort(got)
	if diff := gocmp.Diff(slices.Sorted(strings.FieldsSeq(want)), got); diff != "" {
		r.Errorf("%s (-want +got):\n%s\n%s", folder, diff, r.notices)
	}
}

func source(name string) string {
	return fmt.Sprintf(`  %s: {event_time: {column: at, max_delay: 1s}, file: {url: DIR/%[1]s, format: jsonl, watch: 1s,
    columns: {k: string, n: int32, m: int64, s: "struct<x: int64, y: int64>", at: timestamp}}}
`, name)
}

// job returns a YAML job whose sink reads the operator z.
func job(operators, sink string) string {
	return "sources:\n" + source("in") + "operators:\n  " + strings.ReplaceAll(operators, "; ", "\n  ") +
		"\nsinks:\n  out: {from: z, " + sink + "}\n"
}

const (
	files   = "file: {url: DIR/out, format: csv}"
	hourly  = "file: {url: DIR/out, format: csv, roll_age: 1h}"
	changes = "file: {url: DIR/out, format: csv, changes: true}"
)

package rollout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
	"github.com/sabot-stream/sabot/run"
)

// rig runs versions of one YAML job in a folder, for which DIR stands.
type rig struct {
	*testing.T
	dir, text, notices string
	files              int
}

func newRig(t *testing.T, text string) *rig {
	t.Parallel()
	r := &rig{T: t, dir: t.TempDir(), text: "job: j\n" + text}
	r.must(errors.Join(os.Mkdir(r.dir+"/in", 0o755), os.Mkdir(r.dir+"/more", 0o755)))
	return r
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// edit replaces pairs of strings in the YAML job.
func (r *rig) edit(pairs ...string) { r.text = strings.NewReplacer(pairs...).Replace(r.text) }

// add writes an input file. Each row is "k,n,m,minute".
func (r *rig) add(folder string, rows ...string) {
	var b bytes.Buffer
	for _, row := range rows {
		v := strings.Split(row, ",")
		fmt.Fprintf(&b, `{"k":%q,"n":%s,"m":%s,"s":{"x":%[2]s,"y":%[3]s},"at":"2026-01-01T00:%02[4]s:00Z"}`+"\n",
			v[0], v[1], v[2], v[3])
	}
	r.files++
	name, settled := fmt.Sprintf("%s/%s/%04d.jsonl", r.dir, folder, r.files), time.Now().Add(-time.Hour)
	r.must(errors.Join(os.WriteFile(name, b.Bytes(), 0o644), os.Chtimes(name, settled, settled)))
}

func (r *rig) start(o run.Options) (run.Result, error) {
	if o.Drain || o.UntilIdle {
		return r.startWith(run.Run, o)
	}
	return r.startWith(run.Invoke, o)
}

func (r *rig) startWith(f func(context.Context, *sabot.Job, run.Options) (run.Result, error),
	o run.Options) (run.Result, error) {
	o.Bucket, o.Lanes, r.notices = r.dir+"/bucket", 3, ""
	o.Notice = func(text string) { r.notices += text + "\n" }
	job := yamljob.Parse("job.yaml", []byte(strings.ReplaceAll(r.text, "DIR", r.dir)), nil, postgres.Connector())
	return f(r.Context(), job, o)
}

func (r *rig) run(rows ...string) run.Result {
	r.Helper()
	if rows != nil {
		r.add("in", rows...)
	}
	res, err := r.start(run.Options{})
	r.must(err)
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
	r.must(err)
}

func (r *rig) drain() {
	r.Helper()
	_, err := r.start(run.Options{Drain: true})
	r.must(err)
}

func (r *rig) outputs(folder string) []string {
	names, err := filepath.Glob(filepath.Join(r.dir, folder, "*.csv"))
	r.must(err)
	return names
}

// expect compares and deletes the published rows of a folder.
func (r *rig) expect(folder, want string) {
	r.Helper()
	var got []string
	for _, name := range r.outputs(folder) {
		b, err := os.ReadFile(name)
		r.must(errors.Join(err, os.Remove(name)))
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

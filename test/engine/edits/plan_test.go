package edits

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/testutil/golden"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
)

// plan runs the command "plan" and returns its output and exit code.
func (r *changeRig) plan(folder string, build func() *sabot.Job, args ...string) string {
	var out, errs bytes.Buffer
	code := run.Command(r.t.Context(), append([]string{"job", "plan", "--bucket", folder}, args...), &out, &errs,
		func(struct{}) *sabot.Job { return build() })
	text := fmt.Sprintf("$ job plan %s\n%s%s[exit %d]\n", strings.Join(args, " "), out.String(), errs.String(), code)
	text = timestamp.ReplaceAllString(text, "TIME")
	return strings.ReplaceAll(stored.ReplaceAllString(text, "up to N rows"), folder, "BUCKET")
}

// The golden file shows the output of plan and plan --diff for changes of every outcome. The
// command only reads.
func TestPlanTranscript(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "bucket")
	r := newChangeRig(t, all)
	h := func(h handles) func() *sabot.Job { return func() *sabot.Job { return r.watching(h) } }
	before := handles{count: true, greatest: true, timer: true}
	var transcript strings.Builder
	run := func(build func() *sabot.Job, args ...string) {
		transcript.WriteString(r.plan(folder, build, args...) + "\n")
	}
	run(h(before))
	run(h(before), "--json")
	run(h(before), "--diff") // the bucket does not exist
	var err error
	if r.bucket, err = bucketurl.Open(t.Context(), folder); err != nil {
		t.Fatal(err)
	}
	defer r.bucket.Close()
	run(h(before), "--diff") // the bucket is empty
	r.until(half, r.watching(before))
	r.drain(r.watching(before))
	nonce := r.manifest().Nonce
	run(h(before), "--diff")
	run(h(handles{count: true, greatest: true, timer: true, places: true}), "--diff")
	run(h(handles{count: true, timer: true}), "--diff")
	run(h(handles{count: true, countAs: "text", timer: true, before: true}), "--diff")
	run(func() *sabot.Job {
		return r.job(func(rows *sabot.Stream) {
			rows.Filter(sabot.Col("v").Gt(3)).KeyBy("by").Window(sabot.Tumbling(time.Hour)).
				Aggregate("hourly", sabot.Sum("v").As("sum")).
				Select(sabot.Col("by").As("key"), sabot.Col("window_start"), sabot.Col("window_end"), sabot.Col("sum")).
				Sink("hours", keeping[total](r, "hours"))
		})
	}, "--diff")
	if r.manifest().Nonce != nonce {
		t.Error("plan --diff has changed the manifest")
	}
	golden.Check(t, filepath.Join("testdata", "plan.golden"),
		checkpointNumber.ReplaceAllString(transcript.String(), "checkpoint N"))

	_, text, _ := strings.Cut(r.plan(folder, h(handles{count: true, timer: true}), "--diff", "--json"), "\n")
	var plain struct {
		Verdict string
		Items   []map[string]string
	}
	if err := json.NewDecoder(strings.NewReader(text)).Decode(&plain); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"kind": "operator", "name": "watch", "part": "value greatest", "outcome": "dropped",
		"reason": "it was removed"}
	listed := slices.ContainsFunc(plain.Items, func(i map[string]string) bool { return maps.Equal(i, want) })
	if plain.Verdict != "loses state" || !listed {
		t.Errorf("%s", text)
	}
}

var (
	checkpointNumber = regexp.MustCompile(`checkpoint \d+`)
	timestamp        = regexp.MustCompile(`\d{4}-[\d-]+T[\d:]+Z`)
)

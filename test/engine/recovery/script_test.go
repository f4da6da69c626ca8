package recovery

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/run"
)

// manifest returns the job's committed manifest.
func manifest(w *runtest.Workspace) *pb.Manifest {
	w.Helper()
	manifest, _, err := checkpoint.Store{Bucket: w.Store(), Paths: checkpoint.NewPaths("j")}.Read(w.Context())
	w.Check(err)
	return manifest
}

func TestReformattingUpdatesOnlyTheStoredScript(t *testing.T) {
	t.Setenv("SHOP_FOLDER", "incoming")
	const script = `create table orders (k text, n bigint) with (connector = 'file', url = 'DIR/${SHOP_FOLDER}/'WATCH);
		create materialized view totals as select k, sum(n) total from orders group by k;`
	const watch = ", watch = '1s'"
	startProcess := func(w *runtest.Workspace) {
		if out := w.Expect("run --until-idle --partitions 1", 0); strings.Contains(out, "changed") {
			w.Errorf("the start says: %s", out)
		}
	}
	for name, c := range map[string]struct {
		watch string
		start func(*runtest.Workspace)
	}{
		"process":  {watch, startProcess},
		"finished": {"", func(w *runtest.Workspace) { w.Expect("run --partitions 1", 0) }},
		"idle invocation": {watch, func(w *runtest.Workspace) {
			_, err := run.Invoke(w.Context(), w.Job(), run.Options{Bucket: w.Bucket(), Partitions: 1})
			w.Check(err)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := runtest.SQLWorkspace(t, strings.Replace(script, "WATCH", c.watch, 1))
			w.Put("incoming/1.csv", "k,n\na,1\n")
			c.start(w)
			before := manifest(w)
			w.Text = strings.Replace(w.Text, "select k,", "SELECT k,\n ", 1) + " -- The totals."
			c.start(w)
			after := manifest(w)
			p, err := checkpoint.PlanOf(after)
			w.Check(err)
			if got, want := p.Script.Text(), strings.ReplaceAll(w.Text, "DIR", w.Dir); got != want {
				t.Errorf("the bucket has the script\n%s\nwant\n%s", got, want)
			}
			if after.Fingerprint != before.Fingerprint || after.Run != before.Run || after.FinishedUs != before.FinishedUs {
				t.Errorf("the job has changed from\n%v\nto\n%v", before, after)
			}
			wantTotals(w, "a=1")
		})
	}
}

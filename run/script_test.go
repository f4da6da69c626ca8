package run

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/startup"
)

// manifest returns the job's committed manifest.
func (w *workspace) manifest() *pb.Manifest {
	w.Helper()
	manifest, _, err := checkpoint.Store{Bucket: w.offline().Bucket, Paths: checkpoint.NewPaths("j")}.Read(w.Context())
	w.check(err)
	return manifest
}

func TestReformattingUpdatesOnlyTheStoredScript(t *testing.T) {
	t.Setenv("SHOP_FOLDER", "incoming")
	const script = `create table orders (k text, n bigint) with (connector = 'file', url = 'DIR/${SHOP_FOLDER}/'WATCH);
		create materialized view totals as select k, sum(n) total from orders group by k;`
	const watch = ", watch = '1s'"
	run := func(w *workspace) {
		if out := w.expect("run --until-idle --partitions 1", 0); strings.Contains(out, "changed") {
			w.Errorf("the start says: %s", out)
		}
	}
	for name, c := range map[string]struct {
		watch string
		start func(*workspace)
	}{
		"process":  {watch, run},
		"finished": {"", func(w *workspace) { w.expect("run --partitions 1", 0) }},
		"idle invocation": {watch, func(w *workspace) {
			_, err := Invoke(w.Context(), w.job(), Options{Bucket: w.bucket(), Partitions: 1})
			w.check(err)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := sqlWorkspace(t, strings.Replace(script, "WATCH", c.watch, 1))
			w.put("incoming/1.csv", "k,n\na,1\n")
			c.start(w)
			before := w.manifest()
			w.text = strings.Replace(w.text, "select k,", "SELECT k,\n ", 1) + " -- The totals."
			c.start(w)
			after := w.manifest()
			p, err := startup.CommittedPlan(after)
			w.check(err)
			if got, want := p.Script.Text(), strings.ReplaceAll(w.text, "DIR", w.dir); got != want {
				t.Errorf("the bucket has the script\n%s\nwant\n%s", got, want)
			}
			if after.Fingerprint != before.Fingerprint || after.Run != before.Run || after.FinishedUs != before.FinishedUs {
				t.Errorf("the job has changed from\n%v\nto\n%v", before, after)
			}
			w.wantTotals("a=1")
		})
	}
}

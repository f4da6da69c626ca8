package rollout

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/run"
)

// parquet converts CSV to a Parquet file in the folder in.
func (r *rig) parquet(csv string) {
	w := &runtest.Workspace{T: r.T, Dir: r.TempDir(),
		Text: "job: c\nsources: {in: {file: DIR/rows.csv}}\nsinks: {out: {from: in, file: DIR/out}}"}
	w.Put("rows.csv", csv)
	_, err := w.RunWith(run.Options{})
	r.Check(err)
	path := w.Published("out")[0]
	r.Check(os.Rename(path, r.Dir+"/in/"+filepath.Base(path)))
}

func TestWatchedParquetGainsAndWidensColumns(t *testing.T) {
	r := newRig(t, "sources: {in: {file: {url: DIR/in, watch: 1s}}}\n"+
		"operators: {z: {from: in, aggregate: {a: sum(n)}}}\nsinks: {out: {from: z, "+changes+"}}")
	r.parquet("n\n1\n2\n")
	r.run()
	r.expect("out", "3+")
	r.parquet("n,m\n0.5,7\n")
	r.edit("sum(n)", "sum(n), b: sum(m)")
	if _, err := r.start(run.Options{}); !strings.Contains(fmt.Sprint(err), "declare the table's columns") {
		t.Errorf("got %v, want advice", err)
	}
	r.edit("watch: 1s", "watch: 1s, columns: {n: float64, m: int64}")
	_, err := r.start(run.Options{AllowStateLoss: true}) // the stored sum is an integer
	r.Check(err)
	r.expect("out", "0.5,7+")
	r.parquet("n\n1\n")
	r.run()
	r.expect("out", "0.5,7- 1.5,7+")
}

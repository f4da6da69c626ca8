package rollout

import (
	"fmt"
	"os"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// manyKeys runs a job over the latest rows of 200 keys, so that an OVER stores marks. Key i
// has n = i and m = -i. The output so far is discarded.
func manyKeys(t *testing.T, operators string) *rig {
	tier.Integration(t)
	r := newRig(t, job(latest+operators, changes))
	var rows []string
	for i := range 200 {
		rows = append(rows, fmt.Sprintf("k%d,%d,%d,1", i, i, -i))
	}
	r.run(rows...)
	for _, name := range r.Published("out") {
		r.Check(os.Remove(name))
	}
	return r
}

// The top is built again from the latest rows, so a retraction finds its row in the new order.
func TestTopOfChangelogChangesItsOrder(t *testing.T) {
	r := manyKeys(t, "p: {from: d, top: {n: 1, by: [n desc]}}; z: {from: p, select: [k, n, m]}")
	r.edit("n desc", "m desc")
	_, err := r.start(run.Options{AllowStateLoss: true}) // the log has the result of the old order
	r.Check(err)
	r.expect("out", "k0,0,0+")
	r.run("k0,0,-5,2")
	r.expect("out", "k0,0,0- k1,1,-1+")
}

// Marks hold accumulators, so an edit must drop them, but that loses nothing.
func TestRunningSumOfChangelogSurvivesEdits(t *testing.T) {
	r := manyKeys(t, "o: {from: d, over: {by: [n]}, aggregate: {t: sum(n)}}; z: {from: o, select: [k, t]}")
	r.run("k199,200,0,2")
	r.expect("out", "k199,19900- k199,19901+")
	r.edit("{t:", "{u: max(n), t:", "[k, t]", "[k, t, u]")
	r.run("k199,201,0,3")
	r.expect("out", "k199,19901,200- k199,19902,201+")
	r.edit("u: max(n)", "u: 'percentile_disc(n, 1)'") // its accumulator is too large for marks
	r.edit("[k, t, u]", "[k, t]")
	r.run("k199,202,0,5")
	r.expect("out", "k199,19902- k199,19903+")
}

// Each set of distinct values has a table of its own, which wider integers can read.
func TestDistinctIntegersSurviveEdits(t *testing.T) {
	tier.Integration(t)
	r := newRig(t, job("z: {from: in, key_by: [k], aggregate: {a: count(distinct n)}}", changes))
	r.run("k,-1,0,1", "k,1,0,1", "k,2,0,1", "k,700,0,1")
	r.expect("out", "k,4+")
	r.edit("{a:", "{b: count(distinct n) filter (where m > 0), a:")
	r.runWithConsent("k,-1,1,2", "k,3,1,2", "k,700,0,2")
	r.expect("out", "k,0,4- k,2,5+")
	r.edit("int32", "int64")
	r.run("k,-1,1,3", "k,2,1,3", "k,1,0,3")
	r.expect("out", "k,2,5- k,3,5+")
}

// A sum of distinct numerics has a table of its own, and no filter in the table of the counts.
func TestDistinctNumericsSurviveEdits(t *testing.T) {
	tier.Integration(t)
	const aggs = "{a: sum(distinct n), b: count(distinct n) filter (where m > 0)}"
	r := newRig(t, job("z: {from: in, key_by: [k], aggregate: "+aggs+"}", changes))
	r.edit("int32", "numeric")
	r.run("k,1.5,1,1", "k,2,0,1")
	r.expect("out", "k,3.5,1+")
	r.edit("{a:", "{c: count(distinct n), a:")
	r.runWithConsent("k,1.5,1,2", "k,4,1,2")
	r.expect("out", "k,0,3.5,1- k,2,7.5,2+")
}

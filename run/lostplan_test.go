package run

import (
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// totalsWithoutInput runs totalsJob, and deletes the input that it has read.
func totalsWithoutInput(t *testing.T) *workspace {
	w := sqlWorkspace(t, totalsJob)
	w.put("in/1.csv", "k,n\na,1\n")
	w.expect("run --until-idle --partitions 1", 0)
	w.check(os.Remove(w.dir + "/in/1.csv"))
	w.put("in/2.csv", "k,n\na,10\n")
	return w
}

func (w *workspace) wantIntact() {
	w.Helper()
	if report, err := checkpoint.Fsck(w.Context(), w.offline().Bucket, "j"); err != nil || !report.OK() {
		w.Fatalf("fsck reports %+v, %v", report, err)
	}
}

func TestProgramSuppliesALostPlan(t *testing.T) {
	w := totalsWithoutInput(t)
	w.check(os.RemoveAll(w.dir + "/bucket/j/plans"))
	w.expect("check", 0, "so the job will write it again")
	w.expect("plan --diff", 0, "can resume")
	if left := w.objects("plans/"); len(left) > 0 {
		t.Fatalf("a dry run has written %q", left)
	}
	w.expect("run --until-idle", 0, "stores it again")
	w.wantTotals("a=11")
	w.wantIntact()
}

func TestEditedJobSurvivesTheLossOfOneCopyOfItsPlan(t *testing.T) {
	tier.Integration(t)
	for _, repair := range []string{"run --until-idle", "recover --yes"} {
		w := totalsWithoutInput(t)
		w.text += "create materialized view zeros as select count(*) from orders where n = 0"
		w.expect("run --until-idle", 0)
		plans := w.objects("plans/")
		if len(plans) != 2 {
			t.Fatalf("the bucket has %q, want the two objects of the last plan", plans)
		}
		w.check(os.Remove(plans[0]))
		w.wantTotals("a=11")
		w.expect(repair, 0)
		w.wantTotals("a=11")
		w.wantIntact()
	}
}

func TestRecoveryOfAPlanThatNobodyHas(t *testing.T) {
	tier.Integration(t)
	for _, saved := range []bool{true, false} {
		w := totalsWithoutInput(t)
		want := "a=10" // it starts over
		if saved {
			w.save("good")
			want = "a=11"
		}
		w.text += " -- Second version."
		w.expect("run --until-idle", 0)
		w.check(os.RemoveAll(w.dir + "/bucket/j/plans"))
		w.text = strings.Replace(w.text, "Second", "Third", 1)
		if said := w.runOrRecover(); !strings.Contains(said, "plan is lost") {
			t.Errorf("the recovery says: %s", said)
		}
		w.wantTotals(want)
	}
}

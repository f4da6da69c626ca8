package recovery

import (
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// totalsWithoutInput runs totalsJob, and deletes the input that it has read.
func totalsWithoutInput(t *testing.T) *runtest.Workspace {
	w := runtest.SQLWorkspace(t, totalsJob)
	w.Put("in/1.csv", "k,n\na,1\n")
	w.Expect("run --until-idle --partitions 1", 0)
	w.Check(os.Remove(w.Dir + "/in/1.csv"))
	w.Put("in/2.csv", "k,n\na,10\n")
	return w
}

func wantIntact(w *runtest.Workspace) {
	w.Helper()
	if report, err := checkpoint.Fsck(w.Context(), w.Store(), "j"); err != nil || !report.OK() {
		w.Fatalf("fsck reports %+v, %v", report, err)
	}
}

func TestProgramSuppliesALostPlan(t *testing.T) {
	w := totalsWithoutInput(t)
	w.Check(os.RemoveAll(w.Dir + "/bucket/j/plans"))
	w.Expect("check", 0, "so the job will write it again")
	w.Expect("plan --diff", 0, "can resume")
	if left := w.Objects("plans/"); len(left) > 0 {
		t.Fatalf("a dry run has written %q", left)
	}
	w.Expect("run --until-idle", 0, "stores it again")
	wantTotals(w, "a=11")
	wantIntact(w)
}

func TestEditedJobSurvivesTheLossOfOneCopyOfItsPlan(t *testing.T) {
	tier.Integration(t)
	for _, repair := range []string{"run --until-idle", "recover --yes"} {
		w := totalsWithoutInput(t)
		w.Text += "create materialized view zeros as select count(*) from orders where n = 0"
		w.Expect("run --until-idle", 0)
		plans := w.Objects("plans/")
		if len(plans) != 2 {
			t.Fatalf("the bucket has %q, want the two objects of the last plan", plans)
		}
		w.Check(os.Remove(plans[0]))
		wantTotals(w, "a=11")
		w.Expect(repair, 0)
		wantTotals(w, "a=11")
		wantIntact(w)
	}
}

func TestRecoveryOfAPlanThatNobodyHas(t *testing.T) {
	tier.Integration(t)
	for _, saved := range []bool{true, false} {
		w := totalsWithoutInput(t)
		want := "a=10" // it starts over
		if saved {
			w.Save("good")
			want = "a=11"
		}
		w.Text += " -- Second version."
		w.Expect("run --until-idle", 0)
		w.Check(os.RemoveAll(w.Dir + "/bucket/j/plans"))
		w.Text = strings.Replace(w.Text, "Second", "Third", 1)
		if said := w.RunOrRecover(); !strings.Contains(said, "plan is lost") {
			t.Errorf("the recovery says: %s", said)
		}
		wantTotals(w, want)
	}
}

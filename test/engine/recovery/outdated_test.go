package recovery

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

func TestOutdatedManifestIsNotResumed(t *testing.T) {
	w := savedTotals(t)
	current := w.Dir + "/bucket/j/CURRENT"
	old, err := os.ReadFile(current)
	w.Check(err)
	w.Expect("run --until-idle", 0)
	w.Check(os.WriteFile(current, old, 0o644))
	w.Put("in/4.csv", "k,n\nc,1000\n")
	w.Expect("plan --diff", 3, runtest.Outdated)
	w.Expect("run --until-idle", 1, runtest.Outdated, "sabot recover")
	w.RunOrRecover()
	wantTotals(w, "a=111", "b=202", "c=1020")
	if got := w.Lines("out"); len(got) != 7 {
		t.Errorf("got the rows %q, want each once", got)
	}
}

func invoke(w *runtest.Workspace) error {
	_, err := run.Invoke(w.Context(), w.Job(), run.Options{Bucket: w.Dir + "/bucket", Lanes: 1})
	return err
}

func TestInvocationDoesNotResumeAnOutdatedManifest(t *testing.T) {
	tier.Integration(t)
	const rounds = 4
	for back := range rounds - 1 {
		w := runtest.SQLWorkspace(t, totalsJob)
		var versions []string
		for i := range rounds {
			w.Put(fmt.Sprintf("in/%d.csv", i), fmt.Sprintf("k,n\na,%d\n", i))
			w.Check(invoke(w))
			versions = append(versions, w.Object("CURRENT"))
		}
		w.Put("bucket/j/CURRENT", versions[back])
		w.Put("in/last.csv", "k,n\na,100\n")
		for range 2 { // the first attempt must leave the proof in place
			err := invoke(w)
			if text := fmt.Sprint(err); !strings.Contains(text, runtest.Outdated) || !strings.Contains(text, "sabot recover") {
				t.Fatalf("version %d: the invocation returns %v", back, err)
			}
		}
		w.Expect("recover --yes", 0, "from the backup of the manifest")
		w.Check(invoke(w))
		wantTotals(w, "a=106")
		w.WantOutput(`{"n":0}`, `{"n":100}`, `{"n":1}`, `{"n":2}`, `{"n":3}`)
	}
}

func TestSavepointDoesNotHideAnOutdatedManifest(t *testing.T) {
	w := savedTotals(t)
	old := w.Object("CURRENT")
	w.Expect("run --until-idle", 0)
	w.Put("bucket/j/CURRENT", old)
	if err := w.Offline().Create(t.Context(), "late", "late"); sabot.KindOf(err) != sabot.Corrupt {
		t.Errorf("creating a savepoint returns %v", err)
	}
	w.Expect("run --until-idle", 1, runtest.Outdated)
}

package edits

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

func TestMessagesHideTheGlobalKey(t *testing.T) {
	w := runtest.NewWorkspace(t, `
sources: {in: {file: {url: DIR/in, watch: 1s, columns: {s: string, n: int64}}}}
operators: {z: {from: in, top: {n: 1, by: [m]}}}
sinks: {out: {from: z, file: {url: DIR/out, changes: true}}}`, map[string]string{"in/a.csv": "s,n\na,1\n"})
	shown := w.Expect("run", 2, `no column "m" among s, n`)
	w.Edit("[m]", "[n]")
	shown += w.Expect("plan", 0, "on a single lane") + w.Expect("preview", 0) + w.Expect("run --until-idle", 0)
	w.Edit("top:", "key_by: [s], top:")
	if shown += w.Expect("run --until-idle", 2, "its key was empty"); strings.Contains(shown, "_all") {
		t.Errorf("the internal key column is shown:\n%s", shown)
	}
}

func TestChangedTypeOfUnusedColumnNeedsNoAdvice(t *testing.T) {
	w := runtest.NewWorkspace(t, `
sources: {in: {file: {url: DIR/in, watch: 1s, columns: {n: int64, m: int64}}}}
operators: {z: {from: in, select: [n]}}
sinks: {out: {from: z, file: {url: DIR/out}}}`, map[string]string{"in/a.csv": "n,m\n1,2\n"})
	w.Expect("run --until-idle", 0)
	w.Edit("m: int64", "m: string")
	if out := w.Expect("run --until-idle", 0); strings.Contains(out, "declare") {
		t.Errorf("the columns are already declared, but the job says:\n%s", out)
	}
}

func TestRefusalDoesNotAdviseOnWaitingRows(t *testing.T) {
	w := runtest.NewWorkspace(t, `
sources: {in: {file: {url: DIR/in, watch: 1s}}}
sinks: {out: {from: in, file: {url: DIR/out, roll_age: 1h}}}`, map[string]string{"in/a.csv": "n\n1\n"})
	const advice = "--drain publishes them now"
	w.Expect("run --until-idle", 0, advice)
	if out := w.Expect("run --until-idle --resnapshot in", 2); strings.Contains(out, advice) {
		t.Errorf("a refused start says:\n%s", out)
	}
}

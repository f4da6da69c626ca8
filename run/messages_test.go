package run

import (
	"strings"
	"testing"
)

func TestRefusalDoesNotAdviseOnWaitingRows(t *testing.T) {
	w := newWorkspace(t, `
sources: {in: {file: {url: DIR/in, watch: 1s}}}
sinks: {out: {from: in, file: {url: DIR/out, roll_age: 1h}}}`, map[string]string{"in/a.csv": "n\n1\n"})
	const advice = "--drain publishes them now"
	w.expect("run --until-idle", 0, advice)
	if out := w.expect("run --until-idle --resnapshot in", 2); strings.Contains(out, advice) {
		t.Errorf("a refused start says:\n%s", out)
	}
}

package lane

import (
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/internal/plan"
)

func TestCopyOfALookupTableIsNotPostponed(t *testing.T) {
	l := &sourceLane{}
	l.gate = &gate{behind: map[string]*atomic.Int64{"looked_up": {}}}
	for table, want := range map[string]bool{"looked_up": false, "other": true} {
		spec := &plan.SourceSpec{Capture: &plan.CaptureSpec{Normalized: true}}
		s := &activeSplit{in: &sourceInput{name: table, spec: spec}}
		s.rows = maxTruncatedRows + 1
		mayBegin := l.clearFunc(s)
		if waits := mayBegin != nil && !mayBegin(); waits != want {
			t.Errorf("the copy of %s waits: %t, want %t", table, waits, want)
		}
	}
}

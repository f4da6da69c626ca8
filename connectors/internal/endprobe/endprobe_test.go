package endprobe

import (
	"testing"
	"time"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestLaterItemsDoNotMoveTheEnd(t *testing.T) {
	p := New()
	p.ProbeEnd()
	probe := p.Begin()
	p.Queued(1)
	p.Answer(probe)
	p.Queued(5)
	if p.ReachedEnd() {
		t.Error("the end is reached before its last item is taken")
	}
	p.Taken()
	if !p.ReachedEnd() {
		t.Error("the probe waits for items that follow its end")
	}
}

func TestEarlierLookupAnswersNoLaterProbe(t *testing.T) {
	p := New()
	p.ProbeEnd()
	first := p.Begin()
	p.ProbeEnd()
	p.Answer(first)
	if p.ReachedEnd() {
		t.Error("a lookup that began before a probe has answered it")
	}
	if err := p.Sleep(t.Context(), time.Hour); err != nil { // the second probe ends it
		t.Fatal(err)
	}
	p.Answer(p.Begin())
	if !p.ReachedEnd() || p.Pending() != 0 {
		t.Error("the second lookup has not answered the probe")
	}
}

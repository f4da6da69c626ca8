package lane

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

type constantLag connectors.Lag

func (l constantLag) Lag() connectors.Lag { return connectors.Lag(l) }

func TestOnlyKnownInputIsABacklog(t *testing.T) {
	unknown := constantLag{Rows: -1, Bytes: -1, Behind: -1}
	for _, c := range []struct {
		name  string
		split connectors.Split
		lag   constantLag
		want  bool
	}{
		{"a file", connectors.Split{Bounded: true, Bytes: 1}, unknown, true},
		{"a generator", connectors.Split{Bounded: true}, unknown, false},
		{"many records", connectors.Split{}, constantLag{Rows: largeStepRows, Behind: -1}, true},
		{"one record with an old timestamp", connectors.Split{}, constantLag{Rows: 1, Behind: time.Hour}, false},
		{"a log that lags", connectors.Split{}, constantLag{Rows: -1, Behind: minBacklogLag}, true},
		{"a busy log", connectors.Split{}, constantLag{Rows: -1, Behind: time.Millisecond}, false},
	} {
		s := &activeSplit{in: &sourceInput{spec: &plan.SourceSpec{}}, split: c.split}
		s.lagger.Store(new(connectors.Lagger(c.lag)))
		if got := s.hasBacklog(); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

// A reader may be waiting for the very commit that its backlog would delay.
func TestAStalledBacklogIsNotReported(t *testing.T) {
	var c catchUp
	began := time.Unix(0, 0)
	later := began.Add(2 * maxStall)
	c.step(began)
	c.stall(began)
	c.stall(later)
	if _, ok := c.age(later); ok {
		t.Error("a stalled backlog is reported")
	}
	c.step(later)
	if age, ok := c.age(later); !ok || age != 2*maxStall {
		t.Errorf("after another step, got the age %s and %t, want %s", age, ok, 2*maxStall)
	}
}

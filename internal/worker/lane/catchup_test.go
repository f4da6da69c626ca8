package lane

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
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

func TestASplitThatKeepsUpKeepsTheInterval(t *testing.T) {
	in := &sourceInput{name: "topic", spec: &plan.SourceSpec{}}
	lagging, live := &activeSplit{in: in, reached: 1}, &activeSplit{in: in, reached: 1}
	lagging.lagger.Store(new(connectors.Lagger(constantLag{Rows: largeStepRows})))
	l := &sourceLane{clock: clock.Real(), inputs: []*sourceInput{in}, splits: []*activeSplit{lagging, live}}
	set := &Set{sources: []*sourceLane{l}, snapshots: newSnapshotter(false, clock.Real(), nil)}
	set.manifest.Store(&pb.Manifest{})
	for _, s := range l.splits {
		l.noteBacklogs([]*activeSplit{s}, true)
		if got := set.Backlogs(time.Now()); len(got) != 1 || set.KeepsInterval() != (s == live) {
			t.Errorf("live: %t; got the backlogs %v, and KeepsInterval is %t", s == live, got, set.KeepsInterval())
		}
	}
}

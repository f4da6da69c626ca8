package lane

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
)

func timedSplit(source string, hidden bool, watermark base.Time) *activeSplit {
	in := &sourceInput{name: source, hidden: hidden, assigners: []*stateless.TimeAssigner{nil}}
	return &activeSplit{in: in, splitState: splitState{watermark: watermark}}
}

// alignedLanes returns a lane for each list of splits.
func alignedLanes(splits ...[]*activeSplit) (lanes []*sourceLane) {
	align := newAligner(len(splits))
	for i, own := range splits {
		l := &sourceLane{splits: own, align: align}
		l.index = i
		l.publishFront()
		lanes = append(lanes, l)
	}
	return lanes
}

// turns returns the sources of a lane's next four reads, with a dash for each wait.
func turns(l *sourceLane) (sources string) {
	for range 4 {
		s, ahead := l.next(time.Unix(0, 0))
		if ahead != nil {
			sources += "-"
			continue
		}
		l.noteTurn(s)
		sources += s.in.name
	}
	return sources
}

func TestSourcesTakeTurns(t *testing.T) {
	files := &sourceInput{name: "f"}
	var splits []*activeSplit
	for range 100 {
		splits = append(splits, &activeSplit{in: files})
	}
	splits = append(splits, &activeSplit{in: &sourceInput{name: "t"}})
	if got := turns(alignedLanes(splits)[0]); got != "ftft" {
		t.Errorf("a lane with many files and a topic reads %q, want %q", got, "ftft")
	}
}

// The source b is read only by a build, and s by a serving result.
func TestBuildsAreAlignedSeparately(t *testing.T) {
	const early, late = base.Time(1), base.Time(1 << 40)
	build := func(at base.Time) *activeSplit { return timedSplit("b", true, at) }
	serving := func(at base.Time) *activeSplit { return timedSplit("s", false, at) }
	for name, c := range map[string]struct {
		own, other []*activeSplit
		want       string
	}{
		"a build in the same lane": {[]*activeSplit{build(early), serving(late)}, nil, "bsbs"},
		"a build in another lane":  {[]*activeSplit{serving(late)}, []*activeSplit{build(early)}, "ssss"},
		"a build that is ahead":    {[]*activeSplit{build(late)}, []*activeSplit{build(early)}, "----"},
		"only the build is ahead":  {[]*activeSplit{build(late), serving(late)}, []*activeSplit{build(early)}, "ssss"},
		"only the result is ahead": {[]*activeSplit{build(late), serving(late)}, []*activeSplit{serving(early)}, "bbbb"},
	} {
		if got := turns(alignedLanes(c.own, c.other)[0]); got != c.want {
			t.Errorf("%s: the lane reads %q, want %q", name, got, c.want)
		}
	}
}

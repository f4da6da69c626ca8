package node

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/coord"
)

func TestAnotherLogDoesNotHideAStandstill(t *testing.T) {
	for name, c := range map[string]struct {
		open       string // the source that is inside a transaction
		lag        time.Duration
		isTimed    bool
		hasLookups bool
		copying    []string
		want       string
	}{
		"quiet":                         {},
		"a recent change":               {lag: time.Second},
		"the other is in a transaction": {open: "busy"},
		"inside a transaction":          {open: "still", isTimed: true, want: "still"},
		"before its first row":          {lag: time.Minute, want: "still"},
		"ahead in event time":           {lag: time.Minute, isTimed: true},
		"waiting for a lookup table":    {lag: time.Minute, hasLookups: true},
		"waiting to be copied":          {lag: time.Minute, copying: []string{"still"}},
	} {
		at := func(position string) *pb.Manifest {
			return &pb.Manifest{Sources: []*pb.Source{
				{Name: "busy", ChangeLog: "a", Splits: []*pb.Split{{Position: position}}},
				{Name: "still", ChangeLog: "b", Splits: []*pb.Split{{Position: "1", HasWatermark: c.isTimed}}},
			}}
		}
		r := reading{first: at("1"), last: at("2"), took: time.Minute}
		r.lags = map[string]coord.SourceLag{"busy": {Since: time.Hour}, "still": {Since: c.lag}}
		r.last.Copying = c.copying
		if c.open != "" {
			r.last.Transaction = &pb.OpenTransaction{Sources: []string{c.open}}
		}
		if got := r.stuckSource(c.hasLookups); got != c.want {
			t.Errorf("%s: the stuck source is %q, want %q", name, got, c.want)
		}
	}
}

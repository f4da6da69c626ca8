package timers

import (
	"math/rand/v2"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
)

func TestSourceWatermark(t *testing.T) {
	source := func(live bool, splits ...Split) Source {
		s := NewSource(live, 5)
		for _, split := range splits {
			s.Add(split)
		}
		return s
	}
	active := Split{Watermark: 20}
	file, shard := Split{Watermark: 30, Ended: true, Bounded: true}, Split{Watermark: 15, Ended: true}
	newer := source(true, file)
	newer.Version++
	for name, c := range map[string]struct {
		own   Source
		peers []Source
		want  base.Time
	}{
		"lowest active split":   {source(true, active, file), nil, 20},
		"unread split":          {source(true, active, Split{Watermark: base.NoTime}), nil, base.NoTime},
		"ended":                 {source(false, file, shard), []Source{source(false, active)}, base.EndOfTime},
		"live without splits":   {source(true), nil, 5},
		"unknown successors":    {source(true, active, shard), nil, 15},
		"follows active peer":   {source(true, file), []Source{source(true, active)}, 20},
		"no active split":       {source(true), []Source{source(true, file)}, 30},
		"peer has newer splits": {source(true), []Source{newer}, base.NoTime},
		"peer has older splits": {newer, []Source{source(true)}, base.NoTime},
	} {
		if got := c.own.Watermark(c.peers...); got != c.want {
			t.Errorf("%s: the watermark is %d, want %d", name, got, c.want)
		}
	}
}

// However the splits are divided among observers, their merged summaries equal one summary of all.
func TestSourceMerge(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		live, reached := r.IntN(2) == 0, base.Time(r.IntN(20))
		all := NewSource(live, reached)
		observers := []Source{all, all, all}
		for range r.IntN(5) {
			split := Split{base.Time(r.IntN(20)), r.IntN(2) == 0, r.IntN(2) == 0, r.IntN(2) == 0}
			all.Add(split)
			observers[r.IntN(3)].Add(split)
		}
		merged := observers[0]
		for _, s := range observers[1:] {
			live, open, lowest, highest := s.Fields()
			merged.Merge(SourceOf(s.Version, live, open, lowest, highest))
		}
		if merged != all {
			t.Fatalf("seed %d: merged %+v, want %+v", seed, merged, all)
		}
	}
}

func TestMergedWatermark(t *testing.T) {
	none, newer := NewSource(true, 5), NewSource(true, 5)
	newer.Version++
	for name, c := range map[string]struct {
		all  []Source
		want base.Time
	}{
		"keyed lanes":       {[]Source{At(7), At(3), At(base.EndOfTime)}, 3},
		"one has not begun": {[]Source{At(7), At(base.NoTime)}, base.NoTime},
		"all have ended":    {[]Source{At(base.EndOfTime), At(base.EndOfTime)}, base.EndOfTime},
		"equal versions":    {[]Source{newer, newer}, 5},
		"versions differ":   {[]Source{none, newer, none}, base.NoTime},
	} {
		for first := range c.all { // barriers arrive in any order
			merged := c.all[first]
			for i := 1; i < len(c.all); i++ {
				merged.Merge(c.all[(first+i)%len(c.all)])
			}
			if got := merged.Watermark(); got != c.want {
				t.Errorf("%s, from summary %d: the watermark is %d, want %d", name, first, got, c.want)
			}
		}
	}
}

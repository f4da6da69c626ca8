package timers

import (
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
	active, idle := Split{Watermark: 20}, Split{Watermark: 10, Idle: true}
	file, shard := Split{Watermark: 30, Ended: true, Bounded: true}, Split{Watermark: 15, Ended: true}
	newer := source(true, file)
	newer.Version++
	for name, c := range map[string]struct {
		own   Source
		peers []Source
		want  base.Time
	}{
		"lowest active split":   {source(true, active, idle, file), nil, 20},
		"unread split":          {source(true, active, Split{Watermark: base.NoTime}), nil, base.NoTime},
		"ended":                 {source(false, file, shard), []Source{source(false, active)}, base.EndOfTime},
		"idle is not ended":     {source(false, idle), nil, 10},
		"live without splits":   {source(true), nil, 5},
		"unknown successors":    {source(true, active, shard), nil, 15},
		"follows active peer":   {source(true, file), []Source{source(true, active)}, 20},
		"no active split":       {source(true, idle), []Source{source(true, file)}, 30},
		"peer has newer splits": {source(true), []Source{newer}, base.NoTime},
		"peer has older splits": {newer, []Source{source(true)}, base.NoTime},
	} {
		if got := c.own.Watermark(c.peers...); got != c.want {
			t.Errorf("%s: the watermark is %d, want %d", name, got, c.want)
		}
	}
}

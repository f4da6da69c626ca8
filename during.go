package sabot

import (
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// During keeps each row in the result while the wall clock is at or after the timestamp column from, and
// before the timestamp column until. A null bound is no bound. The output is a changelog without event
// time, in which rows come and go as time passes. A row stays in state, under the given name, until its
// period is over. Each bound that passes reads all rows of its key, so few rows should share a key.
func (k *Keyed) During(name, from, until string) *Stream {
	const stamp = "now()"
	begun, unfinished := Col(from).Le(Col(stamp)), Col(stamp).Lt(Col(until))
	spec := plan.DuringSpec{Stamp: stamp, Watches: []plan.Watch{{Value: begun}, {Value: unfinished}}}
	spec.Where = new(plan.Coalesce(begun, true).And(plan.Coalesce(unfinished, true)))
	rows := k.stream.Add(plan.Cast(nil, types.TimestampTZ).As(stamp))
	out, n := rows.KeyBy(k.columns()...).stream.then(plan.KindDuring, name, nil)
	n.During = &spec
	out.job().requireName(n, "During")
	return out.Drop(stamp)
}

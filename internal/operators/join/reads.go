package join

import "github.com/sabot-stream/sabot/objstate"

// AddReads implements operator.KeyReader. It names the tables that prefetch reads.
func (j *join) AddReads(in int, p *objstate.Prefetch) {
	watchesPresence := j.matchesByKey && j.sides[1-in].dependsOnMatch
	if me := j.state[in]; me.unique || (me.existenceOnly && !me.expiry.window) || watchesPresence {
		p.AddOrdered(me.ordered)
	}
	p.AddOrdered(j.state[1-in].ordered)
}

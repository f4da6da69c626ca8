package arrange

import "github.com/sabot-stream/sabot/objstate"

// AddReads implements operator.KeyReader. The side that changes is read only by findFlips.
func (j *sharedJoin) AddReads(in int, p *objstate.Prefetch) {
	j.connect()
	if in == 0 || emitsPairs(j.how) {
		p.AddOrdered(j.sides[1-in].rows)
	}
	if j.needsFlips(in) {
		p.AddOrdered(j.sides[in].rows)
	}
}

// AddReads implements operator.KeyReader. A change of the dimension is only written.
func (j *deltaJoin) AddReads(in int, p *objstate.Prefetch) {
	if in == 0 {
		p.AddOrdered(j.rows)
	}
}

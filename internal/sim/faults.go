package sim

import "github.com/sabot-stream/sabot/checkpoint/pb"

// delivery is the outcome of a request or message.
type delivery int

const (
	delivered    delivery = iota // it is delivered
	lost                         // it never arrives
	responseLost                 // it takes effect, but the response is lost
	late                         // it takes effect some time later
	conflict                     // it is refused with a 409
	duplicated                   // it is delivered now and again later
)

// overrides holds a scenario's scripted decisions. A nil function keeps the default behavior.
type overrides struct {
	commit   func(j *job, body []byte) delivery          // for conditional writes
	put      func(j *job, key string) delivery           // for other writes
	report   func(c *coordinator, r *pb.Report) delivery // for reports to a coordinator
	rows     func(k *worker) bool                        // reports whether a worker may read rows now
	publish  func(k *worker) bool                        // reports whether a worker may publish now
	compact  func(k *worker, t *pb.CompactionTask) bool
	holdLate bool // delayed requests and reports wait until the scenario delivers them
}

func (j *job) commitDelivery(body []byte) delivery {
	switch {
	case j.overrides.commit != nil:
		return j.overrides.commit(j, body)
	case j.outageUntil > j.step, j.fault(15):
		return lost // a 5xx, a 429 or a dropped request
	case j.fault(15):
		return late
	case j.fault(25):
		return conflict
	case j.fault(12):
		return responseLost
	}
	return delivered
}

func (j *job) putDelivery(key string) delivery {
	switch {
	case j.overrides.put != nil:
		return j.overrides.put(j, key)
	case j.outageUntil > j.step, j.fault(30):
		return lost
	case j.fault(30):
		return responseLost
	}
	return delivered
}

func (c *coordinator) reportDelivery(r *pb.Report) delivery {
	switch {
	case c.j.overrides.report != nil:
		return c.j.overrides.report(c, r)
	case c.j.fault(25):
		return lost
	case c.j.fault(25):
		return duplicated
	case c.j.fault(25):
		return late
	}
	return delivered
}

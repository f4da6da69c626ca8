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
	commit  func(j *job, body []byte) delivery          // for conditional writes
	put     func(j *job, key string) delivery           // for other writes
	report  func(c *coordinator, r *pb.Report) delivery // for reports to a coordinator
	notice  func(n *pb.Notice) delivery                 // for notices to a coordinator
	rows    func(k *worker) bool                        // reports whether a worker may read rows now
	publish func(k *worker) bool                        // reports whether a worker may publish now
	compact func(k *worker, t *pb.CompactionTask) bool
	adopt   func(g *group, lane int) bool // reports whether a lane may adopt new splits now

	holdLate      bool // delayed requests and messages wait until the scenario delivers them
	holdInput     bool // keyed stages take no rows from other groups
	holdListings  bool // no splits are discovered
	holdCredits   bool // source stages get no credits back
	holdWatermark bool // barriers carry no watermark, as during a replay of dead letters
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
	case j.fault(60):
		return late
	case j.fault(30):
		return duplicated
	}
	return delivered
}

// messageDelivery decides the fate of a report or notice, and returns its kind for the statistics.
func (c *coordinator) messageDelivery(m *pb.FromWorker) (kind string, d delivery) {
	j, r, n, rarity := c.j, m.GetReport(), m.GetNotice(), 25
	switch {
	case r != nil && j.overrides.report != nil:
		return "reports", j.overrides.report(c, r)
	case n != nil && j.overrides.notice != nil:
		return "notices", j.overrides.notice(n)
	case r != nil:
		kind = "reports"
	case n != nil:
		kind, rarity = "notices", 80
	default:
		return "", delivered
	}
	switch {
	case j.fault(rarity):
		return kind, lost
	case j.fault(20):
		return kind, duplicated
	case j.fault(rarity):
		return kind, late
	}
	return kind, delivered
}

// spoil deletes or damages a shuffle object.
func (j *job) spoil(key string, remove bool) {
	body, _, err := j.bucket.Get(j.ctx(), key)
	if err != nil || j.shuffles[key].spoiled {
		return
	}
	j.shuffles[key].spoiled = true
	_ = j.bucket.Delete(j.ctx(), key) // mem.Bucket does not fail
	if !remove {
		rows := decode(body)
		for i := range rows { // other rows of the same keys, which only the checksum detects
			rows[i] = rowOf(rows[i].split(), (rows[i].index()+4)%splitRows)
		}
		_ = j.bucket.Put(j.ctx(), key, encode(rows))
	}
}

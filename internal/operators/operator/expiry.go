package operator

import (
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/timers"
)

// KeyFinisher is implemented by operators in which rows may wait for later rows of their key.
type KeyFinisher interface {
	// FinishKeys emits the results of some keys as if their input had ended, and cancels their
	// timers. The watermark has passed all their rows. The caller then deletes their state.
	FinishKeys(hashes []uint64, keys rowkey.Column, out Collector) error
}

// KeyExpiry applies plan.Node.TTL to an operator with RowType.ForgetsKeys. It deletes all state of
// a key that has had no row for that long, and retracts nothing. The operator takes no part in
// this, unless it is a Flusher or a KeyFinisher.
//
// KeyExpiry adds two tables to the operator's store: the time of each key's last row, and one timer
// for each key. Rows do not move the timer. If it fires too early, it is set again, so a busy key
// costs one timer per TTL, and an edit of the TTL leaves both tables valid.
type KeyExpiry struct {
	op     Operator
	store  *objstate.Store
	keys   *objstate.Keys
	timers *objstate.Timers
	ttl    base.Time
	clock  func() time.Time // nil if the TTL is in event time

	watermark base.Time // the highest so far, other than base.EndOfTime
	// unflushed is a lower bound on the last use of the keys whose changes the operator may buffer.
	unflushed base.Time

	all   Selection
	slots []uint32
}

// The kinds of the tables of a KeyExpiry, which are also the suffixes of their names.
const (
	lastUseTable = "last-use"
	expiryTable  = "expiry"
)

// clockSteps is the number of steps into which a TTL in processing time is divided. Each step may
// wake an idle job, and cause a checkpoint.
const clockSteps = 16

// TTLClock returns the clock in which the TTL of a node with these inputs is measured.
func TTLClock(in []RowType) plan.TimeDomain {
	clock := plan.ByProcessingTime
	for _, t := range in {
		if t.Timed && !t.IsStalled {
			clock = plan.ByEventTime
		} else if t.Size() != plan.BoundedByEnd { // it would hold the watermark back forever
			return plan.ByProcessingTime
		}
	}
	return clock
}

// expiryClock is TTLClock for a node that forgets keys.
func expiryClock(n *Node) plan.TimeDomain {
	if top := n.Spec.Top; top != nil && top.OfIDs {
		return plan.ByProcessingTime
	}
	return TTLClock(n.In)
}

func lastUseSchema(n *Node) segment.Schema {
	return segment.Schema{{Name: LastUse(expiryClock(n)), Type: types.Int64}}
}

// ExpiryTables describes the tables that NewKeyExpiry adds, if any.
func ExpiryTables(n *Node) []*pb.Table {
	if !n.Out.ForgetsKeys {
		return nil
	}
	used := TableOf(n, lastUseTable, lastUseTable, "times of last use")
	used.Columns = ColumnsOf(lastUseSchema(n))
	due := TableOf(n, expiryTable, expiryTable, "times of expiry")
	due.Timers = []*pb.Timer{{Name: "expiry", ProcessingTime: expiryClock(n) == plan.ByProcessingTime}}
	due.Needs = used.Name
	return []*pb.Table{used, due}
}

// IsExpiryTable reports whether t is a result of ExpiryTables.
func IsExpiryTable(t *pb.Table) bool { return t.Kind == lastUseTable || t.Kind == expiryTable }

// ViewExpiry returns the decoder for a result of ExpiryTables.
func ViewExpiry(t *pb.Table) *View {
	if t.Kind == expiryTable {
		return (&StoredTable{Table: t}).ViewTimers()
	}
	return &View{
		Values: []arrow.Field{{Name: "used", Type: types.TimestampTZ}},
		Rows:   ValueRows{Cols: []int{0}, TTLs: []TTLView{{Col: -1}}},
	}
}

// NewKeyExpiry returns nil unless the node forgets keys. op must have been opened in the same lane.
func NewKeyExpiry(n *Node, op Operator, lane Lane) *KeyExpiry {
	if !n.Out.ForgetsKeys {
		return nil
	}
	e := &KeyExpiry{
		op:        op,
		store:     lane.Store,
		keys:      lane.Store.Keys(),
		ttl:       base.Time(n.Spec.TTL.Microseconds()),
		watermark: base.NoTime,
		unflushed: base.EndOfTime,
	}
	e.keys.Values(objstate.Spec{Name: n.Spec.Name + "." + lastUseTable, Schema: lastUseSchema(n)})
	// Event-time timers would all expire at the end of input, but the input may resume.
	e.timers = e.keys.Timers(n.Spec.Name+"."+expiryTable, true)
	if expiryClock(n) == plan.ByProcessingTime {
		e.clock = lane.Now
	} else if w := lane.Store.Watermark(); w != base.EndOfTime {
		e.watermark = w
	}
	return e
}

// Touch records the use of the keys of b. It must precede Operator.Batch, and borrows b.
func (e *KeyExpiry) Touch(b *batch.Batch, out Collector) error {
	now := e.watermark // a late row counts from its arrival
	if e.clock != nil {
		now = base.TimeOf(e.clock())
		// The lane ticks only after a batch, which may be the first after a long downtime.
		if err := e.Tick(now, out); err != nil {
			return err
		}
		step := max(1, e.ttl/clockSteps)
		now += step - now%step
	}
	rows := e.all.Of(b)
	e.slots = e.keys.Slots(b.Hashes, b.Keys, rows, e.slots)
	used := e.keys.Cols[0].Ints
	for k, slot := range e.slots {
		at := now
		if e.clock == nil {
			at = max(at, base.Time(b.Times[rows[k]]))
		}
		e.unflushed = min(e.unflushed, at)
		if !e.keys.Has(slot) {
			e.timers.Set(timers.Timer{At: AddSaturating(at, e.ttl), Slot: slot})
		} else if int64(at) <= used[slot] {
			continue
		}
		e.keys.TouchOne(slot)
		used[slot] = int64(at)
	}
	return nil
}

// Watermark must follow Operator.Watermark, which emits the rows that have waited for w.
func (e *KeyExpiry) Watermark(w base.Time, out Collector) error {
	if e.clock != nil || w == base.EndOfTime {
		return nil
	}
	e.watermark = w
	return e.expire(w, out)
}

// Ticks reports whether the TTL is in processing time. Only then is e a Ticker.
func (e *KeyExpiry) Ticks() bool { return e.clock != nil }

// NextTick implements Ticker.
func (e *KeyExpiry) NextTick() (at base.Time, ok bool) {
	at, ok = e.timers.Next()
	return AddSaturating(at, 1), ok
}

// Tick implements Ticker.
func (e *KeyExpiry) Tick(now base.Time, out Collector) error { return e.expire(now, out) }

// expire forgets the keys whose TTL has ended before now, in groups that fit into memory.
func (e *KeyExpiry) expire(now base.Time, out Collector) error {
	size := min(EvictEvery, e.store.RowBudget()/16)
	for {
		var hashes []uint64
		var keys rowkey.Column
		fired, lastUse := int64(0), base.NoTime
		for ; fired < size; fired++ {
			t, ok := e.timers.Pop(now)
			if !ok {
				break
			}
			used := base.Time(e.keys.Cols[0].Ints[t.Slot])
			if t.At = AddSaturating(used, e.ttl); t.At >= now {
				e.timers.Set(t)
				continue
			}
			hashes, keys = e.keys.AppendKey(t.Slot, hashes, keys)
			lastUse = max(lastUse, used)
			e.keys.Delete(t.Slot)
		}
		if len(hashes) > 0 {
			if err := e.forget(hashes, keys, lastUse, out); err != nil {
				return err
			}
		}
		if fired < size {
			return nil
		}
		if err := e.keys.Reclaim(); err != nil {
			return err
		}
	}
}

// forget emits the rows that the operator holds back for some keys, and deletes their state.
func (e *KeyExpiry) forget(hashes []uint64, keys rowkey.Column, lastUse base.Time, out Collector) error {
	// Keys expire all the time. A flush for each would defeat the buffering of changes.
	if f, ok := e.op.(Flusher); ok && lastUse >= e.unflushed {
		if err := f.Flush(out); err != nil {
			return err
		}
		e.unflushed = base.EndOfTime
	}
	if f, ok := e.op.(KeyFinisher); ok {
		if err := f.FinishKeys(hashes, keys, out); err != nil {
			return err
		}
	}
	return e.keys.PurgeOthers(hashes, keys)
}

package process

import (
	"iter"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/timers"
)

// batchEntries implements udf.Entries for the keys in batched.slots.
//
// The TTL applies to a key's whole state, so its entries have no times of their own, and no compaction can drop
// them. A key with entries has a timer that deletes them instead.
type batchEntries struct {
	x      *batched
	cell   *mapCell[string, string]
	expiry uint8 // the ID of that timer
}

func (e *batchEntries) find(key int, name string) uint32 {
	c := e.cell
	c.suffix = c.encode(c.suffix[:0], name)
	return c.Find(e.x.slots[key], c.suffix)
}

// Get implements udf.Entries.
func (e *batchEntries) Get(key int, name string) (value string, ok bool) {
	row := e.find(key, name)
	if row == objstate.NoSlot {
		return "", false
	}
	return (*e.cell.values)[row], true
}

// WithPrefix implements udf.Entries.
func (e *batchEntries) WithPrefix(key int, prefix string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for row := range e.cell.Of(e.x.slots[key]) {
			name := e.cell.decode(e.cell.Suffix(row))
			if strings.HasPrefix(name, prefix) && !yield(name, (*e.cell.values)[row]) {
				return
			}
		}
	}
}

// Put implements udf.Entries.
func (e *batchEntries) Put(key int, name, value string) {
	c := e.cell
	c.suffix = c.encode(c.suffix[:0], name)
	row := c.entries.Put(e.x.slots[key], c.suffix)
	(*c.values)[row] = value
}

// Delete implements udf.Entries.
func (e *batchEntries) Delete(key int, name string) {
	if row := e.find(key, name); row != objstate.NoSlot {
		e.cell.Delete(row)
	}
}

func (e *batchEntries) clear(slot uint32) {
	for row := range e.cell.Of(slot) {
		e.cell.Delete(row)
	}
}

// scheduleExpiry makes sure that a key with entries has a timer after the end of its TTL. The time is a multiple of
// the TTL, so that most calls set the same timer.
func (e *batchEntries) scheduleExpiry(slot uint32) {
	ttl := e.x.state.ttl.length
	if ttl == 0 || e.cell.Count(slot) == 0 {
		return
	}
	end := operator.AddSaturating(base.Time(e.x.state.used(slot)), ttl)
	e.x.timers.Set(timers.Timer{At: operator.AddSaturating(end-end%ttl, ttl), Slot: slot, ID: e.expiry})
}

// expire handles some timers of scheduleExpiry. All earlier timers of their keys must have fired.
func (e *batchEntries) expire(due []timers.Timer) {
	state := e.x.state
	for _, t := range due {
		switch {
		case !state.has(t.Slot):
			e.clear(t.Slot)
		case state.ttl.length > 0 && state.ttl.expired(state.used(t.Slot), t.At):
			e.clear(t.Slot)
			e.x.p.keys.Clear(t.Slot, state.col)
		default: // An edit may have extended the TTL.
			e.scheduleExpiry(t.Slot)
		}
	}
}

package objstate

import (
	"bytes"
	"math"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Changes collects writes that an Ordered table is to get later. They are sorted once, and that run is both
// the operator's input and the table's next run. Until then, cursors see the old version of the table, so
// an operator can compare both versions without storing either.
//
// A snapshot lacks the changes, so the operator must apply them before a barrier.
type Changes struct {
	// Cols holds the values of the rows that Add returns, with the schema Spec.Columns.
	Cols []Column

	o    *Ordered
	log  rowLog
	runs spine
	// discarded is indexed by the row numbers of the run that Apply visits. It is empty if all rows
	// are kept.
	discarded []bool
}

// Changes returns an empty buffer for the table, which counts against the store's memory limit.
func (o *Ordered) Changes() *Changes {
	c := &Changes{o: o, log: newRowLog(o.spec)}
	c.Cols = c.log.Cols[:c.log.values]
	o.changes = append(o.changes, c)
	return c
}

// Add is like Runs.Add. The row is valid until the next call of Len.
func (c *Changes) Add(hash uint64, key, suffix []byte, n int64) (row uint32) {
	row = c.log.add(hash, key, suffix, segment.Add)
	c.Cols[0].Ints[row] = n
	return row
}

// Len returns an upper bound on the number of changed rows.
func (c *Changes) Len() int {
	if c.log.Len() >= logRows {
		c.sealLog(maxChangeRuns)
	}
	rows, _ := c.runs.size()
	return rows + c.log.Len()
}

// maxChangeRuns is the number of runs that may wait for one merge. Nothing reads them before Apply,
// and merging them in pairs would copy each row several times.
const maxChangeRuns = 16

// sealLog turns the log into a run, and merges all runs if they exceed a number.
func (c *Changes) sealLog(most int) {
	if x := c.log.sort(c.o.runs.rules); x.rows > 0 && !c.runs.extend(x) {
		c.runs = append(c.runs, merge{out: x})
	}
	if len(c.runs) > most {
		c.runs.mergeFrom(0)
		c.runs.work(c.o.runs.rules, math.MaxInt)
	}
}

// KeyChanges is the net changes of one key, in the order of their suffixes.
type KeyChanges struct {
	Slot   uint32
	c      *Changes
	rows   stretch
	prefix int // the length of a key without its suffix
}

// Len returns the number of changed rows, which is at least 1.
func (k *KeyChanges) Len() int { return k.rows.len() }

// At returns the suffix of change i, and the difference in its count. The suffix must not be modified.
func (k *KeyChanges) At(i int) (suffix []byte, n int64) {
	h := k.hit(i)
	return h.key()[k.prefix:], h.count
}

func (k *KeyChanges) hit(i int) hit {
	b := &k.rows.blocks[k.rows.blockOf(k.rows.from+i)]
	index := k.rows.from + i - b.start
	return hit{rows: b.rows, count: b.rows.Cols[0].Ints[index], index: uint32(index)}
}

// Row copies the values of change i to a new row of the table's Cols. No cursor returns that row, and it
// cannot be changed.
func (k *KeyChanges) Row(i int) (row uint32) {
	o, h := k.c.o, k.hit(i)
	row = o.rows.add(NoSlot, h.key()[k.prefix:])
	o.list(row)
	o.checkedOut += int64(1 + o.rows.copyValues(row, &h)/budgetedWidth)
	return row
}

// Discard keeps change i from being written to the table.
func (k *KeyChanges) Discard(i int) {
	c, number := k.c, k.rows.from+i
	if number >= len(c.discarded) {
		c.discarded = extend(c.discarded, number+1)
	}
	c.discarded[number] = true
}

// Apply passes the changed keys to visit, some at a time and in hash order, and then writes the
// changes to the table. The slots and rows of one call are valid only during that call, which may
// delete rows of its keys but must not add any. The operator must not hold any other slot.
func (c *Changes) Apply(visit func(keys []KeyChanges) error) error {
	o := c.o
	c.sealLog(1)
	if len(c.runs) == 0 {
		return nil
	}
	o.k.begin()
	all := c.runs[0].out
	c.runs, c.discarded = nil, nil
	var keys []KeyChanges
	for rest := all.within(0, 1<<32); rest.len() > 0; keys = keys[:0] {
		for rest.len() > 0 && int64(len(keys)) < min(stepKeys/4, o.k.s.RowBudget()) {
			keys = append(keys, c.takeKey(&rest))
		}
		if err := visit(keys); err != nil {
			return err
		}
		o.k.endStep()
	}
	o.seal()
	o.runs.push(c.withoutDiscarded(all))
	return nil
}

// withoutDiscarded returns the rest of the run that Apply has visited.
func (c *Changes) withoutDiscarded(all run) (kept run) {
	if len(c.discarded) == 0 {
		return all
	}
	m := borrowMerger()
	defer returnMerger(m)
	for i := range all.blocks {
		b := &all.blocks[i]
		for at := b.from; at < len(b.hashes); at++ {
			if number := b.start + at; number >= len(c.discarded) || !c.discarded[number] {
				m.AddHashed(b.rows, at, b.hashes[at:at+1])
			}
		}
	}
	m.EndInput()
	c.o.runs.rules.appendResult(&kept, m, all.bytes/int64(max(all.rows, blockRows/16)))
	return kept
}

// takeKey removes the rows of the first key from a stretch.
func (c *Changes) takeKey(rest *stretch) KeyChanges {
	for rest.blocks[0].end() <= rest.from {
		rest.blocks = rest.blocks[1:]
	}
	b := &rest.blocks[0]
	first := b.rows.Key(rest.from - b.start)
	key, _ := c.o.runs.splitKey(first)
	own := stretch{rest.blocks, rest.from, rest.from}
	for at := range rest.blocks {
		b := &rest.blocks[at]
		for own.to < b.end() && bytes.HasPrefix(b.rows.Key(own.to-b.start), first[:4+len(key)]) {
			own.to++
		}
		if own.to < b.end() {
			own.blocks = rest.blocks[:at+1]
			break
		}
	}
	rest.from = own.to
	slot, _ := c.o.k.addUnloaded(rowkey.HashOf(key), key)
	return KeyChanges{Slot: slot, c: c, rows: own, prefix: 4 + len(key)}
}

func (c *Changes) usage() usage {
	_, n := c.runs.size()
	return c.log.usage().add(usage{allocated: n, live: n, uncommitted: n})
}

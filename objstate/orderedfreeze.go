package objstate

import (
	"slices"

	"github.com/sabot-stream/sabot/objstate/segment"
)

// flights tracks the changes of a partial Ordered table that are frozen but not committed. Several
// snapshots may be in flight, and a relative row must know which of its changes the segments include.
type flights struct {
	queue        []flight // oldest first
	started      uint32   // number of flights so far
	landed       uint32   // number of those that are committed
	rowsInFlight int

	frozenIn []uint32 // by row: number of the last flight that has the row, counted from 1
	sent     []int64  // by relative row: the part of its count that is in flight
}

// flight lists the rows of one freeze.
type flight struct {
	snapshot uint64
	rows     []frozenRow
}

type frozenRow struct {
	row   uint32
	delta int64 // the merge operand, if the row was relative
}

// track resets the state of a new row of a table with the given capacity.
func (f *flights) track(row uint32, capacity int) {
	if capacity > len(f.frozenIn) {
		f.frozenIn, f.sent = extend(f.frozenIn, capacity), extend(f.sent, capacity)
	}
	if int(row) < capacity {
		f.frozenIn[row], f.sent[row] = 0, 0
	}
}

func (f *flights) inFlight(row uint32) bool {
	return int(row) < len(f.frozenIn) && f.frozenIn[row] > f.landed
}

// freeze hands the changes since the last barrier to f.
func (o *Ordered) freeze(f *Frame) {
	t, counts := o.t, o.Cols[0].Ints
	t.finishCopy()
	o.onCommit(f.committed)
	// Puts are copied later, like the rows of other tables. Merge operands are copied now, because their
	// counts differ from those in the table.
	var frozen []frozenRow
	var operands, deleted []uint32
	puts := t.dirty[:0]
	for _, row := range t.dirty {
		flags := t.flags[row]
		if flags&flagDirty == 0 { // it was freed, or is listed twice
			continue
		}
		t.flags[row] &^= flagDirty
		delta := int64(0)
		switch {
		case flags&rowRelative != 0:
			delta = counts[row] - o.sent[row]
			if delta != 0 {
				operands = append(operands, row)
			}
		case counts[row] != 0:
			t.flags[row] |= flagStored
			puts = append(puts, row)
		case flags&flagStored != 0:
			deleted = append(deleted, row)
		}
		if o.k.partial {
			frozen = append(frozen, frozenRow{row, delta})
		}
	}
	if len(deleted) > 0 { // reserve for the other rows too, because each reservation copies the frame
		f.reserve(len(deleted)+len(operands)+len(puts), 4+t.keyLength(deleted))
	}
	for rows := range slices.Chunk(deleted, WarmRows) {
		t.Warm(rows)
		for _, row := range rows {
			o.freezeTombstone(f, row)
		}
	}
	o.freezeOperands(f, operands)
	if e := o.expiring; e != nil && e.external != nil {
		f.external = e.external.Freeze()
	}
	t.dirty = puts
	if len(puts) > 0 {
		t.copyLater(f, nil, 0)
	}
	if len(frozen) > 0 {
		o.started++
		o.queue = append(o.queue, flight{f.snapshot, frozen})
		o.rowsInFlight += len(frozen)
		for _, x := range frozen {
			o.frozenIn[x.row] = o.started
		}
	}
}

func (o *Ordered) freezeTombstone(f *Frame, row uint32) {
	hash, key, suffix := o.t.expanded(row)
	at := int64(0)
	if f.timed {
		at = int64(SuffixTime(suffix))
	}
	f.delete(hash, key, suffix, at)
	o.t.flags[row] &^= flagStored
	if o.t.flags[row]&rowDetached != 0 {
		f.repeats = true // the suffix may have a new row
		o.k.unref(o.Owner(row))
		o.t.remove(row)
	}
}

// freezeOperands copies relative rows, with the part of their counts that no snapshot has yet.
func (o *Ordered) freezeOperands(f *Frame, rows []uint32) {
	if len(rows) == 0 {
		return
	}
	first := f.rows.Len()
	f.reserve(len(rows), 4+o.t.keyLength(rows))
	f.puts(o.t, rows, nil, 0)
	for i, row := range rows {
		f.rows.Ops[first+i] = segment.Add
		f.rows.Cols[0].Ints[first+i] -= o.sent[row]
		o.sent[row] = o.Count(row)
	}
}

// onCommit ends the flights up to the given snapshot. The segments now include their merge operands,
// which therefore leave the counts of the rows that are still relative.
func (o *Ordered) onCommit(committed uint64) {
	counts := o.Cols[0].Ints
	for len(o.queue) > 0 && o.queue[0].snapshot <= committed {
		for _, x := range o.queue[0].rows {
			if o.t.flags[x.row]&rowRelative != 0 {
				counts[x.row] -= x.delta
				o.sent[x.row] -= x.delta
			}
			if counts[x.row] == 0 {
				o.list(x.row)
			}
		}
		o.landed++
		o.rowsInFlight -= len(o.queue[0].rows)
		o.queue[0] = flight{}
		o.queue = o.queue[1:]
	}
}

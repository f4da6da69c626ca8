package over

import (
	"bytes"
	"sort"

	"github.com/sabot-stream/sabot/objstate"
)

// change is a row whose number of copies has changed since it was emitted. Copies are added and
// removed at the end of their run, which affects the fewest rows.
type change struct {
	point    // before the first copy that only one version has
	entry    uint32
	was, now int64
}

// reader iterates over the copies of a key's rows. The table has the new version of the rows, and
// the old version is that without the changes.
type reader struct {
	u       *updating
	cursor  objstate.Cursor
	taken   bool     // the row at the cursor has been returned or skipped
	changes []change // the changes after entry, which the reader undoes

	entry        uint32 // NoSlot at the end
	copy, copies int64
}

// read returns a reader at the first row after a point, which must not be the end. It undoes the
// given changes, which must be sorted.
func (u *updating) read(slot uint32, at point, undo []change) reader {
	return u.readFrom(u.sorted.Seek(slot, at.suffix), at, undo)
}

// readFrom is read for a cursor that is at the point's suffix.
func (u *updating) readFrom(c objstate.Cursor, at point, undo []change) reader {
	passed := sort.Search(len(undo), func(i int) bool { return bytes.Compare(undo[i].suffix, at.suffix) >= 0 })
	r := reader{u: u, cursor: c, changes: undo[passed:]}
	r.nextEntry()
	if at.copy > 0 && r.valid() && bytes.Equal(r.point().suffix, at.suffix) {
		r.copy = at.copy
		if r.copy >= r.copies {
			r.nextEntry()
		}
	}
	return r
}

// readBackward returns a reader of the new version at the last row before a point, which must not be
// at either end. The reader supports prev instead of next.
func (u *updating) readBackward(slot uint32, at point) reader {
	if at.copy > 0 {
		if r := u.read(slot, point{suffix: at.suffix}, nil); r.valid() && bytes.Equal(r.point().suffix, at.suffix) {
			r.copy = min(at.copy, r.copies) - 1
			return r
		}
	}
	r := reader{u: u, cursor: u.sorted.SeekBefore(slot, at.suffix)}
	r.takeLastCopy()
	return r
}

func (r *reader) valid() bool { return r.entry != objstate.NoSlot }

// point returns the point before the current row. Its suffix is valid until the reader moves.
func (r *reader) point() point {
	if !r.valid() {
		return endPoint()
	}
	return point{r.u.sorted.Suffix(r.entry), r.copy}
}

func (r *reader) next() {
	r.u.work++
	r.copy++
	if r.copy >= r.copies {
		r.nextEntry()
	}
}

func (r *reader) nextEntry() {
	for r.copy, r.copies = 0, 0; r.copies == 0; {
		if r.taken {
			r.cursor.Next()
		}
		r.taken = false
		switch {
		case r.atDeletedRow():
			r.entry = r.changes[0].entry
		case r.cursor.Valid():
			r.entry, r.taken = r.cursor.Row(), true
			r.copies = r.u.sorted.Count(r.entry)
		default:
			r.entry = objstate.NoSlot
			return
		}
		if len(r.changes) > 0 && r.changes[0].entry == r.entry {
			r.copies, r.changes = r.changes[0].was, r.changes[1:]
		}
	}
}

// atDeletedRow reports whether the next row is one that only the old version has.
func (r *reader) atDeletedRow() bool {
	if len(r.changes) == 0 || r.changes[0].now > 0 {
		return false
	}
	return !r.cursor.Valid() || bytes.Compare(r.changes[0].suffix, r.u.sorted.Suffix(r.cursor.Row())) < 0
}

func (r *reader) prev() {
	r.u.work++
	if r.copy > 0 {
		r.copy--
		return
	}
	r.cursor.Prev()
	r.takeLastCopy()
}

func (r *reader) takeLastCopy() {
	r.entry = objstate.NoSlot
	if r.cursor.Valid() {
		r.entry = r.cursor.Row()
		r.copy = r.u.sorted.Count(r.entry) - 1
	}
}

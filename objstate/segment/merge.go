package segment

import (
	"bytes"
	"slices"
	"sort"
)

// Merge yields the newest version of each row in key order, including tombstones, and folds merge
// operands into it. The cursors must be unused, and ordered oldest first.
func Merge(cursors []*Cursor, yield func(rows *Rows, i int) error) error {
	return merge(cursors, func(window []position) error {
		for _, p := range window {
			if err := yield(cursors[p.input].rows, int(p.row)); err != nil {
				return err
			}
		}
		return nil
	})
}

// Run is the range [From,To) of Rows, in which no row is shadowed by a newer version. It is valid
// only during the callback that receives it.
type Run struct {
	Rows     *Rows
	From, To int

	whole *Cursor // set if the run covers the cursor's entire current block
}

// maxGatherBytes is the size of a row up to which an extra copy costs less than a run of its own.
const maxGatherBytes = 512

// MergeRuns is like Merge, but yields runs of rows. If the inputs interleave, it gathers their rows
// column by column into one run. All cursors must have the same schema.
func MergeRuns(cursors []*Cursor, yield func(Run) error) error {
	if len(cursors) == 0 {
		return nil
	}
	gathered := New(cursors[0].want)
	return merge(cursors, func(window []position) error {
		// Only the last run of a window can be an entire block, which the writer may copy.
		last := lastRun(window)
		rows := cursors[window[last].input].rows
		if last > 0 && rows.Bytes() <= maxGatherBytes*int64(rows.Len()) {
			if len(window)-last < rows.Len() {
				last = len(window)
			}
			gathered.interleave(cursors, window[:last])
			if err := yield(Run{Rows: gathered, To: last}); err != nil {
				return err
			}
			window = window[last:]
		}
		for len(window) > 0 {
			n := 1
			for n < len(window) && window[n].follows(window[n-1]) {
				n++
			}
			if err := yield(cursors[window[0].input].runOf(int(window[0].row), n)); err != nil {
				return err
			}
			window = window[n:]
		}
		return nil
	})
}

// lastRun returns the start of the longest suffix of a window whose rows are adjacent in one input.
func lastRun(window []position) int {
	i := len(window) - 1
	for i > 0 && window[i].follows(window[i-1]) {
		i--
	}
	return i
}

// runOf returns n rows of the current block.
func (c *Cursor) runOf(from, n int) Run {
	x := Run{Rows: c.rows, From: from, To: from + n}
	if n == c.at.Rows && !c.folded {
		x.whole = c
	}
	return x
}

// position identifies a row in the current block of an input.
type position struct{ hash, input, row uint32 }

func (p position) follows(q position) bool { return p.input == q.input && p.row == q.row+1 }

// merger is a vectorized k-way merge. It advances by windows: the unread rows of all inputs, up to
// the nearest end of a block. A window needs no further block, and has all versions of its keys.
type merger struct {
	cursors       []*Cursor
	window, spare []position
}

// merge calls take with the result of each window, which is never empty.
func merge(cursors []*Cursor, take func(window []position) error) error {
	m := merger{cursors: cursors}
	for {
		last, err := m.lastKey()
		if err != nil || last == nil {
			return err
		}
		// Newer inputs tend to be smaller, so this order moves the fewest positions.
		m.window = m.window[:0]
		for input := range slices.Backward(cursors) {
			if err := m.addOlder(input, last); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(cursors, func(c *Cursor) bool { return c.operands }) {
			m.window = slices.DeleteFunc(m.window, m.cancelled)
		}
		if len(m.window) == 0 {
			continue
		}
		if err := take(m.window); err != nil {
			return err
		}
	}
}

// lastKey returns the last key of the next window, or nil if all inputs are exhausted.
func (m *merger) lastKey() (last []byte, err error) {
	for _, c := range m.cursors {
		ok, err := c.fill()
		if err != nil {
			return nil, err
		}
		if !ok {
			continue
		}
		if key := c.rows.Key(c.rows.Len() - 1); last == nil || less(key, last) {
			last = key
		}
	}
	return last, nil
}

// addOlder reads an input up to the key last, and merges these rows with the window, whose rows must
// all be newer.
func (m *merger) addOlder(input int, last []byte) error {
	c, newer := m.cursors[input], len(m.window)
	if c.rows == nil {
		return nil
	}
	rows, from := c.rows, c.i
	// The search relies on sorted keys. The first condition ensures progress even in a malformed block.
	if n := rows.Len(); from == n || !less(last, rows.Key(n-1)) {
		c.i = n
	} else {
		c.i += sort.Search(n-from, func(i int) bool { return less(last, rows.Key(from+i)) })
	}
	for i, at := range rows.KeyOffsets[from:c.i] {
		m.window = append(m.window, position{hash32(rows.KeyBytes[at:]), uint32(input), uint32(from + i)})
	}
	if newer == 0 || newer == len(m.window) {
		return nil
	}
	both, out := m.window, slices.Grow(m.spare[:0], len(m.window))
	i, j := 0, newer
	for i < newer && j < len(both) {
		order := int64(both[j].hash) - int64(both[i].hash)
		if order == 0 {
			order = int64(bytes.Compare(m.key(both[j]), m.key(both[i])))
		}
		if order == 0 {
			if err := m.fold(both[i], both[j]); err != nil {
				return err
			}
			out = append(out, both[i])
			i, j = i+1, j+1
			continue
		}
		// Hashes are random, so a branch on their order would be mispredicted half of the time.
		olderFirst := int(uint64(order) >> 63)
		out = append(out, both[i+(j-i)&-olderFirst])
		i, j = i+1-olderFirst, j+olderFirst
	}
	m.window, m.spare = append(append(out, both[i:newer]...), both[j:]...), both
	return nil
}

func (m *merger) key(p position) []byte { return m.cursors[p.input].rows.Key(int(p.row)) }

// fold combines a row with the next older version of its key.
func (m *merger) fold(newer, older position) error {
	c, old := m.cursors[newer.input], m.cursors[older.input].decoded
	if c.decoded.Ops[newer.row] != Add {
		return nil
	}
	if !old.hasCounts() {
		return corrupt("a merge operand follows a row without a count")
	}
	c.decoded.Fold(int(newer.row), old.Ops[older.row], old.Cols[0].Ints[older.row])
	c.folded = true
	return nil
}

// cancelled reports whether a row is the sum of merge operands that cancel out.
func (m *merger) cancelled(p position) bool {
	r := m.cursors[p.input].decoded
	return r.Ops[p.row] == Add && r.Cols[0].Ints[p.row] == 0
}

// interleave replaces the rows of r with the rows at the given positions.
func (r *Rows) interleave(from []*Cursor, window []position) {
	r.Reset()
	for _, p := range window {
		rows := from[p.input].rows
		r.KeyBytes = append(r.KeyBytes, rows.Key(int(p.row))...)
		r.KeyOffsets = append(r.KeyOffsets, uint32(len(r.KeyBytes)))
		r.Ops = append(r.Ops, rows.Ops[p.row])
	}
	for k := range r.Cols {
		r.Cols[k].interleave(from, k, window)
	}
}

// interleave fills an empty column from column k of the inputs.
func (c *Column) interleave(from []*Cursor, k int, window []position) {
	of := func(p position) *Column { return &from[p.input].rows.Cols[k] }
	if slices.ContainsFunc(from, func(x *Cursor) bool { return x.rows != nil && x.rows.Cols[k].Valid != nil }) {
		c.Valid = make([]bool, len(window))
		for i, p := range window {
			c.Valid[i] = !of(p).IsNull(int(p.row))
		}
	}
	switch {
	case c.Floats != nil:
		for _, p := range window {
			c.Floats = append(c.Floats, of(p).Floats[p.row])
		}
	case c.Bools != nil:
		for _, p := range window {
			c.Bools = append(c.Bools, of(p).Bools[p.row])
		}
	case c.Offsets != nil:
		for _, p := range window {
			c.Bytes = append(c.Bytes, of(p).String(int(p.row))...)
			c.Offsets = append(c.Offsets, uint32(len(c.Bytes)))
		}
	default:
		ints := slices.Grow(c.Ints, len(window))[:len(window)]
		for i, p := range window {
			ints[i] = of(p).Ints[p.row]
		}
		c.Ints = ints
	}
}

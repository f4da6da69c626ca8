package segment

import (
	"bytes"
	"slices"
	"sort"
)

// Merge yields the newest version of each row in key order, including tombstones, and folds merge
// operands into it. The cursors must be unused, and ordered oldest first.
func Merge(cursors []*Cursor, yield func(rows *Rows, i int) error) error {
	m := cursorMerge{cursors: cursors}
	return m.run(func(window []Position) error {
		for _, p := range window {
			if err := yield(m.Block(p), int(p.Row)); err != nil {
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
	m, gathered := cursorMerge{cursors: cursors}, New(cursors[0].want)
	return m.run(func(window []Position) error {
		// Only the last run of a window can be an entire block, which the writer may copy.
		last := lastRun(window)
		rows := m.Block(window[last])
		if last > 0 && rows.Bytes() <= maxGatherBytes*int64(rows.Len()) {
			if len(window)-last < rows.Len() {
				last = len(window)
			}
			m.Gather(gathered, window[:last])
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
			if err := yield(m.cursorAt(window[0]).runOf(int(window[0].Row), n)); err != nil {
				return err
			}
			window = window[n:]
		}
		return nil
	})
}

// lastRun returns the start of the longest suffix of a window whose rows are adjacent in one input.
func lastRun(window []Position) int {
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

// cursorMerge is a vectorized k-way merge of segments. It advances by windows: the unread rows of all
// cursors, up to the nearest end of a block. A window needs no further block, and has all versions of
// its keys.
type cursorMerge struct {
	Merger
	cursors []*Cursor
	inputs  []*Cursor // parallel to Merger.blocks
	begun   []*Cursor // in no particular order
	waiting []*Cursor // the lazy cursors that have read nothing, ordered by their first keys
}

// cursorAt returns the cursor whose current block has the row at a position.
func (m *cursorMerge) cursorAt(p Position) *Cursor { return m.inputs[p.block] }

// run calls take with the result of each window, which is never empty.
func (m *cursorMerge) run(take func(window []Position) error) error {
	for _, c := range m.cursors {
		if c.isLazy && !c.requests.Done() {
			m.waiting = append(m.waiting, c)
		} else {
			m.begun = append(m.begun, c)
		}
	}
	slices.SortFunc(m.waiting, func(a, b *Cursor) int { return bytes.Compare(a.requests.First(), b.requests.First()) })
	for {
		last, err := m.lastKey()
		if err != nil || last == nil {
			return err
		}
		m.Reset()
		m.inputs = m.inputs[:0]
		for _, c := range slices.Backward(m.cursors) {
			m.addUpTo(c, last)
		}
		if m.err != nil {
			return m.err
		}
		window := m.Result(false)
		m.finishFolding(window)
		if len(window) == 0 {
			continue
		}
		if err := take(window); err != nil {
			return err
		}
	}
}

// lastKey returns the last key of the next window, or nil if all inputs are exhausted.
func (m *cursorMerge) lastKey() (last []byte, err error) {
	for i := 0; i < len(m.begun) || m.beginNext(last); i++ {
		c := m.begun[i]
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

// beginNext adds the first waiting cursor to m.begun, and returns true, if it may have keys up to last. A nil last
// stands for no limit.
func (m *cursorMerge) beginNext(last []byte) bool {
	if len(m.waiting) == 0 || (last != nil && less(last, m.waiting[0].requests.First())) {
		return false
	}
	m.begun, m.waiting = append(m.begun, m.waiting[0]), m.waiting[1:]
	return true
}

// addUpTo reads a cursor up to the key last, and adds these rows as the next older input.
func (m *cursorMerge) addUpTo(c *Cursor, last []byte) {
	if c.rows == nil {
		return
	}
	rows, from := c.decoded, c.i // the projected rows may lack the counts
	// The search relies on sorted keys. The first condition ensures progress even in a malformed block.
	if n := rows.Len(); from == n || !less(last, rows.Key(n-1)) {
		c.i = n
	} else {
		c.i += sort.Search(n-from, func(i int) bool { return less(last, rows.Key(from+i)) })
	}
	m.Add(rows, from, c.i)
	m.EndInput()
	m.inputs = append(m.inputs, c)
}

// finishFolding stores the folded rows in their blocks, and makes the positions refer to the
// projected rows.
func (m *cursorMerge) finishFolding(window []Position) {
	for i := 0; i < len(window) && len(m.sums) > 0; i++ {
		if p := &window[i]; p.sum > 0 {
			m.writeBack(*p)
			m.cursorAt(*p).folded, p.sum = true, 0
		}
	}
	for i, c := range m.inputs {
		m.blocks[i] = c.rows
	}
}

package segment

import (
	"bytes"
	"slices"
)

// Cursor iterates in key order over the rows of a segment within a hash32 range, reading several
// blocks ahead. A new Cursor is positioned before the first row.
type Cursor struct {
	r        *Reader
	lo, hi   uint64
	from, to int    // blocks still to be decoded
	run      []byte // read-ahead buffer
	first    int64  // offset of run in the segment
	bytes    int64  // size of a request
	want     Schema // output schema
	dec      *Decoder
	at       BlockInfo // current block
	stored   []byte    // encoded bytes of the current block
	folded   bool      // the rows of the current block differ from stored
	decoded  *Rows     // the rows with the segment's own columns; shares its memory with rows
	rows     *Rows
	i        int
}

// Cursor returns a cursor over [lo,hi) that reads about runBytes per request. Rows are converted to
// the schema want; see Project.
func (r *Reader) Cursor(want Schema, lo, hi uint64, runBytes int64) *Cursor {
	from, to := r.within(lo, hi)
	return &Cursor{r: r, lo: lo, hi: hi, from: from, to: to, bytes: runBytes, want: want, dec: new(Decoder)}
}

// scanReadAhead is the request size of Scan.
const scanReadAhead = 4 << 20

// Scan passes the rows whose hash32 is in [lo,hi) to fn, one block at a time in key order. fn takes
// ownership of the rows.
func (r *Reader) Scan(lo, hi uint64, fn func(*Rows) error) error {
	for c := r.Cursor(r.schema, lo, hi, scanReadAhead); c.from < c.to; c.dec = new(Decoder) {
		err := c.block()
		if err == nil && c.rows.Len() > 0 {
			err = fn(c.rows)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Next moves to the next row. It returns false if there is none.
func (c *Cursor) Next() (bool, error) {
	c.i++
	for c.rows == nil || c.i >= c.rows.Len() {
		if c.from == c.to {
			return false, nil
		}
		if err := c.block(); err != nil {
			return false, err
		}
		c.i = 0
	}
	return true, nil
}

// block decodes the next block, and fetches more blocks if necessary.
func (c *Cursor) block() error {
	b := c.r.blocks[c.from]
	if b.end() > c.first+int64(len(c.run)) {
		end := c.from + 1
		for end < c.to && c.r.blocks[end].end()-b.Offset <= c.bytes {
			end++
		}
		run, err := c.r.get(b.Offset, c.r.blocks[end-1].end()-b.Offset)
		if err != nil {
			return err
		}
		c.run, c.first = run, b.Offset
	}
	c.at, c.stored = b, c.run[b.Offset-c.first:b.end()-c.first]
	rows, err := c.dec.Decode(c.r, c.from, c.stored)
	if err != nil {
		return err
	}
	c.from++
	c.decoded, c.folded = rows.within(c.lo, c.hi), false
	if !c.decoded.hasCounts() && slices.Contains(c.decoded.Ops, Add) {
		return corrupt("block %d has a merge operand, but no column of counts", c.from-1)
	}
	c.rows, err = Project(c.decoded, c.r.schema, c.want)
	return err
}

func (r *Rows) hasCounts() bool { return len(r.Cols) > 0 && r.Cols[0].Ints != nil }

// fold combines the current row with the current row of a cursor over an older segment.
func (c *Cursor) fold(older *Cursor) error {
	if c.rows.Ops[c.i] != Add {
		return nil
	}
	if !older.decoded.hasCounts() {
		return corrupt("a merge operand follows a row without a count")
	}
	c.decoded.Fold(c.i, older.rows.Ops[older.i], older.decoded.Cols[0].Ints[older.i])
	c.folded = true
	return nil
}

// cancelled reports whether the current row is the sum of merge operands that cancel out.
func (c *Cursor) cancelled() bool { return c.rows.Ops[c.i] == Add && c.decoded.Cols[0].Ints[c.i] == 0 }

// Row returns the current row, which is row i of rows. It is valid until the next call to Next.
func (c *Cursor) Row() (rows *Rows, i int) { return c.rows, c.i }

func (c *Cursor) key() []byte { return c.rows.Key(c.i) }

// Run is the range [From,To) of Rows, in which no row is shadowed by a newer version. It is valid
// only during the callback that receives it.
type Run struct {
	Rows     *Rows
	From, To int

	whole *Cursor // set if the run covers the cursor's entire current block
}

// runTo returns the rows from the current one up to row to, exclusive.
func (c *Cursor) runTo(to int) Run {
	x := Run{Rows: c.rows, From: c.i, To: to}
	if c.i == 0 && to == c.at.Rows && !c.folded {
		x.whole = c
	}
	return x
}

// Merge yields the newest version of each row in key order, including tombstones, and folds merge
// operands into it. The cursors must be unused, and ordered oldest first.
func Merge(cursors []*Cursor, yield func(rows *Rows, i int) error) error {
	return merge(cursors, func(c *Cursor, to int) error {
		for ; c.i < to; c.i++ {
			if err := yield(c.rows, c.i); err != nil {
				return err
			}
		}
		return nil
	})
}

// MergeRuns is like Merge, but yields runs: rows that are adjacent in both their segment and the
// result.
func MergeRuns(cursors []*Cursor, yield func(Run) error) error {
	return merge(cursors, func(c *Cursor, to int) error {
		if err := yield(c.runTo(to)); err != nil {
			return err
		}
		c.i = to
		return nil
	})
}

// input is one input of a k-way merge.
type input struct {
	*Cursor
	age  int
	hash uint32 // of its current key
}

// before orders inputs by their current key, and newest first for equal keys.
func (a *input) before(b *input) bool {
	if a.hash != b.hash {
		return a.hash < b.hash
	}
	if c := bytes.Compare(a.key(), b.key()); c != 0 {
		return c < 0
	}
	return a.age > b.age
}

// merge calls take for each run of the result, with a cursor positioned at the start of the run and
// the index of its end.
func merge(cursors []*Cursor, take func(c *Cursor, to int) error) error {
	// Keep the unexhausted inputs sorted by their current row. They are too few to need a heap.
	live := make([]*input, 0, len(cursors))
	place := func(in *input) {
		in.hash = hash32(in.key())
		live = append(live, in)
		k := len(live) - 1
		for ; k > 0 && in.before(live[k-1]); k-- {
			live[k] = live[k-1]
		}
		live[k] = in
	}
	next := func(in *input) error { // advances a cursor that is not in live, and inserts it
		ok, err := in.Next()
		if err == nil && ok {
			place(in)
		}
		return err
	}
	for age, c := range cursors {
		if err := next(&input{Cursor: c, age: age}); err != nil {
			return err
		}
	}
	for len(live) > 0 {
		// The first input has the newest version of its key. Skip the versions that it shadows.
		first := live[0]
		for len(live) > 1 && live[1].hash == first.hash && bytes.Equal(live[1].key(), first.key()) {
			old := live[1]
			live = append(live[:1], live[2:]...)
			if err := first.fold(old.Cursor); err != nil {
				return err
			}
			if err := next(old); err != nil {
				return err
			}
		}
		if first.cancelled() {
			live = append(live[:0], live[1:]...)
			if err := next(first); err != nil {
				return err
			}
			continue
		}
		// Its run extends to the next row of any other cursor.
		to := first.rows.Len()
		if len(live) > 1 {
			to = first.until(live[1])
		}
		live = append(live[:0], live[1:]...)
		if err := take(first.Cursor, to); err != nil {
			return err
		}
		first.i = to - 1
		if err := next(first); err != nil {
			return err
		}
	}
	return nil
}

// until returns the index of the next row in a's block whose key is at least b's current key.
func (a *input) until(b *input) int {
	rows, n, key := a.rows, a.rows.Len(), b.key()
	before := func(i int) bool {
		k := rows.Key(i)
		if h := hash32(k); h != b.hash {
			return h < b.hash
		}
		return bytes.Compare(k, key) < 0
	}
	i := a.i + 1
	if i < n && before(n-1) { // the inputs often do not overlap
		return n
	}
	for i < n && before(i) {
		i++
	}
	return i
}

package segment

import "slices"

// Cursor iterates in key order over the rows of a segment within a hash32 range, reading several
// blocks ahead.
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
	operands bool      // the current block has merge operands
	decoded  *Rows     // the rows with the segment's own columns; shares its memory with rows
	rows     *Rows
	i        int // the first unread row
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

// fill decodes blocks until one has unread rows. It returns false if there are none.
func (c *Cursor) fill() (bool, error) {
	for c.rows == nil || c.i == c.rows.Len() {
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
	c.operands = slices.Contains(c.decoded.Ops, Add)
	if c.operands && !c.decoded.hasCounts() {
		return corrupt("block %d has a merge operand, but no column of counts", c.from-1)
	}
	c.rows, err = Project(c.decoded, c.r.schema, c.want)
	return err
}

func (r *Rows) hasCounts() bool { return len(r.Cols) > 0 && r.Cols[0].Ints != nil }

package segment

import "slices"

// Cursor iterates in key order over the rows of a segment within a hash32 range, reading several
// blocks with each request.
type Cursor struct {
	r        *Reader
	lo, hi   uint64
	from, to int    // blocks still to be decoded
	run      []byte // the blocks of the last request
	first    int64  // offset of run in the segment
	requests Requests
	want     Schema // output schema
	dec      *Decoder
	at       BlockInfo // current block
	stored   []byte    // encoded bytes of the current block
	folded   bool      // the rows of the current block differ from stored
	decoded  *Rows     // the rows with the segment's own columns; shares its memory with rows
	rows     *Rows
	i        int  // the first unread row
	isLazy   bool // see SetLazy
}

// Cursor returns a cursor over [lo,hi) that reads about runBytes per request. Rows are converted to
// the schema want; see Project.
func (r *Reader) Cursor(want Schema, lo, hi uint64, runBytes int64) *Cursor {
	q := r.Requests(lo, hi, runBytes)
	return &Cursor{r: r, lo: lo, hi: hi, from: q.from, to: q.to, requests: q, want: want, dec: new(Decoder)}
}

// LargeBlock is the size in bytes from which a block is worth a check of the available memory. Only
// a large row makes a block this large.
const LargeBlock = 1 << 20

// SetReserve makes the cursor call reserve before it decodes a large block, with the bytes that it
// is about to allocate, but at least 1. An error of reserve ends the read.
func (c *Cursor) SetReserve(reserve func(bytes int64) error) { c.dec.reserve = reserve }

// SetLazy makes a merge read the cursor's first block only when it reaches the keys of that block. A sorted run
// of many segments then takes the memory of one. The source should read ahead, or each segment costs a round trip.
func (c *Cursor) SetLazy() { c.isLazy = true }

// Requests iterates over the byte ranges that a Cursor reads.
type Requests struct {
	blocks   Index
	from, to int // blocks that are left
	bytes    int64
}

// Requests returns the reads of a Cursor with the same arguments, so that they can be sent ahead of it.
func (r *Reader) Requests(lo, hi uint64, runBytes int64) Requests {
	from, to := r.within(lo, hi)
	return Requests{blocks: r.blocks, from: from, to: to, bytes: runBytes}
}

// Done reports whether no request is left.
func (q *Requests) Done() bool { return q.from == q.to }

// First returns a lower bound of the keys in the next request, which must exist.
func (q *Requests) First() []byte { return q.blocks.First(q.from) }

// Next removes the next request, which must exist, and returns its range within the segment.
func (q *Requests) Next() (off, n int64) {
	off = q.blocks.At(q.from).Offset
	q.from++
	for q.from < q.to && q.blocks.At(q.from).end()-off <= q.bytes {
		q.from++
	}
	return off, q.blocks.At(q.from-1).end() - off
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

// fill decodes blocks until one has unread rows. If there are none, it frees the buffers and returns false.
func (c *Cursor) fill() (bool, error) {
	for c.rows == nil || c.i == c.rows.Len() {
		if c.from == c.to {
			c.run, c.stored, c.dec, c.decoded, c.rows = nil, nil, nil, nil, nil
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
	b := c.r.blocks.At(c.from)
	if b.end() > c.first+int64(len(c.run)) {
		run, err := c.r.get(c.requests.Next())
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

// retracts reports whether row i lowers the count of an older version.
func (r *Rows) retracts(i int) bool { return r.Ops[i] == Add && r.hasCounts() && r.Cols[0].Ints[i] < 0 }

package segment

import (
	"encoding/binary"
	"math"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Keys is a zero-copy view of the sorted keys of a block.
type Keys struct {
	bytes   []byte
	offsets []byte // n+1 little-endian uint32s, or nil for fixed-width keys
	width   int
	n       int
}

// Len returns the number of keys.
func (k *Keys) Len() int { return k.n }

// At returns key i. The key is empty only if the block is malformed.
func (k *Keys) At(i int) []byte {
	if k.offsets == nil {
		return k.bytes[i*k.width : (i+1)*k.width : (i+1)*k.width]
	}
	from, to := binary.LittleEndian.Uint32(k.offsets[4*i:]), binary.LittleEndian.Uint32(k.offsets[4*i+4:])
	if from > to || int64(to) > int64(len(k.bytes)) {
		return nil
	}
	return k.bytes[from:to:to]
}

// Search returns the first index, at or after from, whose key has a hash32 of at least hash.
func (k *Keys) Search(hash uint32, from int) int {
	lo, hi := from, k.n
	for lo < hi {
		if m := int(uint(lo+hi) >> 1); k.hash(m) < hash {
			lo = m + 1
		} else {
			hi = m
		}
	}
	return lo
}

func (k *Keys) hash(i int) uint32 {
	if key := k.At(i); len(key) >= 4 {
		return hash32(key)
	}
	return 0
}

// Seek opens block i of r from its encoded bytes b, and decodes only the keys. Pick may then be
// called once to materialize selected rows, which for a few rows is much cheaper than Decode. The
// keys may alias b, and are valid until the next call to Seek or Decode.
func (d *Decoder) Seek(r *Reader, i int, b []byte) (keys *Keys, err error) {
	defer guard("a block", &err)
	x, err := d.open(r, i, b)
	if err != nil {
		return nil, err
	}
	d.schema, d.keys = r.schema, Keys{n: x.rows}
	fixed := x.fixed(r.schema)
	x.next()
	if !fixed {
		d.keys.offsets = x.sized(4 * (x.rows + 1))
	}
	d.keys.bytes = x.next()
	if fixed {
		d.keys.width = len(d.keys.bytes) / max(1, x.rows)
	}
	if x.err != nil || (fixed && d.keys.width < 4) {
		return nil, corrupt("block %d: %w", i, errBuffer)
	}
	d.seek = x
	return &d.keys, nil
}

// Pick decodes the given rows of the block opened by Seek. The result is valid as long as the keys.
func (d *Decoder) Pick(rows []int) (out *Rows, err error) {
	defer guard("a block", &err)
	x, r := &d.seek, &d.picked
	if len(r.Cols) != len(d.schema) {
		r.Cols = make([]Column, len(d.schema))
	}
	r.KeyOffsets, r.KeyBytes, r.Ops = append(r.KeyOffsets[:0], 0), r.KeyBytes[:0], r.Ops[:0]
	for _, i := range rows {
		key := d.keys.At(i)
		if len(key) < 4 {
			return nil, corrupt("a block: %w", errBuffer)
		}
		r.KeyBytes = append(r.KeyBytes, key...)
		r.KeyOffsets = append(r.KeyOffsets, uint32(len(r.KeyBytes)))
	}
	// Consume the remaining buffers in order, starting with the unused bitmap of the op column.
	x.partial = len(rows) <= maxPartial
	x.next()
	ops := x.lazyBuffer()
	for _, i := range rows {
		op := Op(ops.at(i, i+1, 1)[0])
		if op > Add {
			x.fail()
		}
		r.Ops = append(r.Ops, op)
	}
	for i, f := range d.schema {
		x.pick(types.LayoutOf(f.Type), &r.Cols[i], rows)
	}
	// Buffer errors are sticky and yield placeholder values, so one check covers all columns.
	if x.err != nil {
		return nil, corrupt("a block: %w", x.err)
	}
	return r, nil
}

// maxPartial is the number of rows up to which decompressing ranges beats decompressing whole
// buffers.
const maxPartial = 4

// lazyBuffer gives random access to a buffer that may still be compressed.
type lazyBuffer struct {
	x   *blockDecoder
	raw []byte
	tmp *[]byte
	all []byte // decompressed content, unless x.partial is set
}

// lazyBuffer returns the next buffer.
func (x *blockDecoder) lazyBuffer() (p lazyBuffer) {
	p.x = x
	if x.partial {
		p.raw, p.tmp = x.raw()
	} else {
		p.all = x.next()
	}
	return p
}

func (p *lazyBuffer) empty() bool { return len(p.raw) == 0 && len(p.all) == 0 }

// at returns values [i,j) of the buffer, each width bytes long. They are valid until the next call.
func (p *lazyBuffer) at(i, j, width int) []byte {
	from, to := i*width, j*width
	b := p.all
	if p.x.partial && p.tmp != nil {
		var err error
		if b, err = decompressRange(p.x.codec, p.raw, from, to, p.tmp); err == nil {
			return b
		}
		b = nil
	}
	if to > len(b) {
		p.x.fail()
		return make([]byte, 8) // a placeholder; Pick will return the error
	}
	return b[from:to]
}

// pick decodes the given rows of the next column.
func (x *blockDecoder) pick(k types.Layout, c *Column, rows []int) {
	c.init(k)
	valid := c.Valid
	c.Valid = nil
	if bits := x.lazyBuffer(); !bits.empty() {
		c.Valid = reuse(valid, len(rows))
		for k, i := range rows {
			c.Valid[k] = bits.bit(i)
		}
	}
	b := x.lazyBuffer()
	switch k {
	case types.Int:
		c.Ints = reuse(c.Ints, len(rows))
		for k, i := range rows {
			c.Ints[k] = int64(binary.LittleEndian.Uint64(b.at(i, i+1, 8)))
		}
	case types.Float:
		c.Floats = reuse(c.Floats, len(rows))
		for k, i := range rows {
			c.Floats[k] = math.Float64frombits(binary.LittleEndian.Uint64(b.at(i, i+1, 8)))
		}
	case types.Bool:
		c.Bools = reuse(c.Bools, len(rows))
		for k, i := range rows {
			c.Bools[k] = b.bit(i)
		}
	case types.Bytes:
		x.pickBytes(c, rows, b)
	}
}

// pickBytes decodes the given rows of a variable-length column.
func (x *blockDecoder) pickBytes(c *Column, rows []int, offsets lazyBuffer) {
	bytes := x.lazyBuffer()
	c.Offsets, c.Bytes = append(c.Offsets[:0], 0), c.Bytes[:0]
	for _, i := range rows {
		two := offsets.at(i, i+2, 4)
		from, to := int(binary.LittleEndian.Uint32(two)), int(binary.LittleEndian.Uint32(two[4:]))
		if from > to {
			x.fail()
			to = from
		}
		if from < to {
			c.Bytes = append(c.Bytes, bytes.at(from, to, 1)...)
		}
		c.Offsets = append(c.Offsets, uint32(len(c.Bytes)))
	}
}

func (p *lazyBuffer) bit(i int) bool { return bit(p.at(i/8, i/8+1, 1), i%8) }

func bit(b []byte, i int) bool { return b[i/8]>>(i%8)&1 != 0 }

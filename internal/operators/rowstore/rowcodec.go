package rowstore

import (
	"encoding/binary"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
)

// RowCodec converts single rows to bytes, so that one cell of a table can hold a few of them. It is
// too slow for anything but rare cases. The bytes are valid only for the same fields.
type RowCodec struct {
	rows   *Rows
	buffer *Buffer // of one row
}

// Encoded is a row in the format of a RowCodec. Equal rows compare equal.
type Encoded struct {
	Hash  uint64 // as from Rows.Hashes
	cells string
}

// NewRowCodec returns a codec for rows with the given fields.
func NewRowCodec(fields []arrow.Field) *RowCodec {
	c := &RowCodec{rows: NewColumnar(fields, 0)}
	c.buffer = NewBuffer(c.rows.Schema())
	c.buffer.Extend(1)
	return c
}

// Encode encodes a row of columns, which begin with the codec's fields.
func (c *RowCodec) Encode(columns []arrow.Array, row int32) Encoded {
	for i := range c.buffer.Cols {
		c.buffer.Cols[i].Clear(0)
	}
	c.rows.Bind(columns)
	c.rows.PutRow(c.buffer.Cols, row, 0)
	var cells []byte
	for _, column := range c.buffer.Cols {
		if column.Valid != nil {
			cells = appendBool(cells, column.Valid[0])
			if !column.Valid[0] {
				continue
			}
		}
		switch {
		case column.Ints != nil:
			cells = binary.LittleEndian.AppendUint64(cells, uint64(column.Ints[0]))
		case column.Floats != nil:
			cells = binary.LittleEndian.AppendUint64(cells, math.Float64bits(column.Floats[0]))
		case column.Bools != nil:
			cells = appendBool(cells, column.Bools[0])
		default:
			cells = appendString(cells, column.Strings[0])
		}
	}
	return Encoded{c.rows.Hashes([]int32{row}, nil)[0], string(cells)}
}

// Decode returns a row as columns of length 1, which the caller must release.
func (c *RowCodec) Decode(e Encoded) []arrow.Array {
	cells := []byte(e.cells)
	for i := range c.buffer.Cols {
		column := &c.buffer.Cols[i]
		column.Clear(0)
		if column.Valid != nil {
			column.Valid[0], cells = cells[0] != 0, cells[1:]
			if !column.Valid[0] {
				continue
			}
		}
		switch {
		case column.Ints != nil:
			column.Ints[0], cells = int64(binary.LittleEndian.Uint64(cells)), cells[8:]
		case column.Floats != nil:
			column.Floats[0], cells = math.Float64frombits(binary.LittleEndian.Uint64(cells)), cells[8:]
		case column.Bools != nil:
			column.Bools[0], cells = cells[0] != 0, cells[1:]
		default:
			column.Strings[0], cells = cutString(cells)
		}
	}
	return c.rows.Take(c.buffer.Cols, []uint32{0})
}

// Join returns the content of a cell that holds the given rows.
func (*RowCodec) Join(rows []Encoded) string {
	var joined []byte
	for _, r := range rows {
		joined = appendString(binary.LittleEndian.AppendUint64(joined, r.Hash), r.cells)
	}
	return string(joined)
}

// Split is the inverse of Join.
func (*RowCodec) Split(joined string) (rows []Encoded) {
	for rest := []byte(joined); len(rest) > 0; {
		r := Encoded{Hash: binary.LittleEndian.Uint64(rest)}
		r.cells, rest = cutString(rest[8:])
		rows = append(rows, r)
	}
	return rows
}

func appendBool(to []byte, v bool) []byte {
	if v {
		return append(to, 1)
	}
	return append(to, 0)
}

func appendString(to []byte, s string) []byte {
	return append(binary.AppendUvarint(to, uint64(len(s))), s...)
}

func cutString(b []byte) (s string, rest []byte) {
	length, n := binary.Uvarint(b)
	return string(b[n:][:length]), b[n:][length:]
}

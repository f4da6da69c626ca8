package aggfunc

import (
	"encoding/binary"
	"reflect"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/kernel"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/plan"
)

// condition selects the rows that some aggregates count.
type condition struct {
	expr    plan.Expr
	program *kernel.Program
	pass    []bool // by row of the batch

	// The rows of the current update that pass, with their slots, if an aggregate has asked for them.
	divided bool
	rows    []int32
	slots   []uint32
}

// condition returns the condition of an aggregate, or nil if it has none. Aggregates with equal
// conditions share one.
func (g *List) condition(e *plan.Expr, in *arrow.Schema) (*condition, error) {
	if e == nil {
		return nil, nil
	}
	for _, c := range g.conditions {
		if reflect.DeepEqual(c.expr, *e) {
			return c, nil
		}
	}
	p, err := kernel.Compile(*e, in)
	if err != nil {
		return nil, err
	}
	c := &condition{expr: *e, program: p}
	g.conditions = append(g.conditions, c)
	return c, nil
}

// evaluate computes the conditions for a batch. It takes over the reference of b, and returns one of
// the rows for which all of them can be computed. The others become dead letters.
func (g *List) evaluate(b *batch.Batch, out operator.Collector) (*batch.Batch, error) {
	var bad []int32
	for _, c := range g.conditions {
		var err error
		c.pass, err = c.program.Test(b.Cols, b.N, c.pass)
		if bad, err = operator.DeadLetters(err, b, bad, out); err != nil {
			return b, err
		}
	}
	if len(bad) > 0 {
		b = batch.Select(b, operator.Without(b, bad))
	}
	return b, nil
}

// holds reports whether a row passes. The nil condition holds for all rows.
func (c *condition) holds(row int32) bool { return c == nil || c.pass[row] }

// begin begins an update with other rows than those of the last one.
func (g *List) begin() {
	for _, c := range g.conditions {
		c.divided = false
	}
}

// counted returns those rows of the current update that aggregate k counts, with their slots.
func (g *List) counted(k int, rows []int32, slots []uint32) ([]int32, []uint32) {
	c := g.under[k]
	if c == nil {
		return rows, slots
	}
	if !c.divided {
		c.divide(rows, slots)
	}
	return c.rows, c.slots
}

// divide finds the rows that pass.
func (c *condition) divide(rows []int32, slots []uint32) {
	c.divided = true
	if cap(c.rows) < len(rows) {
		c.rows, c.slots = make([]int32, len(rows)), make([]uint32, len(rows))
	}
	// Each row is written, and stays if it passes: a branch would often be predicted wrong.
	n, to, in := 0, c.rows[:len(rows)], c.slots[:len(rows)]
	for k, row := range rows {
		to[n], in[n] = row, slots[k]
		if c.pass[row] {
			n++
		}
	}
	c.rows, c.slots = to[:n], in[:n]
}

// number returns the number of rows that pass.
func (c *condition) number(rows []int32) (n int) {
	if c == nil {
		return len(rows)
	}
	if len(rows) == len(c.pass) {
		return kernel.CountTrue(c.pass)
	}
	pass := kernel.BytesOf(c.pass)
	for _, row := range rows {
		n += int(pass[row])
	}
	return n
}

// bitsOf returns a number for each of n rows, in the memory of dst: bit i says whether the row passes condition i.
func bitsOf(conditions []*condition, n int, dst []uint64) []uint64 {
	dst = slices.Grow(dst[:0], n)[:n]
	always := uint64(0)
	for i, c := range conditions {
		if c == nil {
			always |= 1 << i
		}
	}
	row := 0
	if len(conditions) <= 8 {
		row = n &^ 7
		bytesOf(conditions, byte(always), dst[:row])
	}
	for ; row < n; row++ {
		all := always
		for i, c := range conditions {
			if c != nil {
				all |= uint64(kernel.BytesOf(c.pass)[row]) << (i & 63)
			}
		}
		dst[row] = all
	}
	return dst
}

// bytesOf is bitsOf for up to eight conditions, whose bits fit into a byte. It computes those of eight rows at a time.
func bytesOf(conditions []*condition, always byte, dst []uint64) {
	for row := 0; row+8 <= len(dst); row += 8 {
		all := uint64(always) * 0x0101010101010101
		for i, c := range conditions {
			if c != nil {
				all |= binary.LittleEndian.Uint64(kernel.BytesOf(c.pass)[row:]) << (i & 7)
			}
		}
		for k := range dst[row : row+8] {
			dst[row+k] = all >> (8 * k) & 0xff
		}
	}
}

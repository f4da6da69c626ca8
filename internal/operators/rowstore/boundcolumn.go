package rowstore

import (
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// boundColumn is a column of a batch with its values by type.
type boundColumn struct {
	ints   []int64
	floats []float64
	bools  *array.Boolean
	decs   []decimal.Num
	IsText bool
	offs   []int32 // of text
	data   string
	codes  []int32     // of text that is a dictionary: the indexes of its values
	null   arrow.Array // nil if there are no nulls
}

// length returns the length of a value of a column of text.
func (x *boundColumn) length(i int) int {
	if x.codes != nil {
		i = int(x.codes[i])
	}
	return int(x.offs[i+1] - x.offs[i])
}

// Text returns the value of a column of text.
func (x *boundColumn) Text(i int) string {
	if x.codes != nil {
		i = int(x.codes[i])
	}
	return x.data[x.offs[i]:x.offs[i+1]]
}

// bindText sets the values of a column of text.
func (x *boundColumn) bindText(offsets []int32, c arrow.Array) {
	x.IsText, x.offs = true, offsets
	if b := c.Data().Buffers()[2]; b != nil {
		x.data = unsafe.String(unsafe.SliceData(b.Bytes()), b.Len())
	}
}

// Bind sets the columns from which put stores rows, which must be those of the layout.
func (s *Rows) Bind(columns []arrow.Array) {
	s.In = s.In[:0]
	for i, f := range s.Fields {
		var x boundColumn
		c := columns[i]
		if d, ok := c.(*array.Dictionary); ok {
			x.codes, c = d.Indices().(*array.Int32).Int32Values(), d.Dictionary()
		}
		switch f.Type.ID() {
		case arrow.STRING:
			x.bindText(c.(*array.String).ValueOffsets(), c)
		case arrow.BINARY:
			x.bindText(c.(*array.Binary).ValueOffsets(), c)
		case arrow.FLOAT32, arrow.FLOAT64:
			x.floats, _ = operator.FloatsOf(c)
		case arrow.BOOL:
			x.bools = c.(*array.Boolean)
		case arrow.DECIMAL128:
			x.decs, _ = operator.DecimalsOf(c)
		case arrow.NULL:
		default:
			x.ints, _ = operator.Integers(c)
		}
		if columns[i].NullN() > 0 {
			x.null = columns[i]
		}
		s.In = append(s.In, x)
	}
}

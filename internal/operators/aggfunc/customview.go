package aggfunc

import (
	"encoding/binary"
	"math"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// custom prepares an aggregate that Go code computes. Only the program can compute its result, so the view
// shows the accumulator, whose type begins the shape.
func (a *shownAggregate) custom(spec plan.Agg) (err error) {
	name, _, _ := strings.Cut(spec.Shape, " ")
	if a.typ, err = types.FromArrowName(name); err == nil && a.typ.ID() == arrow.BINARY {
		a.shape = spec.Shape
	}
	return err
}

// showCustom appends an accumulator that customState.Append has encoded.
func (a *shownAggregate) showCustom(b *batch.Builder, col int, text []byte) {
	n, k := binary.Varint(text)
	if n == 0 {
		b.AppendNull(col)
		return
	}
	switch text = text[k:]; a.typ.ID() {
	case arrow.BINARY, arrow.STRING:
		b.AppendBytes(col, text)
	case arrow.BOOL:
		b.AppendBool(col, text[0] == 1)
	case arrow.FLOAT64:
		b.AppendFloat(col, math.Float64frombits(binary.LittleEndian.Uint64(text)))
	default:
		b.AppendInt(col, int64(binary.LittleEndian.Uint64(text)))
	}
}

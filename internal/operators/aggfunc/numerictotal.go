package aggfunc

import (
	"encoding/binary"
	"math/big"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// numericTotal is the accumulators of an exact sum of finite numbers, of any size and scale. Terms
// are added to a 128-bit decimal with the largest scale so far. If one does not fit, the decimal
// moves to an encoded number, which is usually empty. The total is the sum of the two.
type numericTotal []objstate.Column

// The accumulators of a numericTotal that follow the halves of the decimal.
const (
	totalScale = iota + 2
	totalExcess
	totalColumns
)

const scaleColumn = "scale"

func totalFields(prefix string) []arrow.Field {
	return []arrow.Field{
		{Name: prefix + "upper", Type: types.Int64},
		{Name: prefix + "lower", Type: types.Int64},
		{Name: prefix + scaleColumn, Type: types.Int64},
		{Name: prefix + "excess", Type: types.Binary},
	}
}

func (t numericTotal) scale(slot uint32) int32 { return int32(t[totalScale].Ints[slot]) }

func (t numericTotal) excess(slot uint32) string { return t[totalExcess].Strings[slot] }

// addDecimal adds v / 10^scale.
func (t numericTotal) addDecimal(slot uint32, v decimal.Num, scale int32) {
	sum, term, own, ok := operator.DecimalAt(t, slot), v, t.scale(slot), true
	switch {
	case scale < own:
		term, _, ok = decimal.Rescale(v, scale, own)
	case scale > own:
		sum, _, ok = decimal.Rescale(sum, own, scale)
	}
	if ok {
		sum, ok = decimal.Add(sum, term)
	}
	if !ok {
		t.add(slot, numeric.FromDecimal(v, scale))
		return
	}
	operator.SetDecimal(t, slot, sum)
	t[totalScale].Ints[slot] = int64(max(own, scale))
}

// add is the general form of addDecimal. x must be finite.
func (t numericTotal) add(slot uint32, x numeric.Number) {
	sum := plus(t.value(slot), x)
	v, fits := sum.Decimal(decimal.MaxDigits, sum.Scale())
	operator.SetDecimal(t, slot, v) // zero unless it fits
	t[totalScale].Ints[slot], t[totalExcess].Strings[slot] = int64(sum.Scale()), ""
	if !fits {
		t[totalExcess].Strings[slot] = string(sum.Encode(nil))
	}
}

func (t numericTotal) merge(i uint32, from numericTotal, j uint32) {
	if from.excess(j) == "" {
		t.addDecimal(i, operator.DecimalAt(from, j), from.scale(j))
	} else {
		t.add(i, from.value(j))
	}
}

// value returns the total, with the largest scale of any term so far.
func (t numericTotal) value(slot uint32) numeric.Number {
	x := numeric.FromDecimal(operator.DecimalAt(t, slot), t.scale(slot))
	if excess := t.excess(slot); excess != "" {
		return plus(x, numeric.Decode(excess))
	}
	return x
}

// plus and times are exact even beyond the range of a Numeric, to which a retraction may return.

func plus(x, y numeric.Number) numeric.Number {
	scale := max(x.Scale(), y.Scale())
	a, b := x.Round(scale, numeric.TowardZero).Big(), y.Round(scale, numeric.TowardZero).Big()
	return numeric.FromBig(new(big.Int).Add(a, b), scale)
}

func times(x, y numeric.Number) numeric.Number {
	return numeric.FromBig(new(big.Int).Mul(x.Big(), y.Big()), x.Scale()+y.Scale())
}

// scaleCounts counts the values of each scale, in no particular order. No count is zero.
type scaleCounts []scaleCount

type scaleCount struct {
	scale int32
	n     int64
}

const scalesColumn = "scales"

func scalesAt(c *objstate.Column, slot uint32) *scaleCounts {
	if o := c.Object(slot); o != nil {
		return o.(*scaleCounts)
	}
	counts := &scaleCounts{}
	for rest := []byte(c.Strings[slot]); len(rest) > 0; {
		n, size := binary.Varint(rest[2:])
		counts.add(int32(binary.BigEndian.Uint16(rest)), n)
		rest = rest[2+size:]
	}
	c.SetObject(slot, counts)
	return counts
}

func (s *scaleCounts) add(scale int32, n int64) {
	i := slices.IndexFunc(*s, func(c scaleCount) bool { return c.scale == scale })
	if i < 0 {
		i, *s = len(*s), append(*s, scaleCount{scale: scale})
	}
	(*s)[i].n += n
	if (*s)[i].n == 0 {
		*s = slices.Delete(*s, i, i+1)
	}
}

func (s *scaleCounts) largest() (scale int32) {
	for _, c := range *s {
		scale = max(scale, c.scale)
	}
	return scale
}

// Append implements objstate.Object. It appends each scale in 2 bytes, and its count as a varint.
func (s *scaleCounts) Append(dst []byte) []byte {
	for _, c := range *s {
		dst = binary.AppendVarint(binary.BigEndian.AppendUint16(dst, uint16(c.scale)), c.n)
	}
	return dst
}

// Size implements objstate.Object.
func (s *scaleCounts) Size() int { return 24 + 16*cap(*s) }

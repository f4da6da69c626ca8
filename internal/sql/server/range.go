package server

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
)

// The binary form of a range is a byte of flags, followed by the length and value of each bound that it
// has. The flags of the upper bound are those of the lower bound, shifted left by one.
const (
	emptyRange     = 1
	lowerInclusive = 2
	lowerUnbounded = 8
)

func rangeEncoder(t arrow.DataType) encoder {
	element := binaryEncoder(types.RangeElement(t), &transcoder{})
	return func(dst []byte, v types.Value) []byte {
		r, flags := types.RangeOf(v.Bytes), len(dst)
		if r.Empty {
			return append(dst, emptyRange)
		}
		dst = append(dst, 0)
		for side, b := range []types.Bound{r.Lower, r.Upper} {
			if b.Unbounded {
				dst[flags] |= lowerUnbounded << side
				continue
			}
			if b.Inclusive {
				dst[flags] |= lowerInclusive << side
			}
			dst = element.appendWithLength(dst, b.Value)
		}
		return dst
	}
}

func decodeRange(t arrow.DataType, data []byte) (s string, ok bool) {
	if len(data) == 0 {
		return "", false
	}
	flags, data := data[0], data[1:]
	if flags&emptyRange != 0 {
		return "empty", len(data) == 0
	}
	element, _ := pgtypes.Of(types.RangeElement(t))
	var bounds [2]string
	brackets := []byte("()")
	for side := range bounds {
		if flags&(lowerUnbounded<<side) != 0 {
			continue
		}
		if len(data) < 4 || int64(be.Uint32(data)) > int64(len(data)-4) {
			return "", false
		}
		end := 4 + int(be.Uint32(data))
		if bounds[side], ok = decode(element, data[4:end]); !ok {
			return "", false
		}
		if flags&(lowerInclusive<<side) != 0 {
			brackets[side] = "[]"[side]
		}
		data = data[end:]
	}
	return string(brackets[:1]) + bounds[0] + "," + bounds[1] + string(brackets[1:]), len(data) == 0
}

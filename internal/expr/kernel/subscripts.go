package kernel

import (
	"errors"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// subscriptsOf compiles generate_subscripts(a, dimension, reverse) to a list.
func subscriptsOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	length, _, err := arrayLengthOf(args[:2], argTypes[:2])
	if err != nil {
		return nil, nil, err
	}
	operands := []node{length}
	if len(args) == 3 {
		if id := argTypes[2].ID(); id != arrow.BOOL && id != arrow.NULL {
			return nil, nil, errors.New("the third argument must be a boolean, which reverses the order")
		}
		operands = append(operands, args[2])
	}
	return bytesFunc(func(r *rowCall) error {
		n, reverse := r.int(0), len(operands) == 2 && r.value(1, types.Boolean).Int != 0
		for i := range n {
			subscript := i + 1
			if reverse {
				subscript = n - i
			}
			r.dst = types.AppendElement(r.dst, types.Int32, types.Value{Int: int64(subscript)})
		}
		return nil
	}, operands...), types.ListOf(types.Int32), nil
}

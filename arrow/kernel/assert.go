package kernel

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
)

// assertOf compiles plan.Assert.
func assertOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	return rowByRow(args, types.Boolean, func(a arguments) (bool, error) {
		if a.int64(0) != 0 {
			return false, sqlstate.LimitExceeded.Errorf("%s", a.str(1))
		}
		return true, nil
	}), types.Boolean, checkArgs(argTypes, anInt, aString)
}

package optest

import "github.com/sabot-stream/sabot/internal/operators/operator"

// SetRound sets the number of dirty keys per round, so that small tests exercise early flushing.
func SetRound(op operator.Operator, keys int) {
	op.(interface{ SetRoundSize(int) }).SetRoundSize(keys)
}

package optest

import "github.com/sabot-stream/sabot/internal/operators/operator"

// SetRound sets the number of changed keys from which an operator can emit them before a barrier.
func SetRound(op operator.Operator, keys int) {
	op.(interface{ SetRoundSize(int) }).SetRoundSize(keys)
}

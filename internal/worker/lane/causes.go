package lane

import (
	"cmp"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
)

// causes counts the dead letters since the last snapshot by operator and column. A job that stops
// because of too many bad records names the most frequent cause.
type causes map[causeKey]causeCount

// causeKey groups dead letters that the same change would repair.
type causeKey struct{ operator, column string }

// lateCause takes the place of the column in the cause of a late row.
const lateCause = "(late)"

type causeCount struct {
	n                       int64
	example, reason, remedy string // from the first dead letter
}

func (c causes) add(l *deadletter.Letter, column, remedy string) {
	k := causeKey{l.Operator, column}
	x, known := c[k]
	if !known {
		x = causeCount{example: l.Origin() + ": " + secret.RedactReason(l.Reason),
			reason: checkpoint.Excerpt(l.Reason), remedy: remedy}
	}
	if column == lateCause { // Readers get a warning of its own for late rows.
		x.reason = ""
	}
	x.n++
	c[k] = x
}

// merge adds the counts of another lane.
func (c causes) merge(other causes) {
	for k, x := range other {
		if mine, known := c[k]; known {
			mine.n += x.n
			x = mine
		}
		c[k] = x
	}
}

// worst returns the most frequent cause of an operator.
func (c causes) worst(operator string) causeCount {
	var worst causeCount
	byColumn := func(a, b causeKey) int { return cmp.Compare(a.column, b.column) }
	for _, k := range slices.SortedFunc(maps.Keys(c), byColumn) {
		if k.operator == operator && c[k].n > worst.n {
			worst = c[k]
		}
	}
	return worst
}

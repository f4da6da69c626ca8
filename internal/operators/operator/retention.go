package operator

import (
	"cmp"
	"fmt"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Size returns the bound on the number of rows that are present at any one time.
func (t RowType) Size() plan.Bound { return cmp.Or(t.Extent, plan.Unbounded) }

// Retention describes state that grows with the rows of t, and has their columns.
func (t RowType) Retention(rows string) plan.Retention {
	return plan.Retention{Rows: rows, Bound: t.Size(), Note: SizeOfRow(t.Columns.Fields())}
}

// AllRows names the rows that an operator has if it stores all of t.
func (t RowType) AllRows() string {
	if t.Changelog {
		return "the current rows"
	}
	return "all rows"
}

// KeepByKey records state that lasts as long as its key, and applies the node's TTL to it. t is the
// output type, and in the input that the state comes from.
func (t *RowType) KeepByKey(n *plan.Node, in RowType, r plan.Retention) {
	if n.TTL > 0 {
		t.ForgetsKeys = true
		r.Rows += ", until the key has been idle for " + DescribeTTL(n.TTL)
		r.Bound = min(r.Bound, plan.BoundedByTime)
	}
	// A single key is never idle.
	r.Expirable = r.Bound == plan.Unbounded && !in.OneKey && !in.Changelog
	t.Keeps = append(t.Keeps, r)
}

// DescribeTTL formats a TTL, in days if possible.
func DescribeTTL(ttl time.Duration) string {
	const day = 24 * time.Hour
	if ttl%day == 0 {
		return fmt.Sprintf("%dd", ttl/day)
	}
	return ttl.String()
}

// rowOverhead is the approximate size of a stored row's index entry and links, in bytes.
const rowOverhead = 50

// SizeOfRow describes the approximate size of a stored row, excluding its strings.
func SizeOfRow(fields []arrow.Field) string {
	size, strs := rowOverhead, ""
	for _, f := range fields {
		switch types.LayoutOf(f.Type) {
		case types.Bytes:
			strs = " plus strings"
		case types.Decimal:
			size += 16
		default:
			size += 8
		}
	}
	return fmt.Sprintf("about %d bytes%s each", size, strs)
}

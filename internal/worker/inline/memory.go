package inline

import (
	"context"
	"fmt"
	"math"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// Budget limits the memory of a flow and of its results. It counts the state of operators and the batches
// in flight, but not garbage. A nil Budget has no limit. It is not safe for concurrent use.
//
// Memory is counted rather than measured, because the sessions of a server share one heap, whose
// size does not show which statement should fail.
type Budget struct {
	Limit int64 // in bytes
	// OnLarge is called whenever the memory grows to more than SmallBytes. It may be nil.
	OnLarge func()
	Share   *Share // may be nil
	used    int64
}

// SmallBytes is the memory that a statement may use even if its process has little to spare.
const SmallBytes = 1 << 20

func (b *Budget) noteGrowth(bytes int64) {
	if b != nil && b.OnLarge != nil && bytes > 0 && b.used+bytes > SmallBytes {
		b.OnLarge()
	}
}

// RowLimit returns the limit for the readers of a flow. A statement holds fewer copies of a row
// than a job does, but the budget counts none that its connector holds.
func (b *Budget) RowLimit() connectors.RowLimit {
	if b == nil {
		return 0
	}
	return connectors.RowLimitOf(min(b.Limit, math.MaxInt64/8) * 8)
}

// MemoryError reports that a Budget is exceeded, or its Pool.
type MemoryError struct {
	Limit    int64
	IsShared bool // the Pool is exceeded
}

func (e *MemoryError) Error() string {
	if e.IsShared {
		return fmt.Sprintf("out of memory: the running statements together need more than %.4g MiB; try again "+
			"later, or end those in pg_stat_activity whose clients have stopped reading", float64(e.Limit)/(1<<20))
	}
	return fmt.Sprintf("out of memory: the statement needs more than its limit of %.4g MiB; "+
		"select fewer rows or columns, or raise the limit", float64(e.Limit)/(1<<20))
}

// Resize changes the size of one holder of memory, which it records in held. It returns a *MemoryError if
// the total then exceeds the limit.
func (b *Budget) Resize(held *int64, bytes int64) error {
	if b == nil {
		return nil
	}
	b.noteGrowth(bytes - *held)
	b.used += bytes - *held
	*held = bytes
	if b.used > b.Limit {
		return &MemoryError{Limit: b.Limit}
	}
	return b.Share.cover(b.used, 0)
}

// Settle returns the memory of the rows that the client has read to the pool. It is for a statement that has no end.
func (b *Budget) Settle() {
	if b != nil {
		b.Share.shrink(b.used)
	}
}

// Check returns the cause of ctx if it has ended, or a *MemoryError unless there is room for
// temporary values of the given size.
func (b *Budget) Check(ctx context.Context, bytes int64) error {
	b.noteGrowth(bytes)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case b == nil:
		return nil
	case b.used+bytes > b.Limit:
		return &MemoryError{Limit: b.Limit}
	}
	return b.Share.cover(b.used+bytes, 0)
}

// settle frees the state that an operator has deleted, and charges the rest to the budget.
func (n *node) settle() error {
	if n.store != nil {
		n.store.TrimVolatile()
	}
	if n.flow.Memory == nil {
		return nil
	}
	var bytes int64
	if n.store != nil {
		bytes = n.store.Bytes()
	}
	if op, ok := n.op.(operator.Buffering); ok {
		bytes += op.Buffered()
	}
	if n.join != nil {
		bytes += n.join.bytes
	}
	return n.flow.Memory.Resize(&n.held, bytes)
}

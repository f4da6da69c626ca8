package parquet

import (
	"errors"

	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

var errMemory = errors.New("the batch exceeds the memory budget for decoding")

// budgetAllocator is an allocator that panics with errMemory when a batch exceeds its budget.
type budgetAllocator struct {
	memory.Allocator
	bounded bool
	left    int64
	over    bool // the limit was exceeded
}

// limit resets the budget. 0 means unlimited.
func (m *budgetAllocator) limit(bytes int64) { m.bounded, m.left, m.over = bytes > 0, bytes, false }

func (m *budgetAllocator) take(n int) {
	if m.left -= int64(n); m.bounded && m.left < 0 {
		m.over = true
		panic(errMemory)
	}
}

func (m *budgetAllocator) Allocate(n int) []byte {
	m.take(n)
	return m.Allocator.Allocate(n)
}

// unclearedAllocator skips zeroing, for decoders that overwrite every byte.
type unclearedAllocator struct{ *budgetAllocator }

func (m unclearedAllocator) Allocate(n int) []byte {
	m.take(n)
	return uncleared.Make(n)
}

func (m *budgetAllocator) Reallocate(n int, b []byte) []byte {
	m.take(n - len(b))
	return m.Allocator.Reallocate(n, b)
}

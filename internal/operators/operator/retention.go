package operator

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Retainer is a Kind whose state retention is derived by the planner, so plans should show it.
type Retainer interface {
	// Retention returns one description per table.
	Retention(n *Node) ([]Retention, error)
}

// Retention describes what a table stores, for display.
type Retention struct {
	Rows    string // such as "one result for each key"
	Forever bool   // rows never expire, so the table may grow without bound
	Note    string // such as the size of a row; may be empty
}

func (r Retention) String() string {
	text := r.Rows
	if r.Forever {
		text += ", forever"
	}
	if r.Note != "" {
		text += "; " + r.Note
	}
	return text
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

package operator

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
)

// Retainer is a kind whose state depends on more than its options, so that users should see it.
type Retainer interface {
	// Retention describes the state, a part for each table.
	Retention(n *Node) ([]string, error)
}

// rowOverhead is about the memory that an index and a list take for a stored row.
const rowOverhead = 50

// SizeOfRow estimates the memory for a stored row. Nothing is known about the length of texts.
func SizeOfRow(fields []arrow.Field) string {
	size, texts := rowOverhead, ""
	for _, f := range fields {
		switch f.Type.ID() {
		case arrow.STRING, arrow.BINARY:
			texts = " and its text"
		case arrow.DECIMAL128:
			size += 16
		default:
			size += 8
		}
	}
	return fmt.Sprintf("about %d bytes%s each", size, texts)
}

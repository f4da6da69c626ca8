package mysql

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
)

// stagedRows is a chunk of a table with InsertsOnly. Its rows are events, which the log must not
// repeat. The chunk therefore waits until the log has passed it, and takes up the inserts in its
// range. Those with lower keys are returned, and those with higher keys are left to later chunks.
//
// Only here do we compare keys, which is why the key must be an integer.
type stagedRows struct {
	rows  map[eventKey][]column.Cell
	upper eventKey // the end of the range, inclusive
}

// eventKey is an integer key in a form whose order is the same for signed and unsigned columns.
type eventKey uint64

// lastKey is the end of a table's last chunk.
const lastKey eventKey = math.MaxUint64

func keyOfEvent(w *column.Writer, v column.Cell) eventKey {
	if w.Type.Unsigned {
		return eventKey(v.Number)
	}
	return eventKey(v.Number ^ 1<<63)
}

// parseEventKey is keyOfEvent for a key in progress.After.
func parseEventKey(w *column.Writer, literal string) eventKey {
	n, err := strconv.ParseUint(literal, 10, 64)
	if err != nil {
		negative, _ := strconv.ParseInt(literal, 10, 64) // we have written it
		n = uint64(negative)
	}
	return keyOfEvent(w, column.Cell{Number: n})
}

// put adds a copy of a row, unless it lies beyond the range. s may be nil.
func (s *stagedRows) put(key eventKey, row []column.Cell) {
	if s == nil || key > s.upper {
		return
	}
	row = slices.Clone(row)
	for i := range row {
		row[i].Text = strings.Clone(row[i].Text)
	}
	s.rows[key] = row
}

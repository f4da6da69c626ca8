package sqljob

import "github.com/sabot-stream/sabot/internal/sql/algebra"

// bytesPerRow converts the size of a source to an estimate of its rows.
const bytesPerRow = 100

// estimateRows returns the sizes of the tables of a query, or nil if they would mislead the optimizer.
// bytesOf returns the size of a table's source, or 0 if that is unknown.
func estimateRows(tables map[string]*algebra.Table, bytesOf func(*algebra.Table) int64) map[*algebra.Table]float64 {
	rows, keyless := map[*algebra.Table]float64{}, 0
	for _, t := range tables {
		if t.Constant != nil {
			continue
		}
		// A known size cannot be compared with a guess, and the backlog of a stream says nothing of its rate.
		if bytesOf(t) == 0 || t.EventTime != "" {
			return nil
		}
		rows[t] = max(1, float64(bytesOf(t))/bytesPerRow)
		if t.Key == nil {
			keyless++
		}
	}
	// Two small tables without keys would be joined first, even if only by their country.
	if keyless > 1 {
		return nil
	}
	// A single table could only be compared with constants, which it will outgrow.
	if len(rows) == 1 {
		return nil
	}
	return rows
}

package connectors

import (
	"fmt"
	"math"
	"time"
)

// ColumnPresence says when the change events of one table have had a column, and when they have lacked it. It is
// for sources whose columns have no ids, and may be added at any time. Times are the database's, in
// milliseconds since 1970.
//
// The engine merges the presences of all splits and runs, and stops the job if a column has vanished.
type ColumnPresence struct {
	Column      string
	Table       uint32 // as in ChangeVersion
	FirstWith   int64  // math.MaxInt64: no event has had the column
	LastWithout int64  // math.MinInt64: no event has lacked it
}

// NewColumnPresence returns the presence of a column before any event.
func NewColumnPresence(column string, table uint32) ColumnPresence {
	return ColumnPresence{Column: column, Table: table, FirstWith: math.MaxInt64, LastWithout: math.MinInt64}
}

// Check returns an error as from Changed if an event has lacked the column after another one had it.
func (s ColumnPresence) Check() error {
	if s.LastWithout <= s.FirstWith {
		return nil
	}
	text := func(millis int64) string { return time.UnixMilli(millis).UTC().Format(time.RFC3339Nano) }
	return Changed(Dropped, fmt.Sprintf("column %q", s.Column),
		fmt.Sprintf("or renamed: a change at %s has it, and one at %s does not", text(s.FirstWith), text(s.LastWithout)))
}

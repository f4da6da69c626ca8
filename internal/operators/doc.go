// Package operators defines all kinds of operator: filters, projections, Go functions, windowed
// aggregation and process functions. A Kind holds everything that Sabot knows about one of them:
// the columns that it reads and returns, its tables of keyed state, its instance in a lane, and how
// people see its state. The other packages ask the Kind, and know no operator by name.
//
// An operator receives batches and watermarks, and emits batches. Only its lane's goroutine calls
// it, so operators need no locks. Emitted rows keep the event time and the key of the row, window
// or timer that they come from.
//
// A row that cannot be processed goes to Collector.Dead, and the job continues. An error restarts
// the group from the committed state.
//
// # State
//
// Keyed operators keep their state in tables of an objstate.Store, under these names and keys:
//
//	window    NAME          key | window end         the accumulators of all aggregates
//	session   NAME          key | time it fires      the same, and the times of its first and last row
//	process   NAME          key                      one column per Value handle
//	          NAME.HANDLE   key | map key            one table per Map handle
//	          NAME.timers   key | time | timer id    timers of event time
//	          NAME.ticks    key | time | timer id    timers of processing time
//	          NAME.waiting  key | time | row hash    rows that wait for the watermark, with InTimeOrder
//
// All other handles of process functions are built from Value and Map. State with a TTL has a
// second column with the time of its last use.
//
// # Limits
//
// Operators do not know of snapshots: the lane freezes the store at barriers. The package neither
// connects operators to each other nor decides where late rows and dead letters go; the lane's
// Collector does.
package operators

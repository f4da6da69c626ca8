// Package operator defines the contracts between operators, the planner and the lanes.
//
// A Kind is the static side of an operator: it infers the output RowType, declares state tables and
// decodes them for queries. An Operator is one instance in one lane. Execution is push-based and
// vectorized (Boncz et al., "MonetDB/X100", 2005): the lane calls Operator.Batch, and
// Collector.Emit runs the downstream operators on the same goroutine before it returns.
//
// # Invariants
//
//   - Only the lane's goroutine calls an operator, so operators need no locks.
//   - A batch's receiver owns one reference to it, and must release it or pass it on.
//   - Everything that must survive a restart is in Lane.Store when a barrier passes. Operators
//     never see checkpoints; a Flusher is only asked to emit its buffered changes first.
//   - A row that cannot be processed goes to Collector.Dead. An error restarts the worker's lanes
//     from the last checkpoint.
package operator

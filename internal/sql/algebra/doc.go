// Package algebra is the logical plan of SQL: relational algebra over bags, with the rewrites that
// need a view of the whole query.
//
//	binder ──> Node ──> Optimize ──> package lower
//
// The binder removes each subquery as soon as it has bound it, with [Columns.Apply]. [Optimize]
// then pushes predicates down, orders joins, turns nested loops into hash joins or range joins,
// shares joins with other statements, aggregates before joins and prunes columns. Package lower
// adds the result to a plan, so SQL runs on the same planner, operators and functions as any other
// job.
//
// # Invariants
//
//   - Nodes are immutable, and may have several parents.
//   - A column's name identifies it within a statement, and has one type; see [Columns]. The inputs
//     of a join have no column in common, and the inputs of a union have the same columns.
//   - A node is correlated if it reads a column that none of its inputs has. Only the right operand
//     of [Columns.Apply] and the operands of enclosing subqueries may be correlated.
//   - Rows have no order. The caller sorts the final result.
package algebra

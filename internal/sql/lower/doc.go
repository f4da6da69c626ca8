// Package lower turns the optimized algebra of a SQL statement into the operators of a plan:
//
//	parser -> binder -> algebra -> lower -> planner.Builder
//
// It chooses no join orders and shares no state: package algebra has decided that. It adds the shuffles, computed
// keys and constant columns that the operators need, and asks the builder for the traits of their inputs.
//
// The names of the nodes depend only on a prefix and on the statement, as in prefix.join-2, so that other statements
// do not affect them.
package lower

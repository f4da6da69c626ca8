// Package lower turns the optimized algebra of a SQL statement into the operators of a plan:
//
//	parser -> binder -> algebra -> lower -> planner.Builder
//
// It chooses no join orders and shares no state: package algebra has decided that. It adds the
// shuffles, computed keys and constant columns that the operators need, and asks the builder for
// the traits of their inputs.
//
// # Time
//
// Each operator has a relational form, which equals its query over all rows received. If the
// statement asks for event time, and the traits of the input allow it, an operator with bounded
// state takes its place. That gives the same rows, except that it drops late input:
//
//	                       final                         early
//	windows                window operator               the same, with early results
//	groups with a deadline windows of one instant        the relational operator; see settle
//	interval join          outer rows when they expire   outer rows at once
//
// As-of joins, patterns, and deduplication and window functions in order of event time always wait
// for the watermark.
//
// # Names
//
// The names of the nodes depend only on a prefix and on the statement, as in prefix.join-2, so that
// other statements do not affect them.
package lower

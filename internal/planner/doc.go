// Package planner checks a plan, determines the columns that each node reads and returns, and divides
// the plan into stages. The rules for a node come from its operators.Kind.
//
// Stage 0 holds the nodes before any KeyBy. Each KeyBy belongs to the stage that produces its rows
// and starts a new stage for the nodes after it:
//
//	stage 0: source, filter, key-by    stage 1: window, sink
//
// If the rows of two KeyBys meet in one node, both start the same stage. Their keys must have the
// same types, or integers of different sizes, so that equal keys have equal hashes and belong to the
// same partition.
//
// Nodes are bound twice. The first pass has all columns of the sources; it finds all mistakes, and
// the columns that are used. The second pass has only those, so that sources read no column in
// vain.
//
// An error lists all mistakes at once, one per line, each with the file and line of the user's
// call. Nodes that depend on a wrong one are skipped, because their mistakes would only be
// consequences.
//
// The package runs nothing: package lane creates the operators from the Graph. Package plan compares
// plans, and package change decides whether a job may resume with a changed one.
package planner

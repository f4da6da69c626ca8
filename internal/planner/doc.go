// Package planner builds the typed plan of a job, and turns it into the Graph that lanes execute.
//
// A [Builder] creates all nodes, from the sources down. It resolves the names of each operator, and
// asks its operator.Kind for the columns and traits of its result. SQL is lowered straight to a
// builder, in [Compile]. [Bind] passes the operators that a Go program has written to one. These
// passes then run over the typed plan:
//
//  1. plaincopy.go  remove the state of the captured tables that are only copied
//  2. columns.go    prune the columns and nested fields that nothing reads
//  3. stages.go     split the graph into stages at its shuffles
//  4. rules.go      apply the optimization rules
//
// The first three determine the stored state and always run. A rule only sets operator.Hints, so it
// may be disabled for any run. Rules match on the shape of the plan; there is no cost model.
//
// Stage 0 holds the nodes before any KeyBy. A KeyBy belongs to the stage that produces its rows,
// and starts a new stage unless they are already partitioned by its key:
//
//	stage 0: source, filter, key-by    stage 1: window, sink
//
// KeyBys that feed the same join or union start the same stage. Their keys must have the same
// encoding, so that equal keys hash to the same partition.
//
// An error lists all mistakes at once, each with the user's file and line. The package does no I/O.
// Package edit decides whether a changed plan may resume from a checkpoint.
package planner

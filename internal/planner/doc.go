// Package planner turns a logical plan into the physical Graph that lanes execute. Bind runs these
// phases:
//
//  1. capture.go   insert the operators that turn a captured table's upserts into a changelog
//  2. bind.go      resolve names and infer types and traits, by asking each operator.Kind
//  3. columns.go   prune unused columns, and bind again
//  4. stages.go    split the graph into stages at its shuffles
//  5. rules.go     apply the optimization rules
//
// The first four determine the stored state and always run. A rule only sets operator.Hints, so it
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
// Package upgrade decides whether a changed plan may resume from a checkpoint.
package planner

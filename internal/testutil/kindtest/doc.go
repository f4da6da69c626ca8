// Package kindtest has a sample of every stateful kind of operator. Tests that run over the list of
// kinds put it through everything that can happen to state: kills, rescales, savepoints, changed
// jobs, a memory limit, and readers from outside.
//
// To add a kind, write its Sample in a file of its own and list it in samples.go. The sample should use
// everything that the kind can store.
package kindtest

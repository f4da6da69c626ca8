// Package kindtest provides a sample job and a brute-force oracle for every kind of stateful
// operator. Conformance tests run each sample through crashes, rescaling, savepoints, edits, a
// memory limit and external reads.
//
// To add a kind, write its Sample in a new file and list it in samples.go. The sample should
// exercise all of the operator's state.
package kindtest

// Package evolve converts stored values and keys to the types of a changed job, and describes the
// rewrite of a state table. This is known as state schema evolution.
//
// A conversion is exact, or fails with a LossError. It therefore preserves equality and order, so
// keys stay distinct and sorted lists stay sorted. The exception is a struct that loses fields.
//
// Packages aggfunc and rowstore plan the rewrites of their own formats. Package rewrite runs them.
package evolve

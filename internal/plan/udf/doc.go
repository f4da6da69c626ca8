// Package udf is the interface between a job's user-defined functions (UDFs) and the engine.
// Package sabot wraps each generic function in one of these type-erased interfaces. The operators
// call it, and provide state and timers through [Host]. Neither side imports the other.
//
// A function is bound to its input schema during planning, and opened once per lane. Each instance
// is used by a single goroutine.
package udf

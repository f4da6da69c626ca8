// Package inputs tests how jobs follow their input: folders, new splits, event time, and short runs
// that end when no input is left.
package inputs

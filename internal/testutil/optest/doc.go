// Package optest drives a single operator through batches, checkpoints and restarts, and compares it with a model.
package optest

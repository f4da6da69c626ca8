// Package optest supports model-based tests of single operators. A random history interleaves
// batches with checkpoints, restarts, compactions and memory pressure, and the output is compared
// with a brute-force model. To replay a history, pass -operators.seed.
package optest

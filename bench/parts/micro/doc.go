// Package micro benchmarks the engine's components against hand-written Go baselines, such as a
// loop over slices, a map or container/heap. Where no such code exists, the baseline is the naive
// alternative: single-key lookups, loading all state, or running without checkpoints.
//
// Rounds of the two sides are interleaved in one process, so that background load affects both
// equally, and each side reports its median. CPU-bound work is measured in CPU time, and work that
// waits in elapsed time. A ratio above 1 means that Sabot is better, regardless of the unit.
//
// Keys are encoded and hashed in advance, as they are after a shuffle; the rowkey benchmarks
// measure that step. Both sides keep their state between rounds where a job would.
//
// [Lane], [Benchmark] and [Measure] are exported for bench/peers/pebble and bench/parts/kafka.
package micro

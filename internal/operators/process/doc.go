// Package process runs keyed process functions: user code with per-key state and timers. The model
// comes from MillWheel (Akidau et al., VLDB 2013) and Flink's KeyedProcessFunction.
//
// The function is called once per row, or once per key and batch, and once per timer. By default,
// rows are processed in arrival order. With InTimeOrder, a reorder buffer holds them until the
// watermark passes, and rows and timers are interleaved by event time.
//
// A function in another process is a udf.BatchHandler. It gets the rows of many keys at once, with
// their state, so it has only one value and one timer for each key. It asks for the entries of one map
// when it needs them.
//
// # State
//
// An operator named OP has these tables:
//
//	OP          key -> one column per value handle
//	OP.HANDLE   key, map key or list index -> value
//	OP.timers   key, event time, timer ID
//	OP.ticks    key, processing time, timer ID
//	OP.waiting  key, event time + 1, position, serial number -> encoded row, count
//
// State with a TTL has an extra column with its last access time.
//
// # Invariants
//
// Each call is atomic. Handles keep an undo log, so a call that fails leaves no state, timers or
// output behind, only a dead letter.
//
// Reads check the TTL themselves. Sweeps and compactions only reclaim space, so their timing never
// affects results.
//
// State slots are valid only during one batch, watermark or tick, because keys may be evicted in
// between.
//
// # Rationale
//
// The engine knows only the values and the entries of a key. Package sabot builds lists, counters
// and reducing state from these two, so that undo, loading and eviction are not implemented for
// each kind of handle.
package process

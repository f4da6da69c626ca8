// Package timers implements the in-memory timer queue of keyed operators, and watermark tracking.
//
// # Watermarks
//
// Source.Watermark derives the watermark of a source from its splits, for lanes and checkpoints
// alike. Trail lets a silent split follow the others. Tracker combines several inputs.
//
// # Timers
//
// A Set holds the timers of one operator, lane and clock. A timer is identified by its time, key
// slot and ID, so setting it twice has no effect.
//
// The set is a variant of the calendar queue (Brown, CACM 1988) with buckets of about 4 seconds,
// called intervals. Within its interval, a timer is one word:
//
//	time 22 bits | ID 8 | slot 32 | state 2
//
// An interval is a hash set of these words, so setting or canceling a timer usually touches one
// cache line. Only the earliest interval is sorted. A fired or canceled timer leaves a tombstone
// until the hash set is rebuilt or the interval is removed.
//
// An event-time timer fires when the watermark exceeds its time. A timer at base.EndOfTime fires
// when the input ends.
//
// The package does no I/O. A Set only tracks which timers are stored, and Set.Changes reports the
// timers that the next snapshot must write. Package objstate persists them.
package timers

// Package timers keeps the timers of keyed operators in memory, and combines watermarks.
//
// Source.Watermark derives the watermark of a source from its splits, for lanes and checkpoints
// alike. A Tracker combines the watermarks of several inputs.
//
// A Set holds the timers of one operator in one lane, either of event time or of processing time. A
// timer consists of a key (as its slot in memory), an id (which of the operator's timers it is) and
// a time. Setting the same timer twice has no further effect.
//
// Timers are grouped by intervals of 4 seconds. Within its interval a timer is one word:
//
//	time within the interval 22 bits | id 8 | slot 32 | state 2
//
// An interval is a hash set of these words, so looking up a timer usually touches one cache line.
// When the interval becomes the earliest one, its timers are sorted into the order in which they
// fire. Timers set after that are appended if they are in order, and go to a heap otherwise. A
// timer that has fired or was cancelled leaves a tombstone, which lookups and the queue skip.
// Tombstones go when the hash set is rebuilt, or with the whole interval.
//
// An event-time timer fires when the watermark is greater than its time, and a timer for
// sabot.EndOfTime last of all, when the input has ended. Neither writes a delete to the stored
// state, because the committed watermark shows that they have fired. Processing-time timers have no
// such watermark and are deleted when they fire.
//
// The package does no I/O. A Set only knows which of its timers the stored state has, and Changes
// returns the ones that the next cut must write.
package timers

// Package exchange carries batches, watermarks and barriers between the lanes of one worker.
//
// Each lane of a consuming stage has an Inbox, which holds one bounded queue for each producing
// lane. The messages of one producer arrive in order. A full queue makes its producer wait, which
// propagates backpressure up to the sources; no message is ever dropped.
//
// Barriers are aligned: once the consumer has taken a barrier from one queue, it takes nothing more
// from that queue until the barriers of all other producers have arrived. The rows that the
// consumer has seen at its barrier are therefore exactly the rows that the producers had sent
// before theirs, and a snapshot through all lanes is consistent.
//
// Watermarks are combined: the inbox returns the minimum over the producers of an input whenever it
// rises.
//
// The package does not know the object store. Workers exchange rows through sections of packs
// instead.
package exchange

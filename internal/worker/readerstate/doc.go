// Package readerstate implements connectors.State, the key-value store of a change log's reader.
//
// It is a table of package objstate with a memtable of its own. A reader runs ahead of its lane on
// another goroutine, so a barrier must take only some of its writes. They pass through these steps
// in groups, one for each chunk:
//
//	open      the reader is writing                     Store.Put, Store.Delete, Store.Clear
//	sealed    the chunk is on its way to the lane       Store.Seal
//	taken     the lane has passed the chunk's position  Store.Take
//	frozen    a snapshot has the writes as a segment    Store.Freeze, Frozen.Encode
//	dropped   that snapshot is committed
//
// A read merges the groups that have not been dropped with the committed segments. A write is a put
// or a tombstone, so it does no harm if both a group and a segment contain it.
//
// A group is a byte log. The first read indexes the groups in a B-tree, so a copy of a table, which
// only writes, does not pay for the index.
//
// The package does not limit its memory. The lane counts taken groups towards its backpressure, and
// a reader can be only a few chunks ahead.
package readerstate

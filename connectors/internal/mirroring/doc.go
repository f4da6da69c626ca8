// Package mirroring contains the code that the implementations of connectors.MirrorSink share. The
// sink of a mirrored table is an ordinary sink, whose destination also follows the columns of its
// outputs.
//
// A mirror has a sink for each of its tables, most of which are idle at any time. They borrow their
// connections and caches from one [Pool], so that these do not grow with the number of tables.
//
// A sink may replace columns and keys only with an output that truncates, and must know that before
// it writes a row. [Rows] looks ahead for a truncation.
//
// A mirror may keep the rows that its tables delete. [Marks] turns stored rows into deleted ones.
//
// These sinks alter their destination when they publish, and not at the start, when outputs with
// the earlier columns may still be waiting. No schema event has to be ordered with the rows, and a
// retry repeats both the change and the rows, or neither.
package mirroring

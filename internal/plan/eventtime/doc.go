// Package eventtime describes how the columns of a stream relate to the event time of its rows.
// Each kind of operator derives this trait for its result, and SQL consults it to choose operators
// with bounded state.
//
// # Offsets
//
// The offset of a column bounds its distance from the event time. The watermark column has the
// offset [0, 0], and the start of an hourly window (-1h, 0]. A condition between two columns with
// offsets bounds the distance between the event times of two rows, which makes a join an interval
// join; see [Distance].
//
// # Deadlines
//
// A column with an offset also bounds the event time of all rows that share its value. A group with
// such a key is final once the watermark has passed this deadline. Operators with bounded state
// need the rows of a group to have one event time, so the rows are first moved to their deadline.
// Moving a row forward never makes it late.
//
// A watermark for each column would avoid the move, but would change every shuffle and the
// manifest.
//
// The package only analyzes expressions. It neither evaluates them nor chooses operators.
package eventtime

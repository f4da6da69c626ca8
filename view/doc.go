// Package view reads the keyed state of a job straight from its bucket. Any process that can read
// the bucket can do so. A view does not involve the workers, and it writes nothing.
//
//	v, err := view.Open(ctx, bucket, "flights")
//	defer v.Close()
//	rows, err := v.Get(ctx, "hourly", "JFK")       // the open windows of one key
//	for row, err := range v.Scan(ctx, "hourly") {} // all rows, ordered by the hash of their key
//
// # Consistency
//
// A View shows one checkpoint: the newest when it was opened or refreshed, or an earlier one that
// the job keeps (At, AtSavepoint). Later changes are invisible. All partitions reflect the same
// input positions, however many workers run the job.
//
// A view omits state that has expired but is still stored: windows that the partition's watermark
// has closed, event-time timers that it has passed, and values and entries whose TTL has run out.
// Event-time TTLs are compared with the partition's watermark, processing-time TTLs with the time
// at which the view was opened or refreshed.
//
// # Tables
//
// A row has the columns of the stream's key, followed by these:
//
//	kind      rows per key                columns
//	values    one if it has any value     one per value; null if it is not set
//	entries   one per map entry           entry, value
//	          one per list element        number, value; in the order of the list
//	window    one per window              window_end, window_start, the aggregates so far;
//	                                      with lateness also pane, the number of the next result
//	session   one per session             window_start, window_end, the aggregates so far; with
//	                                      lateness also pane
//	timers    one per timer               at, timer
//
// Values also include the state of reducing, aggregating and counter handles.
//
// Go structs, slices and pointers are stored in an encoding of the engine and appear as bytes.
// ReadableRows turns them into Arrow structs and lists. Map keys of type time.Time appear as
// integers, in microseconds, because the checkpoint does not distinguish them from integers.
//
// # Materialized views
//
// View.Materialized returns the streams that the job publishes with Stream.View. Unlike the tables
// above, they have exactly the columns of their stream, and never show part of a source
// transaction. SQL queries use this method too. View.Freshness reports how far the views lag, and
// whether the job has failed. A view may lack rows that could not be processed, so readers should
// check Materialized.Omitted, Follower.Omitted or Past.Omitted.
//
// A SQL view that only selects the columns of a GROUP BY has no segments of its own. Its rows are
// computed from the accumulators of that aggregation as they are read.
//
// Materialized.Indexes lists the secondary indexes of a view, whose ranges can be read in either
// direction. A complete index contains exactly the rows of its view, at every checkpoint.
//
// # History
//
// A job logs the changes of a materialized view that has a history. A Follower reads the rows of
// some views and then their changes, one whole checkpoint at a time, and can resume from a Cursor.
// Materialized.AsOf reads a view as it was.
//
// # Lifetime
//
// A job deletes objects that neither its newest checkpoint nor a kept one needs. A view whose
// checkpoint is no longer kept fails with ErrStale as soon as it needs a deleted object; Refresh
// moves it to the newest checkpoint. A view of a savepoint works until the savepoint is removed.
//
// # Many readers
//
// A Cache gives each of many readers the newest checkpoint of a job, and keeps the blocks that
// their lookups have read. Other views keep only the indexes and filters of their segments.
//
// # Limits
//
// Without an index, rows can only be looked up by key. Changes must be polled for, and there is no
// state between two checkpoints.
package view

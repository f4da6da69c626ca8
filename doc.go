// Package sabot defines stream-processing jobs. Package run executes them, and needs only a bucket
// to store their state.
//
// A job is a graph of streams with named columns:
//
//	job := sabot.NewJob("flights")
//	eventTime := sabot.EventTime("date", sabot.MaxDelay(time.Minute))
//	job.Source("flights", file.Source{URL: in}, eventTime).
//		KeyBy("origin").
//		Window(sabot.Tumbling(time.Hour)).
//		Aggregate("hourly", sabot.Count().As("flights"), sabot.Avg("delay").As("avg_delay")).
//		Sink("parquet", file.Sink{URL: out})
//
// Building a job does no I/O. [Job.Plan] reports all errors at once, each with the file and line of
// the call. Connectors configure the location and format of data, operator options define the
// results, and the flags of package run control execution.
//
// # Changelogs
//
// A stream is either append-only or a changelog, in which a row can retract an earlier row. Running
// aggregates, top-N and unbounded outer joins produce changelogs. Write a changelog to a sink with
// a key, or convert it with [Stream.Changes] or [Stream.Final].
//
// # Go functions
//
// [Map], [FlatMap], [FilterFunc] and [Process] run Go functions on structs whose fields map to
// columns: QuietFrom maps to quiet_from, unless a sabot or json tag gives another name. Use a
// pointer for a nullable column, and a string (exact) or float64 for a decimal. Structs, slices and
// maps may nest; see package [github.com/sabot-stream/sabot/arrow/structs].
//
// If a function returns an error, the row and the error are written to the job's dead letters.
//
// # State
//
// State is scoped to an operator and a key. A process function declares state with [NewValue],
// [NewMap], [NewList] and similar functions. State is stored under the operator's name, so keep the
// name stable when you change a job. docs/reference/edits.md has the rules for edits.
//
// # Event time
//
// [EventTime] and [EventTimeOf] assign each row of a source its event time. The watermark trails
// the highest event time by [MaxDelay], and triggers windows and timers. Rows behind the watermark
// are late, and become dead letters; see [Stream.Late] and [DropLate].
// The watermark also waits for whole files and for the clock, unless
// the source is [Ordered].
//
// # Decimals
//
// Addition, subtraction, multiplication and [Sum] of decimals are exact. The result is a decimal if
// it cannot exceed 38 digits, and otherwise a numeric of any size. Quotients are numerics with at
// least 16 significant digits. See [Avg] for the type of a mean.
package sabot

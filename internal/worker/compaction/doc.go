// Package compaction runs the compaction tasks that a coordinator schedules. It merges segments,
// writes the results to the bucket, and adds them to the worker's next report.
//
//	tasks of one term and cut ── Run ──> outputs in the bucket, Done ── AddTo ──> report
//
// Tasks that are scheduled together share requests (ADR 19): inputs close to each other are read
// with one GET, and small outputs share an object. Large results are split by hash range into
// outputs of 64 MiB. Each is written as soon as it is full, so memory use does not grow with the
// state.
//
// If a task fails, its inputs stay in use and the objects that it has written are deleted. No
// report has named them.
//
// The package does not choose the tasks; that is done in internal/coord. Nor does it decide whether
// a result is accepted, which checkpoint.Fold does.
package compaction

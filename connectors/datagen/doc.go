// Package datagen is a source of generated rows for benchmarks, tests and first steps:
//
//	job.Source("clicks", datagen.Source{Rate: 1000, Keys: 500}, sabot.EventTime("at"))
//
// Rows depend only on their number and on the fields of the Source. Reading them again, with any
// number of processes, therefore gives the same rows. A position is a number of rows, and reading
// resumes exactly there. The columns are:
//
//	row      int64           number of the row, from 0; row n is in split n % Splits
//	at       timestamptz     event time
//	key      int64           0 to Keys-1; with Skew, small keys are more frequent
//	value    int64           0 to 999
//	payload  utf8            Bytes characters that compress badly; only if Bytes is set
//	created  timestamptz     when the row was due; only with a Rate
//
// With a Rate, a row is produced when it is due, or later if the job falls behind. The time since
// created is therefore the row's full latency, waiting included. If a split has more than one row
// per millisecond, rows are produced in batches, each when its first row is a millisecond old.
//
// The first row of a split is due at Begin, or when a run first opens the split. A resumed run
// keeps the schedule, so rows that were due while it was down are produced at once.
package datagen

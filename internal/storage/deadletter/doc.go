// Package deadletter defines how dead letters are stored, listed and replayed.
//
//	JOB/dead/RUN/SNAPSHOT-INDEX.jsonl   one Letter per line
//	JOB/dead/RUN/SINK-RANGE-OUTPUT-INDEX.jsonl  rows that a destination has rejected
//	JOB/replays/RUN/NUMBER.json         a request: the names of the files to replay
//	JOB/repairs/RUN/SNAPSHOT-INDEX.jsonl  the letters of earlier files whose rows no longer fail
//
// All these objects are immutable.
//
// # Failures
//
// A letter about a row of a changelog is a failure, and has a Node. It ends when the row is
// retracted. Lanes upload [Changes] to the failures, which [Consolidate] sums up over whole source
// transactions. The failures that remain become dead letters, and those that have ended become
// repairs.
//
// # Replays
//
// The requests form a log, which the job reads like any other input: its position is in the
// manifest, and commits together with the effects of the replayed records. Each file is in at most
// one request, so each letter is replayed at most once.
//
// A replay consumes every letter that has a Record. If the record fails again, the same checkpoint
// writes the letter to a new file, for a later request. Other letters stay where they are.
//
// A row that a destination has rejected goes straight to its sink, and so becomes part of a new
// output. If the destination rejects it again, it gets a new letter. Likewise, the row or timer of a
// failed call goes straight to the operator of its function.
package deadletter

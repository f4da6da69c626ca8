// Package deadletter defines how dead letters are stored, listed and replayed.
//
//	JOB/dead/RUN/SNAPSHOT-INDEX.jsonl   one Letter per line
//	JOB/replays/RUN/NUMBER.json         a request: the names of the files to replay
//
// Both kinds of object are immutable. The requests form a log, which the job reads like any other
// input: its position is in the manifest, and commits together with the effects of the replayed
// records. Each file is in at most one request, so each letter is replayed at most once.
//
// A replay consumes every letter that has a Record. If the record fails again, the same checkpoint
// writes the letter to a new file, for a later request. Other letters stay where they are.
package deadletter

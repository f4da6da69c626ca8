// Package connectors defines how rows enter and leave a job. A connector implements [Source],
// [Sink] or [ImmediateSink]. Its capabilities say how the engine must treat it, and the other
// interfaces add optional behavior. docs/connectors/writing.md explains how to write one.
//
// A source divides its data into splits and opens a reader for each split, as in Flink's source API
// (FLIP-27). The engine checkpoints each reader's position together with the job's state, and
// reopens the split there after a restart. Exactly-once processing therefore requires only that a
// split is replayable: the same position is always followed by the same rows.
//
// A committed sink receives rows after their checkpoint has committed, grouped into outputs. Each
// output is published at least once, always with the same [OutputID] and the same rows. A sink that
// deduplicates by ID delivers exactly once.
//
// Package connectors/conntest checks an implementation against these contracts.
package connectors

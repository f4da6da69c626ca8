// Package connectors defines how rows enter and leave a job. A connector implements [Source],
// [Sink] or [ImmediateSink], and any of the small interfaces beside them.
//
// A source divides its data into splits and returns a reader for each of them. The engine stores
// the position of every reader with the job's state, and opens new readers there after a restart:
// exactly-once processing needs only that a reader returns the same rows after the same position.
//
// A committed sink publishes outputs, each at least once and always with the same [OutputID]. A
// sink that ignores ids which it has already published delivers exactly once.
//
// Package connectors/conntest checks an implementation against these contracts.
package connectors

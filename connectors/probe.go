package connectors

// EndProber is implemented by a Reader or LogReader that can find the current end of its input. The
// engine probes when it opens a reader, and for each sync, as in REFRESH MATERIALIZED VIEW. A run
// with --until-idle ends when its readers have reached their first probe.
//
// Any other reader has reached the end when a Read that began after the sync returns an empty chunk
// while its Lag is Empty, or returns io.EOF. That is wrong for a reader that fetches in the
// background, and may never happen under constant writes.
//
// A LogReader answers for its log, and need not wait for the tables that are Capture.Copying.
//
// The goroutine that calls Read calls both methods. Neither may block.
type EndProber interface {
	// ProbeEnd begins to look for the end of the input, and replaces any earlier probe. The end
	// must not precede any input that was committed before the call, and must not move with later
	// input. ProbeEnd may be called before the first Read. The reader retries or reports a failure
	// as usual.
	ProbeEnd()
	// ReachedEnd reports whether Read has returned all input up to the end that the last probe has
	// found. The engine asks after each Read, so a Notifier must call wake when the answer may have
	// changed. If the input has not changed, a probe should not change the position, because that
	// costs a checkpoint.
	ReachedEnd() bool
}

// Package conntest is the conformance suite for connectors. It checks the contracts that the engine
// relies on but the type system cannot express.
//
// [Source] reads a source once, and then replays it from every position with a new instance, as the
// engine does after a crash. It repeats this for several chunk sizes and projections. [Discoverer]
// adds splits, and [Mutable] renames, rewrites, hides and damages them. [Capture] checks the
// transaction boundaries of change data capture. [Probing] checks that a reader finds the current
// end of its input.
//
// [Sink] checks idempotence by publishing outputs repeatedly and concurrently. [Upserts] and
// [Refusals] cover sinks with a key and values that a destination cannot hold. [Mirror] takes the
// sinks of a mirror through migrations.
//
// [ChangingSource] and [ChangingSink] run a job while others rename, drop, retype, replace and
// restore its table. The job must follow correctly, or stop with a remedy that works.
//
// [SilentSource] and [SilentSink] run a job whose connections stop carrying data. It must report
// the outage, and connect again.
//
// [ChaosJob] runs a job in child processes, which it kills and freezes at random moments.
//
// The suite is a black-box test: it compares a source with rows that the caller provides, and a
// sink with the contents of its destination. It does not check memory use or behavior under load.
package conntest

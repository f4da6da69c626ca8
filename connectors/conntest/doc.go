// Package conntest is the conformance suite for connectors. It checks the behaviour that the engine
// relies on and that types cannot express.
//
// Source reads a source as a whole and then again from every position that it returned, each time
// with a new value of the source, as the engine does after a crash. The remaining rows must be the
// same. It repeats this for several chunk sizes and selections of columns.
//
// Discoverer adds splits to a source, and checks that each is found and read from its beginning.
//
// Mutable renames, rewrites, hides and damages the splits of a source. Each row must be read once, or
// the source must name the split.
//
// Sink publishes outputs repeatedly and concurrently, under the same id and under ids that differ
// in one part. It checks that Sweep removes exactly the sink's own outputs among foreign objects.
//
// Victim runs a job in processes of its own, and kills and freezes them at random moments.
//
// The suite knows nothing about files or brokers. It compares a source with rows that the test
// provides, and a sink with the contents of its destination. It checks neither the memory use of a
// connector nor its behaviour under load.
package conntest

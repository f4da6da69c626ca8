// Package yamljob compiles YAML job files into calls of the job builder. docs/reference/jobfile.md is the
// language reference.
//
//	job: flights
//	params:
//	  input: testdata/flights.parquet
//	sources:
//	  flights:
//	    file: {url: "${input}"}
//	    event_time: {column: date, max_delay: 1m}
//	operators:
//	  hourly:
//	    from: flights
//	    filter: delay > 15
//	    key_by: [origin]
//	    window: {tumbling: 1h}
//	    aggregate: {flights: count(), worst: max(delay)}
//	sinks:
//	  parquet: {from: hourly, file: {url: out/flights, format: parquet}}
//
// After parameter substitution, one pass over the YAML tree adds sources, operators and sinks in
// file order. An input must be defined before its use, so the graph has no cycles. Errors do not
// stop the pass: each is recorded with its line, a placeholder replaces the faulty part, and the
// job's Plan method reports them together.
//
// Connectors decode their own options (see package option). State is stored under operator names,
// so renaming an operator loses its state. Process functions need a job written in Go.
//
// The package makes the same calls as a Go program, so checks, messages and fingerprints come from
// the engine, and a job can move between YAML and Go if its plan stays the same. Every process
// needs the file: a stored plan cannot run by itself, because it omits the settings of connectors.
package yamljob

// Package yamljob is a notation for tests of the Go job builder. It compiles YAML into the calls
// that a Go program would make, so that a test can store a job as data, and edit it as text:
//
//	job: flights
//	sources:
//	  flights:
//	    file: {url: flights.parquet}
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
// An operator must come after its inputs. Connectors take the options that they have in SQL, and
// expressions have the syntax and the types of SQL. The error for an unknown key lists the valid
// ones, and the tests of this package show each operator.
//
// No program reads this notation. Write a test in SQL unless it is about jobs in Go.
package yamljob

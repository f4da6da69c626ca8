// Package debezium decodes change events into rows. It reads Debezium's events, and the
// plain upserts of a compacted topic. Connectors use it; jobs set the options of a connector
// instead:
//
//	kafka.Source{Brokers: brokers, Topic: "db.stock", Debezium: true, Key: []string{"id"}}
//
// # Decoding
//
// One pass validates an event and finds its members: a jsontext.Outline for JSON, and the [Parser]
// of a binary format. The event may have a Kafka Connect [Schema]. Each value that the job reads
// then goes straight into its column:
//
//	{"op":"u","after":{"id":7,"price":"BNI=","day":20454}}  ->  7, 12.34, 2026-01-01
//
// Most events in JSON skip that pass, because they repeat the text of an earlier event apart from
// their values; see shape.go.
//
// If a column is nested, or its type differs from that of the event's values, the value is first
// converted from Debezium's encoding to ordinary JSON. The rules of formats.JSON then decide
// whether it fits.
//
// The field before supplies only the old key and omitted values, because databases often leave it
// incomplete. The engine keeps the old row, and skips redelivered events by their log positions.
//
// # Invariants
//
// A message decodes the same way in every process and after every restart. Encodings that its
// schema does not state are therefore inferred only once, by [Options.Describe]. A value whose
// encoding remains ambiguous, or that contradicts the inferred unit, is a bad record. A column that
// vanishes from the events stops the job.
package debezium

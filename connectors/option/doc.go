// Package option lets a connector declare its options for SQL.
//
// The SQL front end converts a WITH clause into a tree of [Node] values, and passes the tree to a
// [Connector]. A dotted name such as csv.comma is a path in that tree. The connector binds each
// option name to a field, as with package flag:
//
//	func decodeSink(v option.Value) option.Sink {
//		var s Sink
//		v.Decode(option.Fields{"url": &s.URL, "timeout": &s.Timeout})
//		return option.Sink{Committed: s}
//	}
//
// The reference in docs/reference takes an option's meaning from the comment above its entry, or
// else from the comment of its field.
//
// Decoding does no I/O and continues after an error, so that the user sees all errors at once, each
// with its position. Rules that also apply to Go jobs belong in the connector's Describe or Check
// method. A program adds Avro and Protobuf with [Connector.WithFormats], so importing a connector
// links neither.
//
// Struct tags would be shorter, but several options do not map to a single field, such as Kafka's
// create and start.
package option

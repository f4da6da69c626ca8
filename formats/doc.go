// Package formats decodes messages into columns and encodes rows as messages, for every connector
// whose records are bytes: Kafka, Kinesis, HTTP and text files.
//
// A [Format] is a plain value with the options that a user sets. A connector asks it for the
// columns of a topic, for a [Decoder] at the start of a split, and for an [Encoder] of a sink:
//
//	dec, err := formats.JSON{}.NewDecoder(ctx, topic, formats.Columns(schema))
//	...
//	rows := build.Len()
//	err = dec.Decode(ctx, build, message)
//	if bad := formats.AsBad(err); bad != nil {
//		build.Truncate(rows) // some columns of the row may have been appended
//		chunk.Bad = append(chunk.Bad, bad.Record(message, "partition 3, offset 17"))
//	} else if err != nil {
//		return err // transient, such as a schema registry outage
//	}
//
// This package implements the formats that need no schema: [JSON], [CSV], [Lines] and [Raw]. They
// decode directly into columns, and parse values with package types.
//
// Decoders read the bytes of a message themselves. A library would build an object for each
// message, whose values would then be copied into columns. That allocates, and takes several times
// as long.
package formats

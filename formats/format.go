package formats

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
)

// Format is a message format with its options. Implementations must be safe for concurrent use.
type Format interface {
	// Validate reports all invalid options. It does no I/O.
	Validate() error
	// Describe returns the columns of a topic: Topic.Columns if the user declared them, and
	// otherwise the columns derived from the message schema. The result has the connectors.Identity
	// of the messages, if the format has one. Its errors have a Kind.
	Describe(context.Context, Topic) (*arrow.Schema, error)
	// NewDecoder returns a decoder for a subset of the columns that Describe returned.
	NewDecoder(context.Context, Topic, []Column) (Decoder, error)
	// NewEncoder returns an encoder for rows with the given schema, or an error of kind Invalid if
	// the format cannot represent them. Sinks call it before the job starts, to fail early.
	NewEncoder(context.Context, Topic, *arrow.Schema) (Encoder, error)
}

// Topic describes the messages of one topic, stream or inbox.
type Topic struct {
	Name    string        // names the subject in a schema registry
	Key     bool          // the messages are the keys of the topic's records, not their values
	Columns *arrow.Schema // columns that the user has declared; nil if there are none
	// Known lists all columns of the source, including unused columns. If it is not nil, decoders
	// count all other fields; see UnknownFields.
	Known []string
	// Described has the types of the known columns before field pruning. If it is not nil, decoders
	// also count the fields that its structs lack, by paths such as "items[].color". It also has the
	// recorded identity, and for that purpose is passed to Describe when a run resumes.
	Described *arrow.Schema
	// Table means that the messages are the rows of a table, as in a compacted topic. A field that a
	// newer schema has removed is then always an error; for events, see RemovedFields.
	Table bool
	// Whole means that the only column receives the whole message, even if that has fields.
	Whole bool
	// Lossless means that consumers must get every value. JSON then writes NaN and the infinities as strings
	// instead of null. A generated Avro schema has only valid names, and a decimal for a uint64 instead of
	// the long that running jobs have registered.
	Lossless bool
	// TimeZone is as in connectors.OpenRequest.
	TimeZone string
	// RowLimit bounds the blocks of a container file.
	RowLimit connectors.RowLimit
}

// TypeColumn is a string column that receives the full name of a message's Avro record or Protobuf
// type. A source that declares it reads messages of all types. Any other source reads only one.
const TypeColumn = "_type"

// ReadsAllTypes reports whether the user has declared TypeColumn.
func (t Topic) ReadsAllTypes() bool { return t.Columns != nil && t.Columns.HasField(TypeColumn) }

// Registered is implemented by formats whose messages may name a schema in a registry.
type Registered interface {
	// KeyFormat returns the format of keys from the same producer, or nil if there is no registry.
	KeyFormat() Format
	// SchemaUse is as for registry.Registry. It returns nil if there is no registry.
	SchemaUse(SchemaID) func() connectors.SchemaUse
}

// Column is a column that a Decoder fills.
type Column struct {
	arrow.Field
	At int // its position in the builder

	rules textRules
}

// Columns returns the columns of a schema with their positions. A connector removes the columns
// that it fills itself, such as a record's offset.
func Columns(schema *arrow.Schema) []Column {
	columns := make([]Column, schema.NumFields())
	for i, f := range schema.Fields() {
		columns[i] = Column{Field: f, At: i}
	}
	return columns
}

// Decoder decodes messages. It is not safe for concurrent use.
type Decoder interface {
	// Decode appends one value to each of the decoder's columns, or nulls for a nil message (a
	// tombstone). It does not retain the message.
	//
	// An error may leave a partial row, which the caller must truncate. Unless AsBad finds a *Bad
	// in the error, the caller must retry the message, or stop if the error is of kind Invalid.
	Decode(ctx context.Context, to *batch.Builder, message []byte) error
}

// UnknownFields is implemented by decoders whose messages have named fields.
type UnknownFields interface {
	// UnknownFields returns the number of messages since the last call that contained each field
	// missing from Topic.Known, or nil if there were none.
	UnknownFields() map[string]int64
}

// TakeUnknown returns and resets the decoder's counts of unknown fields, for
// connectors.Chunk.Unknown. It returns nil if the decoder is nil or does not implement
// [UnknownFields].
func TakeUnknown(d Decoder) map[string]int64 {
	if u, ok := d.(UnknownFields); ok {
		return u.UnknownFields()
	}
	return nil
}

// RemovedFields is implemented by decoders that notice if their messages no longer have a field.
type RemovedFields interface {
	// RemovedFields returns the number of messages since the last call that lacked each column because
	// their schema has removed its field, or their producer seems to have. It returns nil if there were none.
	RemovedFields() map[string]int64
}

// TakeRemoved is like TakeUnknown, for [RemovedFields] and connectors.Chunk.Removed.
func TakeRemoved(d Decoder) map[string]int64 {
	if r, ok := d.(RemovedFields); ok {
		return r.RemovedFields()
	}
	return nil
}

// AbsentFields is implemented by decoders whose messages may omit any field.
type AbsentFields interface {
	// AbsentFields is like RemovedFields, for the fields that none of the decoder's messages has had. A reader of
	// files calls it instead, at the end of each file.
	AbsentFields() map[string]int64
}

// Encoder encodes rows. It is not safe for concurrent use.
type Encoder interface {
	// Encode appends one message per row, deterministically, and does not retain the rows. If a
	// value cannot be encoded, the error wraps a *Bad, and the messages for all earlier rows have
	// been appended.
	Encode(ctx context.Context, to *Messages, rows arrow.RecordBatch) error
}

// Messages stores encoded messages in one buffer, to avoid an allocation per message.
type Messages struct {
	Data []byte
	ends []int  // end offsets in Data
	null []bool // nil if no message is null
}

// Len returns the number of messages.
func (m *Messages) Len() int { return len(m.ends) }

// At returns a message, or nil if it is null. It is valid until the next Reset.
func (m *Messages) At(i int) []byte {
	if m.null != nil && m.null[i] {
		return nil
	}
	from := 0
	if i > 0 {
		from = m.ends[i-1]
	}
	if from == m.ends[i] {
		return []byte{} // Data may still be nil
	}
	return m.Data[from:m.ends[i]:m.ends[i]]
}

// End completes the message that the caller has appended to Data.
func (m *Messages) End() {
	m.ends = append(m.ends, len(m.Data))
	if m.null != nil {
		m.null = append(m.null, false)
	}
}

// EndNull adds a null message.
func (m *Messages) EndNull() {
	if m.null == nil {
		m.null = make([]bool, len(m.ends), len(m.ends)+16)
	}
	m.ends = append(m.ends, len(m.Data))
	m.null = append(m.null, true)
}

// Reset removes all messages and keeps the memory.
func (m *Messages) Reset() { m.Data, m.ends, m.null = m.Data[:0], m.ends[:0], nil }

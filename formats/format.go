package formats

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
)

// Format is a format of messages, with its options. Its methods may be called from any goroutine.
type Format interface {
	// Validate reports everything that is wrong with the options. It does no I/O.
	Validate() error
	// Describe returns the columns of a topic's messages. These are Topic.Columns, if the user has
	// declared any, and otherwise those of the messages' schema. The errors have a Kind.
	Describe(context.Context, Topic) (*arrow.Schema, error)
	// NewDecoder returns a decoder of messages into some of the columns that Describe returned.
	NewDecoder(context.Context, Topic, []Column) (Decoder, error)
	// NewEncoder returns an encoder of rows with the given schema. It returns an error of kind
	// Invalid if the format cannot hold such rows, so sinks call it before a job starts.
	NewEncoder(context.Context, Topic, *arrow.Schema) (Encoder, error)
}

// Topic describes the messages of one topic, stream or inbox.
type Topic struct {
	Name    string        // names the subject in a schema registry
	Key     bool          // the messages are the keys of the topic's records, not their values
	Columns *arrow.Schema // columns that the user has declared; nil if there are none
	// Known lists all columns of the source, also those that the job does not use. Decoders count
	// the fields that are not among them, see UnknownFields. Nil: they do not.
	Known []string
}

// Column is a column that a Decoder fills.
type Column struct {
	arrow.Field
	At int // its position in the builder
}

// Columns returns all columns of a schema at their positions. A connector removes those that it
// fills itself, such as the offset of a record.
func Columns(schema *arrow.Schema) []Column {
	columns := make([]Column, schema.NumFields())
	for i, f := range schema.Fields() {
		columns[i] = Column{f, i}
	}
	return columns
}

// Decoder decodes messages. It is used by one goroutine.
type Decoder interface {
	// Decode appends one value to each of the decoder's columns. For a nil message, which brokers
	// call a tombstone, these are nulls. The message is not retained.
	//
	// After an error, some of the columns may have a value more than others, and the caller must
	// truncate the builder. If AsBad finds no *Bad in the error, the message may be good, and must
	// be decoded again later.
	Decode(ctx context.Context, to *batch.Builder, message []byte) error
}

// UnknownFields is implemented by decoders of messages that have names or a schema.
type UnknownFields interface {
	// UnknownFields returns, by field, the number of messages since the last call that had a field
	// missing from Topic.Known; nil if there were none.
	UnknownFields() map[string]int64
}

// TakeUnknown returns and resets the decoder's counts of unknown fields, for connectors.Chunk.Unknown.
// It returns nil if the decoder is nil or does not implement [UnknownFields].
func TakeUnknown(d Decoder) map[string]int64 {
	if u, ok := d.(UnknownFields); ok {
		return u.UnknownFields()
	}
	return nil
}

// Encoder encodes rows. It is used by one goroutine.
type Encoder interface {
	// Encode appends one message for each row. Equal rows give equal messages. The rows are not
	// retained. If the format cannot hold a value, AsBad finds a *Bad in the error, and the
	// messages of all earlier rows have been appended.
	Encode(ctx context.Context, to *Messages, rows arrow.RecordBatch) error
}

// Messages holds encoded messages one after another, so that a batch of them needs no memory of its
// own for each.
type Messages struct {
	Data []byte
	ends []int  // of each message in Data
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

// End ends a message that has been appended to Data.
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

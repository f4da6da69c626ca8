package kafka

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/internal/metadata"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/debezium"
)

// Metadata columns. A source provides them only if its schema declares them. In the rows of a sink, the
// first four set that part of a record.
const (
	KeyColumn       = "_key"       // any type; see Source.KeyFormat
	HeadersColumn   = "_headers"   // string: a JSON object
	TimestampColumn = "_timestamp" // timestamptz: set by the producer or the broker; null if by neither
	TopicColumn     = "_topic"     // string
	PartitionColumn = "_partition" // int32
	OffsetColumn    = "_offset"    // int64
)

// noTimestamp is the timestamp of a record that has none.
const noTimestamp = -1

var metadataColumns = metadata.Columns{
	{Name: KeyColumn},
	{Name: HeadersColumn, Type: types.String},
	{Name: TimestampColumn, Type: types.TimestampTZ},
	{Name: TopicColumn, Type: types.String},
	{Name: PartitionColumn, Type: types.Int32},
	{Name: OffsetColumn, Type: types.Int64},
}

// decoder appends records to the columns of a reader.
type decoder struct {
	value formats.Decoder
	key   formats.Decoder // nil: the column is not read
	// Builder indexes of the metadata columns, or -1 if unused.
	headers, timestamp, topic, partition, offset int

	topicName string
	number    int32

	changes  *debezium.Decoder // nil unless the topic holds changes
	afterGap bool              // offsets are missing before the current record
}

func newDecoder(ctx context.Context, s Source, topic formats.Topic, number int32, schema *arrow.Schema) (
	*decoder, error) {
	at := func(name string) int {
		if i := schema.FieldIndices(name); len(i) > 0 {
			return i[0]
		}
		return -1
	}
	d := &decoder{
		headers:   at(HeadersColumn),
		timestamp: at(TimestampColumn),
		topic:     at(TopicColumn),
		partition: at(PartitionColumn),
		offset:    at(OffsetColumn),
		topicName: topic.Name,
		number:    number,
	}
	// Key and metadata columns are hidden from the format, which would otherwise look for them in
	// the message and append to them a second time.
	var value, key []formats.Column
	marked := formats.Marked(schema, s.Schema)
	for _, c := range formats.Columns(marked) {
		if c.Name == KeyColumn {
			key = append(key, c)
		} else if !metadataColumns.Has(c.Name) {
			value = append(value, c)
		}
	}
	// A part of the record that feeds no column gets no decoder, so it is never parsed.
	var err error
	if len(key) > 0 {
		if d.key, err = s.keyDecoder(ctx, topic.Name, key[0]); err != nil {
			return nil, err
		}
	}
	if s.readsChanges() {
		return d, d.readChanges(ctx, s.changes(), topic, marked)
	}
	_, isJSON := s.format().(formats.JSON)             // a value may hold several rows
	_, isRegistered := s.format().(formats.Registered) // a value may have another type
	if len(value) > 0 || isJSON || isRegistered {
		d.value, err = s.format().NewDecoder(ctx, topic, value)
	}
	return d, err
}

// append appends one row. After an error, the caller truncates the builder.
func (d *decoder) append(ctx context.Context, to *batch.Builder, rec *record) error {
	if d.changes != nil {
		return d.appendChanges(ctx, to, rec)
	}
	if d.value != nil {
		if err := d.value.Decode(ctx, to, rec.value); err != nil {
			return err
		}
	}
	return d.appendMetadata(ctx, to, rec)
}

func (d *decoder) appendMetadata(ctx context.Context, to *batch.Builder, rec *record) error {
	if d.key != nil {
		if err := d.key.Decode(ctx, to, rec.key); err != nil {
			return err
		}
	}
	if d.headers >= 0 {
		text, err := headersJSON(rec)
		if err != nil {
			return err
		}
		to.AppendBytes(d.headers, text)
	}
	if d.timestamp >= 0 && rec.ms == noTimestamp {
		to.AppendNull(d.timestamp)
	} else if d.timestamp >= 0 {
		to.AppendInt(d.timestamp, rec.ms*1000)
	}
	if d.topic >= 0 {
		to.AppendString(d.topic, d.topicName)
	}
	if d.partition >= 0 {
		to.AppendInt(d.partition, int64(d.number))
	}
	if d.offset >= 0 {
		to.AppendInt(d.offset, rec.offset)
	}
	return nil
}

package protobuf

import (
	"context"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

type decoder struct {
	schemas.Plans[*plan]
	format  Format
	topic   formats.Topic
	columns []formats.Column
	only    *plan // set if messages have no header

	header string // from the previous message, whose plan usually applies again
	plan   *plan
}

// Decode implements formats.Decoder.
func (d *decoder) Decode(ctx context.Context, to *batch.Builder, message []byte) error {
	if message == nil {
		return schemas.AppendNulls(to, d.columns)
	}
	if d.only != nil {
		return d.only.decode(to, message)
	}
	size := headerSize(message)
	if size < 0 {
		return &formats.Bad{
			Reason: "it does not begin with the id of a registered schema",
			Remedy: "set descriptors instead of registry, if the messages have no header",
		}
	}
	if header := message[:size]; string(header) != d.header {
		p, err := d.Get(header, func(id int) (*plan, error) { return d.resolve(ctx, id, header) })
		if err != nil {
			return err
		}
		d.header, d.plan = string(header), p
	}
	return d.plan.decode(to, message[size:])
}

// headerSize returns the header's length without allocating, or -1 if it is invalid. The schema id
// is followed by the message type's index path: a count and indexes, as zigzag varints.
func headerSize(m []byte) int {
	_, rest, ok := formats.SchemaHeader(m)
	if !ok {
		return -1
	}
	count, at := binary.Varint(rest)
	for i := int64(0); i < count && at > 0; i++ {
		_, n := binary.Varint(rest[at:])
		if n <= 0 {
			return -1
		}
		at += n
	}
	if at <= 0 || count < 0 || count > maxDepth {
		return -1
	}
	return formats.SchemaHeaderSize + at
}

// messageAt follows a header's index path to a message type. It returns nil if there is none.
func messageAt(file protoreflect.FileDescriptor, header []byte) (m protoreflect.MessageDescriptor) {
	path, _, _ := new(sr.ConfluentHeader).DecodeIndex(header[formats.SchemaHeaderSize:], 0) // headerSize validated it
	level := file.Messages()
	for _, i := range path {
		if i < 0 || i >= level.Len() {
			return nil
		}
		m = level.Get(i)
		level = m.Messages()
	}
	return m
}

func (d *decoder) resolve(ctx context.Context, id int, header []byte) (*plan, error) {
	file, err := d.format.registered(ctx, id)
	if err != nil {
		return nil, err
	}
	m := messageAt(file, header)
	if m == nil {
		return nil, &formats.Bad{Reason: "the schema does not have the message type that the header names"}
	}
	return newPlan(m, d.columns, d.topic)
}

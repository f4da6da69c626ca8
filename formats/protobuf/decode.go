package protobuf

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/registry"
)

type decoder struct {
	format  Format
	topic   formats.Topic
	columns []formats.Column
	only    *plan // of messages without a header; nil if they have one

	header  string // of the last message: the id of the schema, and which of its messages this is
	plan    *plan
	plans   map[string]*plan
	refused map[string]error // schemas that do not exist, or do not fit the columns
}

// Decode implements formats.Decoder.
func (d *decoder) Decode(ctx context.Context, to *batch.Builder, message []byte) error {
	if message == nil {
		for i := range d.columns {
			if err := formats.AppendNull(to, &d.columns[i]); err != nil {
				return err
			}
		}
		return nil
	}
	if d.only != nil {
		return d.only.decode(to, message)
	}
	size := headerSize(message)
	if size < 0 {
		return &formats.Bad{
			Reason: "it does not begin with the id of a registered schema",
			Remedy: "give protobuf a file of descriptors instead of a registry, if the messages have no header",
		}
	}
	if header := message[:size]; string(header) != d.header {
		p, err := d.planOf(ctx, string(header))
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
	_, rest, ok := registry.Header(m)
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
	return registry.HeaderSize + at
}

// messageAt returns the message type that a header stands for, or nil.
func messageAt(file protoreflect.FileDescriptor, header string) protoreflect.MessageDescriptor {
	rest := []byte(header[registry.HeaderSize:])
	count, n := binary.Varint(rest)
	rest = rest[n:]
	if count == 0 {
		count, rest = 1, []byte{0}
	}
	var all interface {
		Messages() protoreflect.MessageDescriptors
	} = file
	var m protoreflect.MessageDescriptor
	for range count {
		i, n := binary.Varint(rest)
		rest = rest[n:]
		if i < 0 || i >= int64(all.Messages().Len()) {
			return nil
		}
		m = all.Messages().Get(int(i))
		all = m
	}
	return m
}

// planOf returns the plan for a header.
func (d *decoder) planOf(ctx context.Context, header string) (*plan, error) {
	if p := d.plans[header]; p != nil {
		return p, nil
	}
	if err := d.refused[header]; err != nil {
		return nil, err
	}
	id, _, _ := registry.Header([]byte(header))
	p, err := d.resolve(ctx, id, header)
	switch {
	case errors.Is(err, registry.ErrNotFound):
		err = &formats.Bad{Reason: fmt.Sprintf("its schema has the id %d, which the registry does not have", id)}
	case formats.AsBad(err) != nil:
		bad := *formats.AsBad(err)
		bad.Reason = fmt.Sprintf("its schema, with the id %d, does not fit: %v", id, err)
		err = &bad
	case err != nil:
		return nil, err // the registry cannot be asked, so the message may be good
	default:
		d.plans[header] = p
		return p, nil
	}
	d.refused[header] = err
	return nil, err
}

func (d *decoder) resolve(ctx context.Context, id int, header string) (*plan, error) {
	file, err := d.format.registered(ctx, id)
	if err != nil {
		return nil, err
	}
	m := messageAt(file, header)
	if m == nil {
		return nil, &formats.Bad{Reason: "the schema does not have the message type that the header names"}
	}
	return newPlan(m, d.columns, d.topic.Known)
}

// UnknownFields implements formats.UnknownFields.
func (d *decoder) UnknownFields() map[string]int64 {
	var unknown map[string]int64
	take := func(p *plan) {
		for _, name := range p.unknown {
			if p.count > 0 {
				if unknown == nil {
					unknown = map[string]int64{}
				}
				unknown[name] += p.count
			}
		}
		p.count = 0
	}
	if d.only != nil {
		take(d.only)
	}
	for _, p := range d.plans {
		take(p)
	}
	return unknown
}

package avro

import (
	"context"
	"errors"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
	"github.com/sabot-stream/sabot/formats/registry"
)

type decoder struct {
	schemas.Plans[*plan]
	format  Format
	topic   formats.Topic
	columns []formats.Column
	only    *plan // set if messages have no header

	id   int // from the previous message, whose plan usually applies again
	plan *plan
	in   input
}

// Decode implements formats.Decoder.
func (d *decoder) Decode(ctx context.Context, to *batch.Builder, message []byte) error {
	if message == nil {
		return schemas.AppendNulls(to, d.columns)
	}
	p := d.only
	if p == nil {
		id, rest, ok := formats.SchemaHeader(message)
		if !ok {
			return &formats.Bad{
				Reason: "it does not begin with the id of a registered schema",
				Remedy: "set schema instead of registry, if the messages have no header",
			}
		}
		if id != d.id || d.plan == nil {
			next, err := d.Get(message[:formats.SchemaHeaderSize], func(id int) (*plan, error) { return d.resolve(ctx, id) })
			if err != nil {
				return err
			}
			d.id, d.plan = id, next
		}
		p, message = d.plan, rest
	}
	d.in = input{m: message, buf: d.in.buf}
	// Trailing bytes usually mean that the message has a different schema.
	if p.decode(to, &d.in) == nil && d.in.at < len(message) {
		d.in.invalid("trailing data: %d bytes remain", len(message)-d.in.at)
	}
	return d.in.err
}

func (d *decoder) resolve(ctx context.Context, id int) (*plan, error) {
	s, err := d.format.byID(ctx, id)
	if err != nil {
		return nil, err
	}
	return rootPlan(s, d.topic, d.columns, func(path []string) (*field, error) { return d.firstField(ctx, path) })
}

// firstField returns a field from the oldest version of the subject that has it. Versions are
// immutable, so a replay uses the same default.
func (d *decoder) firstField(ctx context.Context, path []string) (*field, error) {
	subject := d.format.subject(d.topic)
	versions, err := d.format.Registry.Versions(ctx, subject)
	if err != nil && !errors.Is(err, registry.ErrNotFound) {
		return nil, err
	}
	for _, v := range versions {
		r, err := d.format.Registry.Version(ctx, subject, v)
		if err != nil {
			return nil, err
		}
		s, err := d.format.load(ctx, r)
		if err != nil {
			return nil, err
		}
		if f := s.asRecord(path[0]).find(path); f != nil {
			return f, nil
		}
	}
	return nil, nil
}

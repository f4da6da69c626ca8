package avro

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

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

	id   formats.SchemaID // from the previous message, whose plan usually applies again
	plan *plan
	in   input
}

// Decode implements formats.Decoder.
func (d *decoder) Decode(ctx context.Context, to *batch.Builder, message []byte) error {
	if message == nil {
		return schemas.AppendNulls(to, d.columns)
	}
	if d.only != nil {
		return schemas.Unregistered(message, d.decode(d.only, to, message))
	}
	id, body, err := schemas.Split(message, "schema")
	if err != nil {
		return err
	}
	if id != d.id || d.plan == nil {
		next, err := d.Get(schemas.Writer{Schema: id}, func() (*plan, error) { return d.resolve(ctx, id) })
		if err != nil {
			return err
		}
		d.id, d.plan = id, next
	}
	return d.decode(d.plan, to, body)
}

func (d *decoder) decode(p *plan, to *batch.Builder, body []byte) error {
	d.in = input{m: body, buf: d.in.buf}
	// Trailing bytes usually mean that the message has a different schema.
	if p.decode(to, &d.in) == nil && d.in.at < len(body) {
		d.in.invalid("trailing data: %d bytes remain", len(body)-d.in.at)
	}
	return d.in.err
}

// resolve compiles the plan for a registered schema.
func (d *decoder) resolve(ctx context.Context, id formats.SchemaID) (*plan, error) {
	s, err := d.format.byID(ctx, id)
	if err != nil {
		return nil, err
	}
	r := newResolver(d.topic)
	r.writer = id
	r.history = sync.OnceValues(func() (history, error) { return d.format.history(ctx, d.topic) })
	r.expected = schemas.RecordedType(d.topic, d.format.subject(d.topic))
	if r.expected == "" && !d.topic.Key { // the subject had no schema when the job started, or is another topic's
		latest, _, err := d.format.latest(ctx, d.topic)
		if err == nil {
			r.expected = latest.typeName()
		} else if formats.AsBad(err) == nil && !errors.Is(err, registry.ErrNotFound) {
			return nil, err
		}
	}
	p, err := r.rootPlan(s, d.columns)
	if err != nil {
		return nil, err
	}
	p.Removed = slices.Sorted(maps.Keys(r.removed))
	return p, nil
}

package avro

import (
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/registry"
)

type decoder struct {
	format  Format
	topic   formats.Topic
	columns []formats.Column
	only    *plan // of messages without a header; nil if they have one

	id      int // of the last message's schema
	plan    *plan
	plans   map[int]*plan
	refused map[int]error // schemas that do not exist, or do not fit the columns
	in      input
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
	p := d.only
	if p == nil {
		id, rest, ok := registry.Header(message)
		if !ok {
			return &formats.Bad{
				Reason: "it does not begin with the id of a registered schema",
				Remedy: "give avro a schema instead of a registry, if the messages have no header",
			}
		}
		if id != d.id || d.plan == nil {
			next, err := d.planOf(ctx, id)
			if err != nil {
				return err
			}
			d.id, d.plan = id, next
		}
		p, message = d.plan, rest
	}
	d.in = input{m: message, buf: d.in.buf}
	return p.decode(to, &d.in)
}

// planOf returns the plan for a registered schema.
func (d *decoder) planOf(ctx context.Context, id int) (*plan, error) {
	if p := d.plans[id]; p != nil {
		return p, nil
	}
	if err := d.refused[id]; err != nil {
		return nil, err
	}
	p, err := d.resolve(ctx, id)
	switch {
	case errors.Is(err, registry.ErrNotFound):
		err = &formats.Bad{Reason: fmt.Sprintf("its schema has the id %d, which the registry does not have", id)}
	case err != nil && formats.AsBad(err) != nil:
		err = &formats.Bad{
			Reason: fmt.Sprintf("its schema, with the id %d, does not fit: %v", id, err),
			Column: formats.AsBad(err).Column,
			Remedy: formats.AsBad(err).Remedy,
		}
	case err != nil:
		return nil, err // the registry cannot be asked, so the message may be good
	default:
		d.plans[id] = p
		return p, nil
	}
	d.refused[id] = err
	return nil, err
}

func (d *decoder) resolve(ctx context.Context, id int) (*plan, error) {
	r, err := d.format.Registry.ByID(ctx, id)
	if err != nil {
		return nil, err
	}
	s, err := d.format.load(ctx, r)
	if err != nil {
		return nil, err
	}
	return d.planFor(s, func(name string) (*field, error) { return d.firstField(ctx, name) })
}

func (d *decoder) planFor(s *schema, wanted func(string) (*field, error)) (*plan, error) {
	name := "value"
	if c := d.topic.Columns; c != nil && c.NumFields() == 1 {
		name = c.Field(0).Name
	}
	return newPlan(s.asRecord(name), d.columns, d.topic.Known, wanted)
}

// firstField returns a field from the oldest version of the subject that has it. Versions are
// immutable, so a replay uses the same default.
func (d *decoder) firstField(ctx context.Context, name string) (*field, error) {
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
		if f := s.field(name); f != nil {
			return f, nil
		}
	}
	return nil, nil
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

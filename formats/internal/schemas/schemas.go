// Package schemas holds the code common to the formats that use a schema registry.
package schemas

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/registry"
)

// Subject returns the configured subject, or else derives it from the topic as Confluent does.
func Subject(configured string, t formats.Topic) string {
	if t.Key {
		return cmp.Or(configured, t.Name+"-key")
	}
	return cmp.Or(configured, t.Name+"-value")
}

// AppendNulls appends the row for a tombstone.
func AppendNulls(to *batch.Builder, columns []formats.Column) error {
	for i := range columns {
		if err := formats.AppendNull(to, &columns[i]); err != nil {
			return err
		}
	}
	return nil
}

// Usage counts the messages that a plan has decoded. Plans embed it.
type Usage struct {
	Unknown  []string // schema fields that the source has no column for
	Messages int64    // since the last call of UnknownFields
}

func (u *Usage) usage() *Usage { return u }

// Plans caches compiled decoders by message header.
type Plans[P interface{ usage() *Usage }] map[string]compiled[P]

type compiled[P any] struct {
	plan P
	err  error
}

// Get returns the plan for a header, which is nil for messages without one. A missing or
// incompatible schema is cached as a *formats.Bad. Other errors are not cached, because the
// registry may recover.
func (c Plans[P]) Get(header []byte, compile func(id int) (P, error)) (P, error) {
	if cached, ok := c[string(header)]; ok {
		return cached.plan, cached.err
	}
	id, _, registered := formats.SchemaHeader(header)
	p, err := compile(id)
	switch {
	case errors.Is(err, registry.ErrNotFound):
		err = &formats.Bad{Reason: fmt.Sprintf("schema %d is not in the registry", id)}
	case registered && formats.AsBad(err) != nil:
		bad := *formats.AsBad(err)
		bad.Reason = fmt.Sprintf("schema %d is incompatible: %v", id, err)
		err = &bad
	case err != nil:
		return p, err
	}
	c[string(header)] = compiled[P]{plan: p, err: err}
	return p, err
}

// UnknownFields implements formats.UnknownFields.
func (c Plans[P]) UnknownFields() (counts map[string]int64) {
	for _, cached := range c {
		if cached.err != nil || cached.plan.usage().Messages == 0 {
			continue
		}
		u := cached.plan.usage()
		for _, name := range u.Unknown {
			if counts == nil {
				counts = map[string]int64{}
			}
			counts[name] += u.Messages
		}
		u.Messages = 0
	}
	return counts
}

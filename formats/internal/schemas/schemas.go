// Package schemas holds the code common to the formats that use a schema registry.
package schemas

import (
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/registry"
)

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
	Removed  []string // columns whose fields the schema has removed
	Messages int64

	unknownUntil, removedUntil int64 // Messages at the last call of UnknownFields and RemovedFields
}

func (u *Usage) usage() *Usage { return u }

// Writer identifies the type with which a message was written.
type Writer struct {
	Schema formats.SchemaID // zero for messages without a header
	Index  string           // Protobuf: the encoded place of the type in its schema
}

// Plans caches compiled decoders.
type Plans[P interface{ usage() *Usage }] map[Writer]compiled[P]

type compiled[P any] struct {
	plan P
	err  error
}

// Get returns the plan for a writer. A missing or incompatible schema is cached as a *formats.Bad.
// Other errors are not cached, because the registry may recover.
func (c Plans[P]) Get(w Writer, compile func() (P, error)) (P, error) {
	if cached, ok := c[w]; ok {
		return cached.plan, cached.err
	}
	p, err := compile()
	switch {
	case errors.Is(err, registry.ErrNotFound):
		err = &formats.Bad{Reason: fmt.Sprintf("schema %s is not in the registry", w.Schema)}
	case w != Writer{} && formats.AsBad(err) != nil:
		bad := *formats.AsBad(err)
		bad.Reason = fmt.Sprintf("schema %s is incompatible: %v", w.Schema, err)
		err = &bad
	case err != nil:
		return p, err
	}
	c[w] = compiled[P]{plan: p, err: err}
	return p, err
}

// Split returns the schema id and the body of a message. Alternative names the option for messages
// without a header.
func Split(message []byte, alternative string) (id formats.SchemaID, body []byte, err error) {
	id, ok := formats.SchemaHeader(message)
	if !ok {
		return id, nil, &formats.Bad{
			Reason: "it does not begin with the id of a registered schema",
			Remedy: "set " + alternative + " instead of a registry, if the messages have no header",
		}
	}
	body, err = formats.TrimSchemaHeader(message)
	return id, body, err
}

// Unregistered improves the error for a message that a format without a registry could not decode.
func Unregistered(message []byte, err error) error {
	if id, _ := formats.SchemaHeader(message); err != nil && id.IsGlue() {
		return registry.ErrNeedsGlue
	}
	return err
}

// UnknownFields implements formats.UnknownFields.
func (c Plans[P]) UnknownFields() (counts map[string]int64) {
	for _, cached := range c {
		if cached.err == nil {
			u := cached.plan.usage()
			counts = addCounts(counts, u.Unknown, u.Messages-u.unknownUntil)
			u.unknownUntil = u.Messages
		}
	}
	return counts
}

// RemovedFields implements formats.RemovedFields.
func (c Plans[P]) RemovedFields() (counts map[string]int64) {
	for _, cached := range c {
		if cached.err == nil {
			u := cached.plan.usage()
			counts = addCounts(counts, u.Removed, u.Messages-u.removedUntil)
			u.removedUntil = u.Messages
		}
	}
	return counts
}

// addCounts adds n to the count of each name. It creates the map only if it needs one.
func addCounts(counts map[string]int64, names []string, n int64) map[string]int64 {
	if n == 0 {
		return counts
	}
	for _, name := range names {
		if counts == nil {
			counts = map[string]int64{}
		}
		counts[name] += n
	}
	return counts
}

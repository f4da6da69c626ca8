package messaging

import (
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// Schemas collects the registered schemas of a reader's messages, for connectors.Chunk.Schemas. The zero
// value collects none.
type Schemas struct {
	format formats.Registered
	prefix string
	known  map[formats.SchemaID]func() connectors.SchemaUse // as cached when the reader first decoded each
	noted  []formats.SchemaID                               // since the last call of Take
}

// NewSchemas returns a collector for messages of a format, which may be nil. Prefix is put before the
// names of the schemas, because keys and values may have different registries.
func NewSchemas(f formats.Format, prefix string) Schemas {
	registered, _ := f.(formats.Registered)
	return Schemas{format: registered, prefix: prefix, known: map[formats.SchemaID]func() connectors.SchemaUse{}}
}

// Note records the schema of a message, after an attempt to decode it.
func (s *Schemas) Note(message []byte) {
	if s.format == nil {
		return
	}
	id, ok := formats.SchemaHeader(message)
	if !ok || slices.Contains(s.noted, id) {
		return
	}
	if s.known[id] == nil {
		use := s.format.SchemaUse(id)
		if use == nil {
			return
		}
		s.known[id] = use
	}
	s.noted = append(s.noted, id)
}

// Take returns the schemas of the messages since the last call.
func (s *Schemas) Take() (uses []connectors.SchemaUse) {
	for _, id := range s.noted {
		use := s.known[id]()
		use.Name = s.prefix + use.Name
		uses = append(uses, use)
	}
	s.noted = s.noted[:0]
	return uses
}

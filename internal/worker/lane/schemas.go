package lane

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// schemaUses guards a source against a schema registry that reuses an id. The digests reveal it to a
// process that looks the id up anew. A process that has cached the id must ask again.
type schemaUses struct {
	digests     map[string]uint64               // committed, or used by this lane
	unconfirmed map[string]connectors.SchemaUse // the newest use of each schema since the last barrier
}

func newSchemaUses(committed []*pb.SchemaUse) schemaUses {
	u := schemaUses{digests: map[string]uint64{}, unconfirmed: map[string]connectors.SchemaUse{}}
	for _, s := range committed {
		u.digests[s.Name] = s.Digest
	}
	return u
}

// noteSchemas records the schemas of a chunk, or fails if one of their ids has had another meaning.
func (l *sourceLane) noteSchemas(in *sourceInput, uses []connectors.SchemaUse) error {
	for _, use := range uses {
		was, known := in.schemas.digests[use.Name]
		if known && was != use.Digest {
			if !in.spec.SkipLost {
				return reassigned(in, use)
			}
			l.request.Log.Warn("the schema registry has given an id to another schema, which the job accepts",
				"source", in.name, "schema", use.Name)
		}
		if !known || was != use.Digest {
			in.schemas.digests[use.Name] = use.Digest
			in.counts.schemas = append(in.counts.schemas, &pb.SchemaUse{Name: use.Name, Digest: use.Digest})
		}
		in.schemas.unconfirmed[use.Name] = use
	}
	return nil
}

// confirmSchemas fails if rows since the last barrier may have been decoded with the wrong schema.
func (l *sourceLane) confirmSchemas(ctx context.Context) error {
	for _, in := range l.inputs {
		for _, name := range slices.Sorted(maps.Keys(in.schemas.unconfirmed)) {
			if use := in.schemas.unconfirmed[name]; use.Reassigned(ctx) {
				return reassigned(in, use)
			}
		}
		clear(in.schemas.unconfirmed)
	}
	return nil
}

// reassigned returns the error for a reused id. The usual remedies would read old messages with the new
// schema.
func reassigned(in *sourceInput, use connectors.SchemaUse) error {
	return base.WithKind(base.Invalid, fmt.Errorf("source %q: the schema registry has been reset or replaced: its %s "+
		"is not the one with which the job has read earlier messages. Restore the registry's schemas with their ids; "+
		"or, if all unread messages were written after the reset, start the job with on_loss = 'skip' "+
		"(sabot.SkipLost in Go)", in.name, use.Name))
}

package lane

import (
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// schemaUses guards a source against a schema registry that reuses an id. The digests reveal it to a
// process that looks the id up anew. A process that has cached the id must ask again.
//
// If the registry does not answer, the checkpoint proceeds: an outage must not stop a job that has
// its schemas. Immediate sinks may get wrong rows before a reused id is detected.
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

// reassigned returns the error for a reused id. The usual remedies would read old messages with the new
// schema.
func reassigned(in *sourceInput, use connectors.SchemaUse) error {
	return base.WithKind(base.Invalid, fmt.Errorf("source %q: the schema registry has been reset or replaced: its %s "+
		"is not the one with which the job has read earlier messages. Restore the registry's schemas with their ids; "+
		"or, if all unread messages were written after the reset, start the job with "+
		"on_loss = 'skip'", in.label, use.Name))
}

package connectors

import (
	"context"

	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

// IsDryRun reports whether a call comes from the check or preview command. Inspector.Inspect,
// Source.Open and the reader must then change nothing outside the process. No position is ever committed,
// and a CaptureSource is read through Open.
func IsDryRun(ctx context.Context) bool { return dryrun.Active(ctx) }

// Prober is a sink with checks that need no schema. Only the check command calls Probe, even if a
// failed source leaves the sink's columns unknown.
type Prober interface {
	// Probe tests the connection and permissions without changing anything. It returns an error of
	// kind Retry if the destination is unreachable.
	Probe(context.Context, Env) error
}

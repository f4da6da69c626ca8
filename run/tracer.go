package run

import (
	"context"
	"log/slog"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/storage/metered"
)

// Tracer exports the traces of one process. Package run/tracing implements it for OpenTelemetry. Its
// methods are called concurrently, and only Close may block.
type Tracer interface {
	// Request is called after each request to the bucket.
	Request(metered.Call)
	// Committed is called after each commit, with the snapshots that it has made durable. It must not
	// change its arguments.
	Committed(manifest *pb.Manifest, snapshots []*pb.SnapshotTimes, at time.Time)
	// Close sends the remaining traces, unless ctx ends first.
	Close(ctx context.Context) error
}

// TracerFunc starts the tracer of a job's process, for the collector at the URL address. The caller
// closes the tracer.
type TracerFunc func(ctx context.Context, address, job, process string, log *slog.Logger) (Tracer, error)

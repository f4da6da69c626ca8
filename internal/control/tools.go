package control

import (
	"context"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/coord"
)

// Local gives tools access to a coordinator in this process. Errors carry a sabot.Kind.
type Local struct{ server *Server }

// LocalOf returns the Local of a driver.
func LocalOf(d *coord.Driver, c clock.Clock) Local {
	s := &Server{clock: c}
	s.term.Store(&term{driver: d})
	return Local{s}
}

// Remote gives tools access to a coordinator in another process. Errors carry a sabot.Kind.
type Remote struct{ Client *Client }

// Tools gives access to the coordinator of a worker.
func (c *Conn) Tools() Remote { return Remote{c.client} }

// Status returns the status of the job.
func (l Local) Status(ctx context.Context, in *controlpb.StatusRequest) (*controlpb.StatusReply, error) {
	return converted(l.server.Status(ctx, in))
}

// Status returns the status of the job.
func (r Remote) Status(ctx context.Context, in *controlpb.StatusRequest) (*controlpb.StatusReply, error) {
	return converted(r.Client.Status(ctx, in))
}

// Savepoint pins the next checkpoint.
func (l Local) Savepoint(ctx context.Context, in *controlpb.SavepointRequest) (*controlpb.SavepointReply, error) {
	return converted(l.server.Savepoint(ctx, in))
}

// Savepoint pins the next checkpoint.
func (r Remote) Savepoint(ctx context.Context, in *controlpb.SavepointRequest) (*controlpb.SavepointReply, error) {
	return converted(r.Client.Savepoint(ctx, in))
}

// Rescale changes the number of partitions.
func (l Local) Rescale(ctx context.Context, in *controlpb.RescaleRequest) (*controlpb.RescaleReply, error) {
	return converted(l.server.Rescale(ctx, in))
}

// Rescale changes the number of partitions.
func (r Remote) Rescale(ctx context.Context, in *controlpb.RescaleRequest) (*controlpb.RescaleReply, error) {
	return converted(r.Client.Rescale(ctx, in))
}

// Drain moves a worker's assignment to other workers.
func (l Local) Drain(ctx context.Context, in *controlpb.DrainRequest) (*controlpb.DrainReply, error) {
	return converted(l.server.Drain(ctx, in))
}

// Drain moves a worker's assignment to other workers.
func (r Remote) Drain(ctx context.Context, in *controlpb.DrainRequest) (*controlpb.DrainReply, error) {
	return converted(r.Client.Drain(ctx, in))
}

// Stop stops the job after a final checkpoint.
func (l Local) Stop(ctx context.Context, in *controlpb.StopRequest) (*controlpb.StopReply, error) {
	return converted(l.server.Stop(ctx, in))
}

// Stop stops the job after a final checkpoint.
func (r Remote) Stop(ctx context.Context, in *controlpb.StopRequest) (*controlpb.StopReply, error) {
	return converted(r.Client.Stop(ctx, in))
}

func converted[T any](reply T, err error) (T, error) { return reply, ConvertError(err) }

package control

import (
	"context"

	"github.com/sabot-stream/sabot/internal/clock"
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
	out, err := l.server.Status(ctx, in)
	return out, ConvertError(err)
}

// Status returns the status of the job.
func (r Remote) Status(ctx context.Context, in *controlpb.StatusRequest) (*controlpb.StatusReply, error) {
	out, err := r.Client.Status(ctx, in)
	return out, ConvertError(err)
}

// Savepoint keeps the next checkpoint.
func (l Local) Savepoint(ctx context.Context, in *controlpb.SavepointRequest) (*controlpb.SavepointReply, error) {
	out, err := l.server.Savepoint(ctx, in)
	return out, ConvertError(err)
}

// Savepoint keeps the next checkpoint.
func (r Remote) Savepoint(ctx context.Context, in *controlpb.SavepointRequest) (*controlpb.SavepointReply, error) {
	out, err := r.Client.Savepoint(ctx, in)
	return out, ConvertError(err)
}

// Rescale changes the number of partitions.
func (l Local) Rescale(ctx context.Context, in *controlpb.RescaleRequest) (*controlpb.RescaleReply, error) {
	out, err := l.server.Rescale(ctx, in)
	return out, ConvertError(err)
}

// Rescale changes the number of partitions.
func (r Remote) Rescale(ctx context.Context, in *controlpb.RescaleRequest) (*controlpb.RescaleReply, error) {
	out, err := r.Client.Rescale(ctx, in)
	return out, ConvertError(err)
}

// Drain makes a worker leave.
func (l Local) Drain(ctx context.Context, in *controlpb.DrainRequest) (*controlpb.DrainReply, error) {
	out, err := l.server.Drain(ctx, in)
	return out, ConvertError(err)
}

// Drain makes a worker leave.
func (r Remote) Drain(ctx context.Context, in *controlpb.DrainRequest) (*controlpb.DrainReply, error) {
	out, err := r.Client.Drain(ctx, in)
	return out, ConvertError(err)
}

// Stop stops the job after a last checkpoint.
func (l Local) Stop(ctx context.Context, in *controlpb.StopRequest) (*controlpb.StopReply, error) {
	out, err := l.server.Stop(ctx, in)
	return out, ConvertError(err)
}

// Stop stops the job after a last checkpoint.
func (r Remote) Stop(ctx context.Context, in *controlpb.StopRequest) (*controlpb.StopReply, error) {
	out, err := r.Client.Stop(ctx, in)
	return out, ConvertError(err)
}

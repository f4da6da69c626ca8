package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	controlpb "github.com/sabot-stream/sabot/internal/control/pb"
)

// ActionReply is the reply to an action.
type ActionReply struct {
	Text string `json:"text"` // describes the effect
}

func decodeAction(r *http.Request, into any) error {
	body := json.NewDecoder(http.MaxBytesReader(nil, r.Body, 64<<10))
	body.DisallowUnknownFields()
	if err := body.Decode(into); err != nil && !errors.Is(err, io.EOF) {
		return base.WithKind(base.Invalid, fmt.Errorf("decode the request body: %w", err))
	}
	return nil
}

// act decodes the JSON body of an action and calls do with the job's coordinator.
func act[In any](s *Server, r *http.Request, do func(context.Context, Control, In) (string, error)) (any, error) {
	var in In
	if err := decodeAction(r, &in); err != nil {
		return nil, err
	}
	c := s.control(r.PathValue("job"))
	if c == nil {
		return nil, &failure{http.StatusServiceUnavailable,
			"this process cannot reach the coordinator of the job: is the job running?"}
	}
	text, err := do(r.Context(), c, in)
	if err != nil {
		return nil, err
	}
	return ActionReply{text}, nil
}

func (s *Server) savepoint(r *http.Request) (any, error) {
	type in struct{ Name string }
	return act(s, r, func(ctx context.Context, c Control, in in) (string, error) {
		name := s.savepointName(in.Name)
		_, err := c.Savepoint(ctx, &controlpb.SavepointRequest{Id: s.opt.Clock.Random(8), Name: name})
		return fmt.Sprintf("The next checkpoint is kept as savepoint %s.", name), err
	})
}

func (s *Server) rescale(r *http.Request) (any, error) {
	type in struct{ Partitions uint32 }
	return act(s, r, func(ctx context.Context, c Control, in in) (string, error) {
		_, err := c.Rescale(ctx, &controlpb.RescaleRequest{Partitions: in.Partitions})
		return fmt.Sprintf("The job moves to %d partitions with the next checkpoint.", in.Partitions), err
	})
}

func (s *Server) drain(r *http.Request) (any, error) {
	type in struct{ Worker string }
	return act(s, r, func(ctx context.Context, c Control, in in) (string, error) {
		_, err := c.Drain(ctx, &controlpb.DrainRequest{Worker: in.Worker})
		return fmt.Sprintf("Worker %s takes a last checkpoint and leaves. "+
			"The other workers take over its assignment.", in.Worker), err
	})
}

func (s *Server) stop(r *http.Request) (any, error) {
	type in struct {
		Drain     bool
		Savepoint bool
		Name      string
	}
	return act(s, r, func(ctx context.Context, c Control, in in) (string, error) {
		req := &controlpb.StopRequest{Drain: in.Drain}
		text := "The job takes a last checkpoint and stops. It resumes from there when it is started again."
		if in.Savepoint {
			req.SavepointId, req.SavepointName = s.opt.Clock.Random(8), s.savepointName(in.Name)
			text = fmt.Sprintf("The job takes a last checkpoint, keeps it as savepoint %s, and stops. "+
				"It resumes from there when it is started again.", req.SavepointName)
		}
		_, err := c.Stop(ctx, req)
		return text, err
	})
}

// savepointName returns name, which defaults to the current time.
func (s *Server) savepointName(name string) string {
	if name != "" {
		return name
	}
	return s.opt.Clock.Now().UTC().Format(time.DateOnly + "T15-04-05")
}

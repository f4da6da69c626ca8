package python

import (
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/conform"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

// sink passes each output to the method write of a handler.
type sink struct {
	handler
	key        []string
	takesArrow bool

	turn  chan struct{} // a lock on child
	child *child
}

// mergeRows bounds the backlog that one call gets, which must fit into its timeout.
const mergeRows = 100_000

func (s *sink) newChild() *child {
	return s.childFor(definition{Requires: "write", HasKey: len(s.key) > 0, TakesArrow: s.takesArrow})
}

// Capabilities implements connectors.Sink.
func (s *sink) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{
		Location:  s.location(),
		Key:       s.key,
		Ordered:   true,
		Parts:     true,
		RollBytes: 1, // every checkpoint, for low latency
		MergeRows: mergeRows,
	}
}

// Guarantee returns the condition for exactly-once processing, which a plan shows.
func (s *sink) Guarantee() string {
	return fmt.Sprintf("exactly once only if %s.write ignores an id that it has seen", s.class.Name)
}

// Inspect implements connectors.Inspector. It imports the class but creates no instance, because a
// constructor may prepare the destination.
func (s *sink) Inspect(ctx context.Context, req connectors.InspectRequest) (connectors.Inspection, error) {
	if req.Schema == nil {
		return connectors.Inspection{}, nil
	}
	for _, name := range s.key {
		if !req.Schema.HasField(name) {
			return connectors.Inspection{}, base.WithKind(base.Invalid, fmt.Errorf("its rows lack the key %q", name))
		}
	}
	if dryrun.Checking(ctx) {
		dryrun.Note(ctx, "%s", s.Guarantee())
	}
	if s.takesArrow {
		for _, column := range req.Schema.Fields() {
			conform.NoticeText(req, column)
		}
	}
	c := s.newChild() // another process may publish
	defer c.Close()
	return connectors.Inspection{}, c.load(ctx)
}

// Refused implements connectors.Refuser.
func (s *sink) Refused(_ context.Context, rows arrow.RecordBatch) ([]connectors.Refusal, error) {
	if s.takesArrow {
		return conform.Refused(rows, nil), nil
	}
	return refuseTimes(rows), nil
}

// Publish implements connectors.Sink.
func (s *sink) Publish(ctx context.Context, out connectors.Output) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	rows, err := out.Collect()
	if err != nil {
		return err
	}
	defer rows.Release()
	if rows.NumRows() == 0 { // all have been refused
		return nil
	}
	req := request{Call: "write", Output: out.ID.String()}
	if s.takesArrow {
		req.Arrow, err = encodeArrow(rows)
	} else {
		req.Shape, req.Rows = encodeRows(rows)
	}
	if err == nil {
		_, err = s.child.call(ctx, req)
	}
	return err
}

// Close implements io.Closer.
func (s *sink) Close() error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	return s.child.Close()
}

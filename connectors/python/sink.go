package python

import (
	"context"
	"fmt"
	"slices"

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

	memory chan struct{} // a lock that lets only one output be in memory
	turn   chan struct{} // a lock on child
	child  *child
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

// Refused implements connectors.Refuser. It refuses the rows that Python cannot hold, and those for
// which the handler's method refuse returns a reason.
func (s *sink) Refused(ctx context.Context, rows arrow.RecordBatch) ([]connectors.Refusal, error) {
	var refused []connectors.Refusal
	if s.takesArrow {
		refused = conform.Refused(rows, nil)
	} else {
		refused = refuseTimes(rows)
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	// The answer is not cached, because the next interpreter may load a corrected module.
	has, err := s.child.call(ctx, request{Call: "methods"})
	if err != nil || !slices.Contains(has.Methods, "refuse") {
		return refused, err
	}
	var all []connectors.Refusal
	from := 0
	for _, next := range refused {
		between, err := s.ask(ctx, rows, from, next.Row)
		if err != nil {
			return nil, err
		}
		all = append(append(all, between...), next)
		from = next.Row + 1
	}
	rest, err := s.ask(ctx, rows, from, int(rows.NumRows()))
	return append(all, rest...), err
}

// ask returns the rows of a range that the handler refuses. The caller has the turn.
func (s *sink) ask(ctx context.Context, rows arrow.RecordBatch, from, to int) (refused []connectors.Refusal, _ error) {
	if from == to {
		return nil, nil
	}
	part := rows.NewSlice(int64(from), int64(to))
	defer part.Release()
	answer, err := s.callWith(ctx, request{Call: "refuse"}, part)
	for i := range to - from {
		if reason, ok := answer.Problems[i]; ok {
			refused = append(refused, connectors.Refusal{Row: from + i, Reason: s.redact(reason)})
		}
	}
	return refused, err
}

// callWith makes a request that passes rows to the handler. The caller has the turn.
func (s *sink) callWith(ctx context.Context, req request, rows arrow.RecordBatch) (_ response, err error) {
	if !s.takesArrow {
		req.Shape, req.Rows = encodeRows(rows)
	} else if req.Arrow, err = encodeArrow(rows); err != nil {
		return response{}, err
	}
	return s.child.call(ctx, req)
}

// Publish implements connectors.Sink.
func (s *sink) Publish(ctx context.Context, out connectors.Output) error {
	select {
	case s.memory <- struct{}{}:
		defer func() { <-s.memory }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	rows, err := out.Collect() // It calls Refused, which needs the turn.
	if err != nil {
		return err
	}
	defer rows.Release()
	if rows.NumRows() == 0 { // all have been refused
		return nil
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	_, err = s.callWith(ctx, request{Call: "write", Output: out.ID.String()}, rows)
	if err != nil && ctx.Err() == nil && !connectors.IsTransient(err) {
		return fmt.Errorf("%w\nIf a row is at fault, let a method refuse(self, row) return a reason for it, which "+
			"makes the row a dead letter", err)
	}
	return err
}

// Close implements io.Closer.
func (s *sink) Close() error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	return s.child.Close()
}

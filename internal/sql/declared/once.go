package declared

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/parser"
)

// Once makes the source end after the rows that its input has now.
func (s *Source) Once() error {
	queryable, ok := s.Input.(connectors.Queryable)
	if !ok {
		return &parser.Error{State: sqlstate.Unsupported, Message: "this table has no end, so only a job can read it"}
	}
	current := queryable.Current()
	if current.Changelog == nil && current.Source.Capabilities().IsChangelog() {
		return &parser.Error{State: sqlstate.Unsupported, Message: "only a job can read a table with debezium or compacted"}
	}
	s.Input, s.changelog, s.Lock = current.Source, current.Changelog, current.Lock
	if current.End != connectors.EndOfSplits {
		s.Input = currentRows{source: current.Source, end: current.End}
	}
	return nil
}

// EnforcedKey returns the key that the database behind a source enforces, in the names of the
// connector's columns, or nil. It must follow Once.
func (s *Source) EnforcedKey(ctx context.Context, env connectors.Env) []string {
	if s.changelog == nil {
		return nil
	}
	schema, _, err := s.changelog.Describe(dryrun.With(ctx, nil), connectors.DescribeRequest{Env: env})
	if err != nil { // a table without a key may be readable once, although it cannot be captured
		return nil
	}
	key, _ := connectors.ChangeKey(schema)
	return key
}

// currentRows reads a source until it has caught up. As in a preview, it leaves no trace in the source,
// such as a replication slot or committed offsets.
type currentRows struct {
	source connectors.Source
	end    connectors.CurrentEnd
}

// Capabilities implements connectors.Source.
func (currentRows) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Prunes: true}
}

// Describe implements connectors.Source.
func (c currentRows) Describe(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	schema, splits, err := c.source.Describe(dryrun.With(ctx, nil), req)
	splits = slices.Clone(splits)
	for i := range splits {
		splits[i].Bounded = true
	}
	return schema, splits, err
}

// Open implements connectors.Source.
func (c currentRows) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	r, err := c.source.Open(dryrun.With(ctx, nil), req)
	if c.end == connectors.EndOfLag && err == nil {
		return untilCaughtUp{r, r.(connectors.Lagger)}, nil
	}
	return r, err
}

type untilCaughtUp struct {
	connectors.Reader
	connectors.Lagger
}

// poll is the wait for a reader that is behind, but has no rows yet.
const poll = 5 * time.Millisecond

// Read implements connectors.Reader.
func (r untilCaughtUp) Read(ctx context.Context) (connectors.Chunk, error) {
	for r.Lag().Rows != 0 { // negative until the end is known
		attempt, cancel := context.WithTimeout(ctx, poll)
		chunk, err := r.Reader.Read(attempt)
		noError := err == nil || errors.Is(err, context.DeadlineExceeded)
		empty := chunk.Rows == nil && chunk.Bad == nil && noError
		if empty {
			<-attempt.Done()
		}
		cancel()
		if !empty {
			return chunk, err
		} else if ctx.Err() != nil {
			return chunk, context.Cause(ctx)
		}
	}
	return connectors.Chunk{}, io.EOF
}

// Publish writes rows to a sink outside of a job, and closes it.
func Publish(ctx context.Context, s Sink, id connectors.OutputID, rows array.RecordReader) (err error) {
	if c, ok := s.Committed.(io.Closer); ok {
		defer func() { err = errors.Join(err, c.Close()) }()
	}
	if s.Immediate == nil {
		return s.Committed.Publish(ctx, connectors.StreamOutput(id, rows))
	}
	for err == nil && rows.Next() {
		if rec := rows.RecordBatch(); rec.NumRows() > 0 {
			err = s.Immediate.Write(ctx, rec)
		}
	}
	return err
}

package jobtest

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// sink is a fake that holds the rows that the real destination would have.
type sink struct {
	name     string
	original connectors.SinkCapabilities

	mu        sync.Mutex
	schema    *arrow.Schema // nil until the job has started
	appended  []row
	byKey     map[string]row
	published map[string]bool // by ID of the output
}

func newSink(name string, original connectors.SinkCapabilities) *sink {
	return &sink{name: name, original: original, byKey: map[string]row{}, published: map[string]bool{}}
}

// Capabilities implements connectors.Sink. Without a rolling policy, each run publishes all its rows.
func (s *sink) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{
		Location:      "test " + s.name,
		Key:           s.original.Key,
		Truncates:     s.original.Truncates,
		Ordered:       s.original.Ordered,
		Transactional: s.original.Transactional,
	}
}

// Inspect implements connectors.Inspector. It learns the columns.
func (s *sink) Inspect(_ context.Context, req connectors.InspectRequest) (connectors.Inspection, error) {
	if req.Schema == nil {
		return connectors.Inspection{Empty: true}, nil // the engine asks only at the first start
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	isOp := func(f arrow.Field) bool { return f.Name == connectors.OpColumn && len(s.original.Key) > 0 }
	s.schema = arrow.NewSchema(slices.DeleteFunc(req.Schema.Fields(), isOp), nil)
	for _, name := range s.original.Key {
		if !s.schema.HasField(name) {
			return connectors.Inspection{}, invalid("the rows have no column %q for the key", name)
		}
	}
	return connectors.Inspection{}, nil
}

// Publish implements connectors.Sink.
func (s *sink) Publish(_ context.Context, out connectors.Output) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.published[out.ID.String()] {
		return nil
	}
	rows, err := out.Collect()
	if err != nil {
		return err
	}
	s.published[out.ID.String()] = true
	if len(s.original.Key) == 0 {
		s.appended = append(s.appended, rowsOf(rows)...)
		return nil
	}
	op := slices.IndexFunc(rows.Schema().Fields(), func(f arrow.Field) bool { return f.Name == connectors.OpColumn })
	for _, r := range rowsOf(rows) {
		switch connectors.OpAt(rows, op, r.index) {
		case connectors.OpTruncate:
			clear(s.byKey)
		case connectors.OpDelete:
			delete(s.byKey, r.text(s.original.Key...))
		default:
			s.byKey[r.text(s.original.Key...)] = r
		}
	}
	return nil
}

// copyTo makes the rows a table of db. The job must not be running.
func (s *sink) copyTo(db *session.DB) error {
	rows := slices.Clone(s.appended)
	for _, key := range slices.Sorted(maps.Keys(s.byKey)) {
		rows = append(rows, s.byKey[key])
	}
	if len(rows) == 0 {
		return db.SetTable(s.name, s.schema, nil)
	}
	all, err := batchOf(s.schema, rows)
	if err != nil {
		return err
	}
	return db.SetTable(s.name, s.schema, []arrow.RecordBatch{all})
}

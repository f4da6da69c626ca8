package jobtest

import (
	"context"
	"io"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/worker/lane"
)

// source is a fake that reads the changes of a table of the test. A position is an index into its
// log, which grows only between the runs of the job.
type source struct {
	name     string
	db       *session.DB
	original connectors.SourceCapabilities
	key      []string // as the job declares it; may be nil
	// hasLocalTime is set if the event time is a column without a time zone.
	hasLocalTime bool

	batches []arrow.RecordBatch // of the table, at the end of the log
	log     []entry
	ended   bool
}

var _ lane.Punctuated = (*source)(nil)

// entry is either the changes of one transaction, or a watermark.
type entry struct {
	rows      []row
	ops       []string // parallel to rows
	watermark base.Time
}

// table returns the current contents of the table. The job's key overrides that of the test.
func (s *source) table() (t session.Contents, exists bool) {
	t, exists = s.db.Table(s.name)
	if s.key != nil {
		t.Key = s.key
	}
	return t, exists
}

// capture logs the changes of the table since its last call, and reports whether there are any.
func (s *source) capture() bool {
	t, _ := s.table()
	was, now := rowsOutside(s.batches, t.Batches), rowsOutside(t.Batches, s.batches)
	s.batches = t.Batches
	removed, added := without(was, now), without(now, was)
	if len(removed)+len(added) == 0 {
		return false
	}
	ops := map[string]string{} // of the added rows, by key
	for _, r := range added {
		ops[r.text(t.Key...)] = connectors.OpInsert
	}
	e := entry{watermark: base.NoTime}
	for _, r := range removed {
		if key := r.text(t.Key...); ops[key] != "" {
			ops[key] = connectors.OpUpdate
		} else if s.original.IsChangelog() { // a stream loses rows only if it is also a sink with a key
			e.rows, e.ops = append(e.rows, r), append(e.ops, connectors.OpDelete)
		}
	}
	for _, r := range added {
		e.rows, e.ops = append(e.rows, r), append(e.ops, ops[r.text(t.Key...)])
	}
	s.log = append(s.log, e)
	return true
}

// Capabilities implements connectors.Source. It keeps those that affect the plan.
func (s *source) Capabilities() connectors.SourceCapabilities {
	c := connectors.SourceCapabilities{
		Location: "test " + s.name,
		Fixed:    true,
		Changes:  s.original.Changes,
		Prunes:   true,
	}
	if s.original.Capture != nil {
		c.Capture = new(*s.original.Capture)
		c.Capture.Refresh = nil
		// A test takes no snapshot, but the real connector would see one in the position of an empty table.
		c.Capture.Copying = func(connectors.Position) bool { return false }
	}
	return c
}

// Describe implements connectors.Source. A lookup gets a bounded split with the current rows.
func (s *source) Describe(_ context.Context, req connectors.DescribeRequest) (*arrow.Schema, []connectors.Split,
	error) {
	t, exists := s.table()
	switch {
	case !exists:
		return nil, nil, invalid("the job does not declare the columns of %q: begin the test with "+
			"CREATE TABLE %[1]q (...)", s.name)
	case s.original.Changes && t.Key == nil:
		return nil, nil, invalid("the changes of %q need a key: begin the test with CREATE TABLE %[1]q "+
			"(..., PRIMARY KEY (...))", s.name)
	case s.original.IsChangelog():
		t.Schema = connectors.ChangeSchema(t.Schema.Fields(), t.Key)
	}
	return t.Schema, []connectors.Split{{ID: "test", Bounded: req.Lookup}}, nil
}

// Open implements connectors.Source.
func (s *source) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	return &reader{source: s, schema: req.Schema, next: indexOf(req.Position), ends: s.ended || req.Split.Bounded}, nil
}

// OpenLog implements connectors.CaptureSource.
func (*source) OpenLog(req connectors.LogRequest) (connectors.LogReader, error) {
	var readers logReader
	for _, t := range req.Tables {
		s := t.Source.(interface{ fake() *source }).fake()
		r := &reader{source: s, schema: t.Schema, next: indexOf(t.Position), owesHeartbeat: t.NeedsTimes}
		readers = append(readers, r)
	}
	return readers, nil
}

// fake returns s, also for the types that embed it.
func (s *source) fake() *source { return s }

// Resnapshot implements connectors.CaptureSource. A test never edits its job, and the first copy of
// a mirrored table begins at the start of its log.
func (*source) Resnapshot(at connectors.Position) connectors.Position { return at }

// WatermarkAt implements lane.Punctuated.
func (s *source) WatermarkAt(p connectors.Position) base.Time { return s.log[indexOf(p)-1].watermark }

func indexOf(p connectors.Position) int {
	index, _ := strconv.Atoi(string(p)) // the empty position is 0
	return index
}

// reader returns one entry of a log at a time.
type reader struct {
	source *source
	schema *arrow.Schema
	next   int
	ends   bool

	owesHeartbeat bool
}

// Read implements connectors.Reader.
func (r *reader) Read(context.Context) (chunk connectors.Chunk, err error) {
	if r.next == len(r.source.log) {
		if r.ends {
			return chunk, io.EOF
		}
		if r.owesHeartbeat { // the engine lowers it to the test's clock, which becomes the time of the next changes
			chunk.Changes.Through, r.owesHeartbeat = int64(base.EndOfTime), false
		}
		return chunk, nil
	}
	e := r.source.log[r.next]
	r.next++
	chunk.After = connectors.Position(strconv.Itoa(r.next))
	if len(e.rows) == 0 {
		return chunk, nil
	}
	if r.source.original.IsChangelog() {
		chunk.Changes.Ops = e.ops
	}
	if r.source.original.Changes {
		chunk.Changes.Versions = make([]connectors.ChangeVersion, len(e.rows))
	}
	chunk.Rows, err = batchOf(r.schema, e.rows)
	return chunk, err
}

// Close implements connectors.Reader.
func (*reader) Close() error { return nil }

// logReader implements connectors.LogReader.
type logReader []*reader

func (l logReader) Read(ctx context.Context) (chunks []connectors.Chunk, err error) {
	chunks = make([]connectors.Chunk, len(l))
	for i, r := range l {
		if chunks[i], err = r.Read(ctx); err != nil {
			return nil, err
		}
	}
	return chunks, nil
}

func (logReader) InTransaction() bool { return false }
func (logReader) Close() error        { return nil }

package jobtest

import (
	"strings"
	"sync"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// fakes implements declared.Fakes. It has one source or sink for each table, through all runs of the job.
type fakes struct {
	db          *session.DB
	scriptNames map[string]bool // of the tables and views that the job declares

	mu      sync.Mutex // needed only while the job runs
	sources map[string]*source
	sinks   map[string]*sink
	mirrors map[string]*database
}

// Source implements declared.Fakes.
func (f *fakes) Source(t *declared.Table, original connectors.Source, key []string) connectors.Source {
	return f.source(t.Name, original, key)
}

// Undeclared implements declared.Fakes. A local file is read, unless the test has a table for it.
func (f *fakes) Undeclared(name string, original connectors.Source) connectors.Source {
	isLocalFile := original.Capabilities().Capture == nil && !strings.Contains(name, "://")
	if _, exists := f.db.Table(name); isLocalFile && !exists {
		return original
	}
	return f.source(name, original, nil)
}

func (f *fakes) source(name string, original connectors.Source, key []string) *source {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.sources[name] == nil {
		s := &source{name: name, db: f.db, original: connectors.OfSource(original), key: key}
		s.capture() // the rows of CREATE TABLE AS
		f.sources[name] = s
	}
	return f.sources[name]
}

// Bound implements declared.Fakes.
func (f *fakes) Bound(rows *declared.Rows) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if columns, ok := rows.Schema.FieldsByName(rows.EventTime); ok {
		f.sources[rows.Name].hasLocalTime = !types.HasZone(columns[0].Type)
	}
}

// Sink implements declared.Fakes.
func (f *fakes) Sink(t *declared.Table, original connectors.SinkCapabilities) connectors.Sink {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.sinks[t.Name] == nil {
		f.sinks[t.Name] = newSink(t.Name, original)
	}
	return f.sinks[t.Name]
}

// Mirror implements declared.Fakes.
func (f *fakes) Mirror(m *declared.Mirror) (connectors.Database, connectors.MirrorSink) {
	f.mirrors[m.Name] = newDatabase(m)
	if m.To == nil {
		return f.mirrors[m.Name], nil
	}
	return f.mirrors[m.Name], discard{mirror: m.Name}
}

// capture logs the changes of all sources, and reports whether there are any.
func (f *fakes) capture() (changed bool) {
	for _, s := range f.sources {
		changed = s.capture() || changed
	}
	return changed
}

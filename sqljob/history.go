package sqljob

import (
	"cmp"
	"fmt"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// The history of a table has a source of its own, such as prices.versions. Its event time and its
// watermark thus never affect the statements that read the current rows, and an edit treats it like
// any other stream.

// History implements binder.HistoryCatalog.
func (c catalog) History(t *algebra.Table, kind plan.HistoryKind) (*algebra.Table, error) {
	current := c.sources[t]
	if current == nil || current.reference.Mirrored.Name != "" || current.input.Capabilities().Transient {
		return nil, fmt.Errorf("the job cannot follow the %s of %q, but only those of a database table, a topic or "+
			"files that CREATE TABLE declares", kind, t.Name)
	}
	name := current.table + "." + string(kind)
	c.revision = cmp.Or(c.follows[name], c.revision)
	key := instance{"\x00" + name, c.revision} // no table has such a name
	if c.tables[key] != nil {
		return c.tables[key], nil
	}
	rows, err := c.sourceTable(name, current.text, current.declaration, current.reference)
	if err != nil {
		return nil, err
	}
	s := c.sources[rows]
	delete(c.sources, rows)
	if s.rows, err = s.rows.History(kind, s.input.Capabilities()); err != nil {
		return nil, err
	}
	history := &s.rows.Table
	history.ID = plan.Hash(history.ID, kind)
	c.tables[key], c.sources[history] = history, s
	return history, nil
}

// History implements binder.HistoryCatalog.
func (m mentionRecorder) History(t *algebra.Table, kind plan.HistoryKind) (*algebra.Table, error) {
	history, err := m.catalog.History(t, kind)
	m.q.resolved, m.q.hasOtherInputs = append(m.q.resolved, history), true
	return history, err
}

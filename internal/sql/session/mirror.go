package session

import (
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/view"
)

// createMirror lets a session run the script of a job. The mirror copies nothing, but queries can
// read its tables.
func (x *execution) createMirror(c *parser.CreateMirror) error {
	m, err := x.access.declareMirror(x.Source, c)
	if err != nil {
		return err
	}
	if x.db.mirrors[m.Name] != nil {
		return x.errorAt(&c.Name, sqlstate.DuplicateTable, "there is already a mirror %q", m.Name)
	}
	x.db.mirrors[m.Name] = m
	x.warn(fmt.Sprintf("the mirror %q copies nothing here, because that needs a job: use sabot run", m.Name))
	return nil
}

// mirroredTable returns the current rows of a table in the database of a mirror, or nil if the name
// means something else. Clients see no mirrors, because these would open a whole database to them.
func (s *snapshot) mirroredTable(name []parser.Ident) (*algebra.Table, error) {
	mirror, table, ok := declared.SplitMirrored(name)
	m := s.db.mirrors[mirror]
	if !ok || m == nil || !s.access.isOwner() {
		return nil, nil
	}
	input := fmt.Sprintf("the mirror %q", mirror)
	if err := s.checkFollowable(input); err != nil {
		return nil, err
	}
	t, err := fetch(s.execution, [2]any{m, table}, func() (*declared.Table, error) {
		s.watch(always)
		return m.ListTable(s.ctx, s.env(), table)
	})
	if err != nil {
		s.check(0)
		return nil, s.inputFailed(input, err)
	}
	return s.externalTable(t)
}

func errNotAView(t *view.MirroredTable) error {
	return problem(sqlstate.WrongObjectType, "%s is a table of a mirror, and this needs a materialized view: "+
		"create one over the table", t.Name)
}

// tableOfMirror returns the rows that a job stores of a table in its database.
func (x *execution) tableOfMirror(ctx context.Context, job string, t *view.MirroredTable) (*algebra.Table, error) {
	if x.subscription != nil {
		return nil, errNotAView(t)
	}
	x.checkForFailure(ctx, job, t.Name)
	explain := func(err error) error {
		switch {
		case errors.Is(err, view.ErrNotCaptured) && t.Problem != "":
			return problem(outsideHistory, "the job cannot read table %s: %s", t.Name, x.visibleCause(job, t.Problem))
		case errors.Is(err, view.ErrNotCaptured):
			return problem(outsideHistory, "%v: create a materialized view that selects them", err)
		case errors.Is(err, view.ErrIncomplete):
			return problem(sqlstate.SerializationFailure, "%v", err)
		}
		return err
	}
	return published.MirroredTable(t, explain), x.checkOnce(job, t.Name)
}

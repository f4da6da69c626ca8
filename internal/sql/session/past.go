package session

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/view"
)

// versioned returns the view of a job that a name denotes. No other relation has a past.
func (s *snapshot) versioned(name []parser.Ident) (job string, m *view.Materialized, err error) {
	found, err := s.findToRead(s.ctx, name)
	s.check(0)
	if err = cmp.Or(err, found.checkMaterialized()); found.view != nil || err != nil {
		return found.job, found.view, err
	}
	r, err := s.lookup(name)
	if err != nil {
		return "", nil, err
	}
	return "", nil, problem(sqlstate.Unsupported, "only the materialized views of jobs have a past, and %q is a %s "+
		"of this session: remove FOR SYSTEM_TIME AS OF", r.name, r.kind())
}

// Saved implements binder.PastCatalog.
func (s *snapshot) Saved(name []parser.Ident, savepoint string) (*algebra.Table, error) {
	job, current, err := s.versioned(name)
	if err != nil {
		return nil, err
	}
	newest := s.jobs.Opened(job)
	isNamed := func(p *pb.Pin) bool { return p.Kind == pb.PinKind_SAVEPOINT && p.Name == savepoint }
	if checkpoint.NewestKept(newest.Manifest(), isNamed) == nil {
		return nil, nil
	}
	type savepointName [2]string
	saved, err := fetch(s.execution, savepointName{job, savepoint}, func() (*view.View, error) {
		return newest.AtSavepoint(s.ctx, savepoint)
	})
	s.check(0)
	if err != nil {
		return nil, problem(sqlstate.SystemError, "read savepoint %q of job %s: %v", savepoint, job, err)
	}
	m, err := saved.Counterpart(current)
	if err != nil {
		return nil, problem(sqlstate.UndefinedTable, "in savepoint %q, %v", savepoint, s.withoutHiddenViews(err))
	}
	// An earlier query may have selected columns or rows that an edit has removed to hide them.
	if s.grants != nil && !current.Covers(m) {
		return nil, problem(sqlstate.InsufficientPrivilege, "view %s had another definition in savepoint %q, and "+
			"grants cover only the current one", current.QualifiedName(), savepoint)
	}
	if m.ID != current.ID {
		s.warn(fmt.Sprintf("view %s had another definition in savepoint %q", current.QualifiedName(), savepoint))
	}
	m = new(*m)
	m.Name = current.Name // a grant need not cover its earlier name
	if err := s.checkHasServed(job, m); err != nil {
		return nil, err
	}
	s.warnOfOmissions(job, m.Name, m.Omitted)
	s.warnOfClock(job, m)
	return published.Table(m, nil), nil
}

// AsOf implements binder.PastCatalog.
func (s *snapshot) AsOf(name []parser.Ident, t time.Time) (*algebra.Table, error) {
	job, m, err := s.versioned(name)
	if err != nil {
		return nil, err
	}
	if t.After(s.now) {
		return nil, problem(outsideHistory, "FOR SYSTEM_TIME AS OF cannot read the future")
	}
	past, err := m.AsOf(t)
	switch {
	case errors.Is(err, view.ErrNoHistory):
		return nil, problem(outsideHistory, "%v", err)
	case err != nil:
		return nil, err
	}
	s.warnOfOmissions(job, m.Name, past.Omitted())
	if m.Earlier != nil && t.After(m.Earlier.Committed) { // The history has no changes since then.
		s.warnOfEarlierRows(job, m)
	}
	return published.PastTable(m, past, s.memory), nil
}

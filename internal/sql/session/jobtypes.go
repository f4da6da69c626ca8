package session

import (
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
)

// FindType implements binder.SystemCatalog. It searches the views of jobs, because tools find their
// enums in the catalog, and cast parameters to them.
func (s *snapshot) FindType(matches func(arrow.DataType) bool) (found arrow.DataType, err error) {
	if !s.runsOnce() { // a table or view would keep the labels, which a job may change
		return nil, nil
	}
	search := func(columns *arrow.Schema) bool {
		return types.Contains(types.StructOf(columns.Fields()...), func(t arrow.DataType) bool {
			if matches(t) {
				found = t
			}
			return found != nil
		})
	}
	// Two jobs may have different enums of one name, so the views of the query come first.
	named := s.namedJobViews(s.ctx)
	if s.outdated { // failing makes the binding start over
		return nil, errOutdated
	}
	if slices.ContainsFunc(named, search) {
		return found, nil
	}
	all, err := s.listJobs(s.ctx)
	for _, v := range all.Relations {
		if search(v.Columns) {
			break
		}
	}
	return found, err
}

// runsOnce reports whether the statement is a query, which stores nothing.
func (x *execution) runsOnce() bool {
	switch x.Tree.(type) {
	case *parser.Query, *parser.CopyOut, *parser.Subscribe, *parser.Describe, *parser.Explain:
		return true
	}
	return false
}

// namedJobViews returns the columns of the views that the statement names. The caller holds the lock.
func (x *execution) namedJobViews(ctx context.Context) (views []*arrow.Schema) {
	_ = parser.Walk(x.Tree, func(node parser.Statement, _ int) error { // binding reports any errors
		if table, ok := node.(*parser.TableRef); ok {
			if _, v, _ := x.findJobView(ctx, table.Name); v != nil {
				views = append(views, v.Schema)
			}
		}
		return nil
	})
	return views
}

package session

import (
	"cmp"
	"context"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

const maxHeight = clientview.MaxHeight

// checkHeight refuses a syntax tree that is higher than maxHeight.
func (s Statement) checkHeight() error {
	return parser.Walk(s.Tree, func(node parser.Statement, depth int) error {
		if depth > maxHeight {
			return s.errorAt(node, sqlstate.TooComplex, "the statement nests deeper than %d", maxHeight)
		}
		return nil
	})
}

// These bound the plans of clients. Package planner can be canceled only between two operators, and
// its time is quadratic.
const (
	maxOperators       = 2000
	maxOperatorColumns = 5000
)

// admission returns the function that limits the operators of a statement, or nil if there is no limit.
func (x *execution) admission() func(plan.Spec) error {
	if x.access.isOwner() {
		return nil
	}
	operators := 0
	return func(spec plan.Spec) error {
		projection, _ := spec.(plan.ProjectSpec)
		if operators++; operators > maxOperators || len(projection.Columns) > maxOperatorColumns {
			return problem(sqlstate.TooComplex, "the statement needs more than %d operators, or one with more than %d "+
				"columns: store a part of it with CREATE TEMPORARY TABLE AS", maxOperators, maxOperatorColumns)
		}
		return nil
	}
}

// checkLimits abandons the statement if it has been canceled, or has no room for that many more bytes.
func (x *execution) checkLimits(ctx context.Context, bytes int64) {
	if err := x.memory.Check(ctx, bytes); err != nil {
		panic(abort{cmp.Or(x.interruptedSync, err)})
	}
}

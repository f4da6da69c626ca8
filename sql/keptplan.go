package sql

import (
	"cmp"

	"github.com/sabot-stream/sabot/internal/worker/inline"
	"github.com/sabot-stream/sabot/sql/internal/binder"
	"github.com/sabot-stream/sabot/sql/internal/published"
	"github.com/sabot-stream/sabot/sql/parser"
)

// KeptPlan keeps the plan of a prepared query between its runs in one session. It affects no result.
//
// In general, a plan depends on the values of the parameters. It is kept only if the query reads one
// view of a job, and its parameters do nothing but give the key of that view, as in WHERE id = $1.
// The plan is then that of the remaining query, over a source with the rows of one key.
type KeptPlan struct {
	query  *parser.Query
	hasRun bool
	shape  *lookupShape
	plan   *lookupPlan // nil before the second run
	uses   int         // the runs that it has answered
}

// maxKeptText bounds the text of a query in bytes, and with it the memory of its plan.
const maxKeptText = 4096

// NewKeptPlan returns an empty plan for a statement, or nil if it could never be kept.
func NewKeptPlan(tree parser.Statement) *KeptPlan {
	q, ok := tree.(*parser.Query)
	if !ok || q.End-q.Start > maxKeptText {
		return nil
	}
	shape := shapeOfLookup(q)
	if shape == nil {
		return nil
	}
	return &KeptPlan{query: q, shape: shape}
}

// lookupShape is a query over one table, split into its comparisons with parameters and the rest.
type lookupShape struct {
	table      *parser.TableRef
	names      *parser.Query // selects the names that are compared
	parameters []int         // the index of the parameter for each of them
	rest       *parser.Query
}

// shapeOfLookup returns nil unless a query names one relation, and has parameters only in conditions
// of the form name = $1 that all its rows must satisfy.
func shapeOfLookup(q *parser.Query) *lookupShape {
	body, ok := q.Body.(*parser.Select)
	if !ok || q.With != nil || len(body.From) != 1 {
		return nil
	}
	table, ok := body.From[0].(*parser.TableRef)
	if !ok || table.AsOf != nil {
		return nil
	}
	shape, names, rest := &lookupShape{table: table}, parser.Select{Span: body.Span, From: body.From}, *body
	// remove returns a condition without those comparisons, or nil if nothing is left.
	var remove func(parser.Expr) parser.Expr
	remove = func(condition parser.Expr) parser.Expr {
		o, ok := condition.(*parser.Operation)
		if !ok || len(o.Args) != 2 || o.Quantifier != "" {
			return condition
		}
		if o.Op == "and" {
			left, right := remove(o.Args[0]), remove(o.Args[1])
			if left == nil || right == nil {
				return cmp.Or(left, right)
			}
			return &parser.Operation{Span: o.Span, Op: o.Op, Args: []parser.Expr{left, right}}
		}
		for i, operand := range o.Args {
			name, isName := operand.(*parser.Name)
			if p, isParameter := o.Args[1-i].(*parser.Parameter); o.Op == "=" && isName && isParameter {
				names.Items = append(names.Items, parser.SelectItem{Expr: name})
				shape.parameters = append(shape.parameters, p.Number-1)
				return nil
			}
		}
		return condition
	}
	rest.Where = remove(body.Where)
	shape.names, shape.rest = &parser.Query{Span: q.Span, Body: &names}, new(*q)
	shape.rest.Body = &rest
	hasOtherInput := false
	_ = parser.Walk(shape.rest, func(node parser.Statement, _ int) error { // the visitor never fails
		switch node.(type) {
		case *parser.Parameter, *parser.FileRef, *parser.TableRef:
			hasOtherInput = hasOtherInput || node != table
		}
		return nil
	})
	if hasOtherInput || names.Items == nil {
		return nil
	}
	return shape
}

// lookupPlan is the plan for a lookupShape, with everything that it depends on.
type lookupPlan struct {
	version int64 // of the DB, whose types the query may name
	zone    string
	source  *published.Lookup

	// flow has never run, and each run takes a fresh copy. It is nil if the plan cannot be kept.
	flow       *inline.Flow
	parameters []int // the index of the parameter for each field of the key
	end        flowEnd
	columns    []Column
	page       binder.Page
}

package session

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

// KeptPlan keeps the plan of a prepared query between its runs in one session. It affects no result.
//
// In general, a plan depends on the values of the parameters. It is kept only if the query reads one
// view of a job, and its parameters do nothing but select rows of that view, as in WHERE id = $1.
// The plan is then that of the remaining query, over a source with exactly these rows. Parameters may
// also be the LIMIT and the OFFSET, but other values for these need a new plan.
type KeptPlan struct {
	query  *parser.Query
	hasRun bool
	shape  *lookupShape
	plan   *lookupPlan // nil before the second run
	uses   int         // the runs that it has answered
}

// Uses returns how many runs the plan has answered. The receiver may be nil.
func (p *KeptPlan) Uses() int {
	if p == nil {
		return 0
	}
	return p.uses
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
	table *parser.TableRef
	rest  *parser.Query
	page  []int // the indices of the parameters in LIMIT and OFFSET
	last  int   // the highest index of any parameter

	// selection has the comparisons as its WHERE clause, which may be nil. It is nil itself if they follow a
	// condition that may fail, which would then miss rows.
	selection *parser.Query
	// If all comparisons have the form name = $1, names selects these names. Otherwise it is nil.
	names      *parser.Query
	parameters []int // the index of the parameter for each of them
}

// shapeOfLookup returns nil unless a query names one relation, and has parameters only in comparisons
// that all its rows must satisfy, and as its LIMIT or OFFSET.
func shapeOfLookup(q *parser.Query) *lookupShape {
	body, ok := q.Body.(*parser.Select)
	if !ok || q.With != nil || len(body.From) != 1 {
		return nil
	}
	table, ok := body.From[0].(*parser.TableRef)
	if !ok || table.AsOf != nil {
		return nil
	}

	shape, rest := &lookupShape{table: table, rest: new(*q), last: -1}, *body
	shape.rest.Body, rest.Where = &rest, nil
	var compared []parser.Expr
	mayFail, followsFailure := false, false
	for _, condition := range conjunctsOf(body.Where) {
		if isComparison(condition) && len(parametersOf(condition)) > 0 {
			compared, followsFailure = append(compared, condition), mayFail
			continue
		}
		rest.Where, mayFail = conjunction(rest.Where, condition), mayFail || !isComparison(condition)
	}
	if !followsFailure {
		selection := &parser.Select{Span: body.Span, From: body.From}
		for _, condition := range compared {
			selection.Where = conjunction(selection.Where, condition)
		}
		shape.selection = &parser.Query{Span: q.Span, Body: selection}
	}
	shape.noteEqualities(compared, body)

	for _, count := range []parser.Expr{q.Limit, q.Offset} {
		if p, ok := count.(*parser.Parameter); ok {
			shape.page = append(shape.page, p.Number-1)
		}
	}
	if len(parametersOf(shape.rest)) > len(shape.page) || readsOtherInput(shape.rest, table) {
		return nil
	}
	all := parametersOf(q)
	if len(all) == 0 || (shape.selection == nil && shape.names == nil) {
		return nil
	}
	shape.last = slices.Max(all)
	return shape
}

// noteEqualities sets names and parameters if each of the conditions equates a name with a parameter.
func (s *lookupShape) noteEqualities(conditions []parser.Expr, body *parser.Select) {
	names := &parser.Select{Span: body.Span, From: body.From}
	var parameters []int
	for _, condition := range conditions {
		o, ok := condition.(*parser.Operation)
		if !ok || o.Op != "=" || o.Quantifier != "" {
			return
		}
		for i, operand := range o.Args {
			name, isName := operand.(*parser.Name)
			if p, isParameter := o.Args[1-i].(*parser.Parameter); isName && isParameter {
				names.Items = append(names.Items, parser.SelectItem{Expr: name})
				parameters = append(parameters, p.Number-1)
			}
		}
	}
	if len(parameters) > 0 && len(parameters) == len(conditions) {
		s.names, s.parameters = &parser.Query{Span: body.Span, Body: names}, parameters
	}
}

// conjunctsOf splits a condition, which may be nil, at its ANDs.
func conjunctsOf(condition parser.Expr) []parser.Expr {
	if o, ok := condition.(*parser.Operation); ok && o.Op == "and" {
		return append(conjunctsOf(o.Args[0]), conjunctsOf(o.Args[1])...)
	}
	if condition == nil {
		return nil
	}
	return []parser.Expr{condition}
}

// conjunction appends a condition to another, which may be nil.
func conjunction(left, right parser.Expr) parser.Expr {
	if left == nil {
		return right
	}
	span := parser.Span{Start: left.Pos().Start, End: right.Pos().End}
	return &parser.Operation{Span: span, Op: "and", Args: []parser.Expr{left, right}}
}

// comparisonOps lists the operators whose failures, if they have any, are due to a constant.
var comparisonOps = []string{"=", "<>", "!=", "<", "<=", ">", ">=", "between", "in", "like", "^@", "is null",
	"is not null", "and", "or", "not", "row"}

// isComparison reports whether an expression only compares columns, literals and parameters.
func isComparison(e parser.Expr) bool {
	switch e := e.(type) {
	case *parser.Name, *parser.Literal, *parser.Parameter:
		return true
	case *parser.Cast:
		_, ofParameter := e.Of.(*parser.Parameter)
		return ofParameter
	case *parser.Operation:
		return slices.Contains(comparisonOps, e.Op) &&
			!slices.ContainsFunc(e.Args, func(operand parser.Expr) bool { return !isComparison(operand) })
	}
	return false
}

// parametersOf returns the index of each parameter that occurs in a tree.
func parametersOf(tree parser.Statement) (indices []int) {
	_ = parser.Walk(tree, func(node parser.Statement, _ int) error { // the visitor never fails
		if p, ok := node.(*parser.Parameter); ok {
			indices = append(indices, p.Number-1)
		}
		return nil
	})
	return indices
}

func readsOtherInput(q *parser.Query, table *parser.TableRef) (found bool) {
	_ = parser.Walk(q, func(node parser.Statement, _ int) error { // the visitor never fails
		switch node.(type) {
		case *parser.FileRef, *parser.TableRef:
			found = found || node != table
		}
		return nil
	})
	return found
}

// lookupPlan is the plan for a lookupShape, with everything that it depends on.
type lookupPlan struct {
	version int64 // of the DB, whose types the query may name
	zone    string
	style   Style
	counts  []plan.Expr // the values of lookupShape.page
	source  *published.Lookup

	// flow has never run, and each run takes a fresh copy. It is nil if the plan cannot be kept.
	flow    *inline.Flow
	key     []int         // the index of the parameter for each field of the key; nil unless they give just the key
	equated []arrow.Field // the field for each of lookupShape.parameters; may be nil
	end     flowEnd
	columns []Column
	page    binder.Page
}

package session

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/parser"
)

// A session keeps the plans of the queries that it repeats. That affects no result.
//
// In general, a plan depends on the values of the parameters. It is kept only if the query reads
// nothing but views of jobs, and its parameters only select rows of these views, as in WHERE id = $1.
// The plan is then that of the remaining query, over sources with exactly these rows. Parameters may
// also be the LIMIT and the OFFSET, but other values for these need a new plan.
//
// Many drivers write the values into the text. In a query without parameters, the numbers and strings
// in such comparisons therefore take their place. Both kinds are called variables here.

// KeptPlan links a prepared statement to its plan. The zero value is ready to use.
type KeptPlan struct {
	query *parser.Query
	shape *lookupShape // of query; nil if it can have no kept plan
	uses  int          // the runs that a kept plan has answered
}

// Uses returns how many runs the plan has answered. The receiver may be nil.
func (p *KeptPlan) Uses() int {
	if p == nil {
		return 0
	}
	return p.uses
}

// These bound the memory of the plans of a session.
const (
	maxKeptPlans = 128
	maxKeptText  = 4096 // in bytes
	maxKeptViews = 8
)

// lookupShape is a query, split into its comparisons with variables and the rest. Queries with the
// same text differ only in the values of their variables.
type lookupShape struct {
	text        string
	tables      []*parser.TableRef
	comparisons []comparison
	rest        map[*parser.Select]parser.Expr // what remains of each WHERE clause; may be nil
	page        []int                          // the indices of the parameters in LIMIT and OFFSET
	last        int                            // the highest index of any parameter, or -1
}

// comparison is a conjunct of a WHERE clause that has variables.
type comparison struct {
	parser.Expr
	in *parser.Select
	// followsFailure is set if an earlier conjunct may fail. It would miss the rows that the comparison removes.
	followsFailure bool
}

// shapeOfLookup returns nil unless a query reads only named relations, and has parameters only in
// comparisons that are conjuncts of a WHERE clause, and as its LIMIT or OFFSET.
func shapeOfLookup(source string, q *parser.Query) *lookupShape {
	if q.End-q.Start > maxKeptText {
		return nil
	}
	shape := &lookupShape{last: -1, rest: map[*parser.Select]parser.Expr{}}
	var selects []*parser.Select
	parameters, isUnsuitable := 0, false
	_ = parser.Walk(q, func(node parser.Statement, _ int) error { // the visitor never fails
		switch n := node.(type) {
		case *parser.Query:
			isUnsuitable = isUnsuitable || n.With != nil
		case *parser.FileRef:
			isUnsuitable = true
		case *parser.TableRef:
			isUnsuitable = isUnsuitable || n.AsOf != nil
			shape.tables = append(shape.tables, n)
		case *parser.Select:
			selects = append(selects, n)
			for _, key := range n.GroupBy { // The binder matches these subqueries by their text.
				isUnsuitable = isUnsuitable || parser.NodesOf[*parser.Subquery](key) != nil
			}
		case *parser.Parameter:
			isUnsuitable = isUnsuitable || n.Number < 1
			shape.last = max(shape.last, n.Number-1)
			parameters++
		}
		return nil
	})
	if isUnsuitable || len(shape.tables) == 0 || len(shape.tables) > maxKeptViews {
		return nil
	}
	var variables []parser.Expr
	for _, s := range selects {
		variables = append(variables, shape.split(s)...)
	}
	for _, count := range []parser.Expr{q.Limit, q.Offset} {
		if p, ok := count.(*parser.Parameter); ok {
			shape.page = append(shape.page, p.Number-1)
		}
	}
	if parameters > len(variables)+len(shape.page) {
		return nil
	}
	var ok bool
	if shape.text, ok = textWithout(source, q.Span, variables); !ok {
		return nil
	}
	return shape
}

// split divides a WHERE clause into comparisons and the rest, and returns the variables.
func (s *lookupShape) split(body *parser.Select) (variables []parser.Expr) {
	var rest parser.Expr
	mayFail := false
	for _, condition := range conjunctsOf(body.Where) {
		if !isComparison(condition) {
			mayFail = true
		} else if own := s.variablesOf(condition); own != nil {
			s.comparisons = append(s.comparisons, comparison{condition, body, mayFail})
			variables = append(variables, own...)
			continue
		}
		rest = conjunction(rest, condition)
	}
	s.rest[body] = rest
	return variables
}

// variablesOf returns the variables in a comparison.
func (s *lookupShape) variablesOf(e parser.Expr) (variables []parser.Expr) {
	switch n := e.(type) {
	case *parser.Parameter:
		return []parser.Expr{e}
	case *parser.Literal:
		if s.last < 0 && (n.Kind == parser.NumberLiteral || n.Kind == parser.StringLiteral) {
			return []parser.Expr{e}
		}
	case *parser.Cast:
		return s.variablesOf(n.Of)
	case *parser.Operation:
		for _, operand := range n.Args {
			variables = append(variables, s.variablesOf(operand)...)
		}
	}
	return variables
}

// textWithout returns a string in which a NUL replaces each literal among some variables. It reports
// false if that would be ambiguous.
func textWithout(source string, all parser.Span, variables []parser.Expr) (string, bool) {
	slices.SortFunc(variables, func(a, b parser.Expr) int { return cmp.Compare(a.Pos().Start, b.Pos().Start) })
	var text strings.Builder
	from := all.Start
	for _, v := range variables {
		literal, ok := v.(*parser.Literal)
		if !ok {
			continue
		}
		if literal.Start < from { // The parser has repeated an operand.
			return "", false
		}
		text.WriteString(source[from:literal.Start])
		text.WriteByte(0)
		from = literal.End
	}
	text.WriteString(source[from:all.End])
	return text.String(), !strings.Contains(all.In(source), "\x00")
}

// swapConditions removes the comparisons from the syntax tree. A second call restores them.
func (s *lookupShape) swapConditions() {
	for body, condition := range s.rest {
		body.Where, s.rest[body] = condition, body.Where
	}
}

// equality returns the operands of a comparison that equates a name with anything, or else nil.
func (c comparison) equality() (*parser.Name, parser.Expr) {
	if o, ok := c.Expr.(*parser.Operation); ok && o.Op == "=" && o.Quantifier == "" {
		for i, operand := range o.Args {
			if name, ok := operand.(*parser.Name); ok {
				return name, o.Args[1-i]
			}
		}
	}
	return nil, nil
}

// listTables records whether WHERE can filter each table in an item of FROM before its joins. That
// does not hold for a table that an outer join pads. It reports false if the item has anything else
// that a name could refer to.
func listTables(item parser.From, canFilter bool, tables map[*parser.TableRef]bool) bool {
	switch n := item.(type) {
	case *parser.TableRef:
		tables[n] = canFilter
		return true
	case *parser.Join:
		if n.AsOf || n.Alias.Name.Name != "" || n.UsingAlias.Name != "" {
			return false
		}
		return listTables(n.Left, canFilter && (n.Kind == "inner" || n.Kind == "left"), tables) &&
			listTables(n.Right, canFilter && (n.Kind == "inner" || n.Kind == "right"), tables)
	}
	return false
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
		_, ofLiteral := e.Of.(*parser.Literal)
		return ofParameter || ofLiteral
	case *parser.Operation:
		return slices.Contains(comparisonOps, e.Op) &&
			!slices.ContainsFunc(e.Args, func(operand parser.Expr) bool { return !isComparison(operand) })
	}
	return false
}

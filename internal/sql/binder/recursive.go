package binder

import (
	"fmt"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// references counts the items of FROM with a name.
func references(tree parser.Statement, name string) (count int) {
	_ = parser.Walk(tree, func(n parser.Statement, _ int) error { // the visitor never fails
		if t, ok := n.(*parser.TableRef); ok && len(t.Name) == 1 && t.Name[0].Normalized() == name {
			count++
		}
		return nil
	})
	return count
}

// refuseForwardReferences fails if a query of WITH RECURSIVE reads a later one. The name would
// otherwise find a table.
func (b *Binder) refuseForwardReferences(cte parser.CTE, later []parser.CTE) {
	for _, other := range later {
		b.Spend(1)
		if references(cte.Query, other.Name.Normalized()) > 0 {
			b.fail(&other.Name, sqlstate.Unsupported, "%q reads this query, which follows it: swap the two",
				cte.Name.Name)
		}
	}
}

// recursiveUnion checks the form of a query that reads its own name.
func (b *Binder) recursiveUnion(cte parser.CTE) *parser.SetOperation {
	q, name := cte.Query, cte.Name.Normalized()
	union, ok := q.Body.(*parser.SetOperation)
	switch {
	case q.With != nil, q.OrderBy != nil, q.Limit != nil, q.Offset != nil:
		b.unsupported(q, "WITH, ORDER BY, LIMIT or OFFSET around the UNION of a recursive query")
	case !ok, union.Op != "union", references(union.Left, name) > 0, references(union.Right, name) > 1:
		b.fail(q, sqlstate.InvalidRecursion,
			"a recursive query must be a UNION that reads %q once, in its last part", name)
	}
	return union
}

// recursive binds a query that reads its own name. If it also reads columns of an enclosing query,
// it runs for all their values at once, and each row carries the values to which it belongs.
func (b *Binder) recursive(cte parser.CTE, outer *scope, bind func(parser.QueryBody, *scope) Relation) Relation {
	if b.env.Now.IsZero() {
		return b.unrolled(cte, outer, bind)
	}
	union := b.recursiveUnion(cte)
	guards := b.guards
	b.guards = nil // their conditions are not known before the enclosing query runs
	defer func() { b.guards = guards }()
	around := b.aroundRecursion
	b.aroundRecursion = outer
	defer func() { b.aroundRecursion = around }()

	initial := bind(union.Left, outer)
	initial.Outputs = b.renamed(initial.Outputs, cte.Columns)
	rec := Recursion{Distinct: !union.All}
	bindStep := func(correlated []string) Relation {
		rec.Working = b.recordsFor(initial, correlated)
		own := map[string]Relation{cte.Name.Normalized(): b.scanRecords(rec.Working, initial, correlated)}
		nested := len(b.Recursions)
		step := bind(union.Right, &scope{outer: outer, ctes: own})
		b.checkIndependent(union.Right, b.Recursions[nested:], rec.Working.Schema)
		return step
	}
	step := bindStep(nil)
	free := maps.Clone(initial.Node.Free())
	maps.Copy(free, step.Node.Free())
	correlated := sortedKeys(free)
	if correlated != nil {
		step = bindStep(correlated)
	}
	b.checkStep(union, initial, step)
	rec.Result = &algebra.Records{Schema: rec.Working.Schema}
	domain := b.domainOf(&cte.Name, correlated, outer)
	rec.Initial = b.recursiveTerm(union.Left, initial, domain, rec.Result.Schema)
	rec.Step = b.recursiveTerm(union.Right, step, domain, rec.Result.Schema)
	b.Recursions = append(b.Recursions, rec)
	return b.scanRecords(rec.Result, initial, correlated)
}

func (b *Binder) checkStep(union *parser.SetOperation, initial, step Relation) {
	if len(step.Outputs) != len(initial.Outputs) {
		b.fail(union.Right, sqlstate.SyntaxError, "the queries of UNION have %d and %d columns",
			len(initial.Outputs), len(step.Outputs))
	}
	for i := 0; !union.All && i < len(initial.Outputs); i++ {
		b.checkComparable(union.Right, plan.Col(initial.Outputs[i].Column))
	}
}

// checkIndependent refuses the recursions inside a step that read its working table. They are
// computed only once.
func (b *Binder) checkIndependent(at node, nested []Recursion, working *arrow.Schema) {
	for _, r := range nested {
		for _, scan := range slices.Concat(algebra.Scans(r.Initial.Node), algebra.Scans(r.Step.Node)) {
			if scan.Table.Schema == working {
				b.unsupported(at, "a recursive query that depends on the rows of an enclosing one")
			}
		}
	}
}

// recordsFor returns an empty table for the outputs of r, followed by the correlated columns.
func (b *Binder) recordsFor(r Relation, correlated []string) *algebra.Records {
	fields := b.Schema(append(r.Columns(), correlated...)).Fields()
	for i := range fields {
		fields[i].Name = fmt.Sprint("column", i+1)
		// Later rows may need more digits than the first.
		if t := fields[i].Type; i < len(r.Outputs) && types.IsExact(t) && !types.IsInteger(t) {
			fields[i].Type = types.Numeric
		}
	}
	return &algebra.Records{Schema: arrow.NewSchema(fields, nil)}
}

// recursionRows is the estimate for a table whose rows are not known yet.
const recursionRows = 100

// scanRecords reads the rows of recordsFor that belong to the current row of the enclosing query.
func (b *Binder) scanRecords(rows *algebra.Records, like Relation, correlated []string) (r Relation) {
	r.Node = b.Scan(&algebra.Table{Name: "recursion", Schema: rows.Schema, Rows: recursionRows,
		Source: func(name string) []plan.Spec { return algebra.ReadFrom(*rows)(name) }})
	columns := r.Node.Columns()
	for i, o := range like.Outputs {
		r.Outputs = append(r.Outputs, Output{Name: o.Name, Column: columns[i]})
	}
	for i, column := range correlated {
		r.Node = r.Node.Filter(algebra.NotDistinct(plan.Col(columns[len(r.Outputs)+i]), plan.Col(column)))
	}
	return r
}

// checkRepeatable checks rows that a recursion takes from the rest of its statement. Each iteration
// is a query of its own that computes them again, so they must be the same each time.
func (b *Binder) checkRepeatable(at node, rows *algebra.Node) {
	for _, f := range b.volatile {
		if rows.Calls(f.External.ID) {
			b.fail(at, sqlstate.Unsupported, "the recursive query would call %q again for the same rows: declare the "+
				"function IMMUTABLE, or store its results with CREATE TABLE AS", f.Name.Name)
		}
	}
}

// domainOf returns the distinct values of columns of an enclosing query, or nil without columns.
func (b *Binder) domainOf(at node, correlated []string, s *scope) *algebra.Node {
	if correlated == nil {
		return nil
	}
	for ; s != nil; s = s.outer {
		if s.block != nil && s.block.node.Has(correlated...) && len(s.block.node.Free()) == 0 {
			b.checkRepeatable(at, s.block.node)
			return s.block.node.Aggregate(correlated)
		}
		if s.function != nil {
			b.fail(at, sqlstate.Unsupported, "the function %q has a recursive query, so its arguments must be "+
				"constants: write the query in place of the call, or use Python", s.function.Name.Name)
		}
	}
	b.unsupported(at, "a recursive query that is lateral, or that depends on several enclosing queries,")
	return nil
}

// recursiveTerm converts a part of the union to the schema, for each row of a domain that may be
// nil.
func (b *Binder) recursiveTerm(at node, r Relation, domain *algebra.Node, schema *arrow.Schema) (term Relation) {
	columns := r.Columns()
	if domain != nil {
		r.Node, columns = b.Apply(plan.InnerJoin, domain, r.Node), append(columns, domain.Columns()...)
	}
	var values []plan.Expr
	for i, f := range schema.Fields() {
		value := plan.Col(columns[i])
		if i < len(r.Outputs) && !r.Outputs[i].Untyped {
			common := b.commonType(at, "UNION", []plan.Expr{plan.Cast(nil, f.Type), value})
			if !arrow.TypeEqual(common, f.Type) {
				b.fail(at, sqlstate.DatatypeMismatch, "column %d of the recursive query starts as %s, but becomes %s: "+
					"cast it in the first part", i+1, types.Name(f.Type), types.Name(common))
			}
		}
		values = append(values, b.Define(f.Name, b.cast(at, value, f.Type)))
		term.Outputs = append(term.Outputs, Output{Name: f.Name, Column: values[i].Name})
	}
	term.Node = r.Node.Project(values...)
	return term
}

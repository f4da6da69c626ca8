package binder

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

func (b *Binder) setOperation(s *parser.SetOperation, outer *scope) Relation {
	operands := []Relation{b.body(s.Left, outer), b.body(s.Right, outer)}
	inputs, r := b.unify(s.Right, strings.ToUpper(s.Op), operands)
	if s.Op != "union" || !s.All {
		for _, column := range r.Columns() {
			b.checkComparable(s.Right, plan.Col(column))
		}
	}
	if s.Op == "union" {
		r.Node = algebra.Union(inputs...)
		if !s.All {
			r.Node = r.Node.Aggregate(r.Columns())
		}
		return r
	}
	// INTERSECT and EXCEPT count the copies of each row on both sides.
	isLeft := b.New("is_left", types.Boolean)
	var counts []plan.Agg
	for i, side := range []plan.Expr{plan.Col(isLeft), plan.Col(isLeft).Not()} {
		inputs[i] = inputs[i].Extend(plan.Lit(i == 0).As(isLeft))
		counts = append(counts, plan.Agg{Func: plan.CountAgg, Filter: &side, Name: b.New("copies", types.Int64)})
	}
	left, right := plan.Col(counts[0].Name), plan.Col(counts[1].Name)
	copies := plan.Call("least", left, right)
	if s.Op == "except" && s.All {
		copies = left.Sub(right)
	} else if s.Op == "except" {
		copies = plan.If(right.Eq(0), left, 0)
	}
	groups := algebra.Union(inputs...).Aggregate(r.Columns(), counts...)
	groups.Preferred, r.Node = isLeft, groups.Filter(copies.Gt(0))
	if s.All {
		series := plan.Call("generate_series", 1, copies).As(b.New("copy", types.Int64))
		r.Node = b.unnest(r.Node, []plan.Expr{series}, "")
	}
	return r
}

// unify converts relations to the same columns, which get the names of the first.
func (b *Binder) unify(at node, construct string, operands []Relation) (inputs []*algebra.Node, r Relation) {
	projections := make([][]plan.Expr, len(operands))
	for _, operand := range operands {
		if len(operand.Outputs) != len(operands[0].Outputs) {
			b.fail(at, sqlstate.SyntaxError, "the queries of %s have %d and %d columns",
				construct, len(operands[0].Outputs), len(operand.Outputs))
		}
	}
	for i, first := range operands[0].Outputs {
		var typed []plan.Expr
		hasLiterals := false
		for _, operand := range operands {
			if o := operand.Outputs[i]; o.Untyped {
				hasLiterals = hasLiterals || o.isString
			} else {
				typed = append(typed, plan.Col(o.Column))
			}
		}
		column := b.newCommon(at, construct, first.Name, typed, hasLiterals)
		for j, operand := range operands {
			projections[j] = append(projections[j],
				b.cast(at, plan.Col(operand.Outputs[i].Column), b.Type(column)).As(column))
		}
		r.Outputs = append(r.Outputs, Output{Name: first.Name, Column: column})
	}
	for j, operand := range operands {
		inputs = append(inputs, operand.Node.Project(projections[j]...))
	}
	return inputs, r
}

// newCommon adds a column for several values and string literals.
func (b *Binder) newCommon(at node, construct, name string, values []plan.Expr, hasLiterals bool) string {
	t := b.commonType(at, construct, values)
	if hasLiterals {
		t = kernel.LiteralType(t)
	}
	column := b.New(name, b.collatedType(t))
	b.jsonCollations[column] = b.jsonCollation(values...)
	return column
}

// values binds VALUES. want has the types of the first columns if they are inserted into a table.
func (b *Binder) values(v *parser.Values, outer *scope, want []arrow.DataType) (r Relation) {
	k := b.newBlock(v, algebra.Unit(), &scope{outer: outer})
	defer k.enter(clause{name: "VALUES"})()
	rows, constant := make([][]plan.Expr, len(v.Rows)), true
	for i, row := range v.Rows {
		if len(row) != len(v.Rows[0]) {
			b.fail(row[0], sqlstate.SyntaxError, "the rows of VALUES have %d and %d columns", len(v.Rows[0]), len(row))
		}
		rows[i] = k.exprs(row)
		constant = constant && len(algebra.ColumnsOf(rows[i]...)) == 0 &&
			!slices.ContainsFunc(rows[i], plan.Expr.CallsExternal)
	}
	for c := range v.Rows[0] {
		var typed []plan.Expr
		hasLiterals := false
		for i, row := range rows {
			if c < len(want) {
				row[c] = b.assign(v.Rows[i][c], row[c], isUntyped(row[c]), want[c])
			}
			if isUntyped(row[c]) {
				hasLiterals = hasLiterals || row[c].Lit.Kind == "string"
			} else {
				typed = append(typed, row[c])
			}
		}
		name := fmt.Sprint("column", c+1)
		column := b.newCommon(v.Rows[0][c], "VALUES", name, typed, hasLiterals)
		r.Outputs = append(r.Outputs, Output{Name: name, Column: column})
		for i, row := range rows {
			row[c] = b.cast(v.Rows[i][c], row[c], b.Type(column)).As(column)
		}
	}
	columns := r.Columns()
	if len(rows) > 1 && want == nil {
		position := b.New("position", types.Int64)
		for i := range rows {
			rows[i] = append(rows[i], plan.Lit(i).As(position))
		}
		columns, r.Order, r.incidental = append(columns, position), []plan.Order{{Column: position}}, true
	}
	if constant {
		r.Node = b.constantRows(v, rows, columns)
		return r
	}
	var inputs []*algebra.Node
	for _, row := range rows {
		k.node = k.input
		for _, e := range row {
			k.ready(v, e)
		}
		inputs = append(inputs, k.node.Project(row...))
	}
	r.Node = algebra.Union(inputs...)
	return r
}

func (b *Binder) constantRows(v *parser.Values, rows [][]plan.Expr, columns []string) *algebra.Node {
	// The table names its columns by position, so that it does not depend on the rest of the statement.
	fields, scanned := b.Schema(columns).Fields(), make([]plan.Expr, len(columns))
	for i, column := range columns {
		fields[i].Name = fmt.Sprint("column", i+1)
		scanned[i] = plan.Col(fields[i].Name).As(column)
	}
	schema, digest := arrow.NewSchema(fields, nil), fnv.New64a()
	fmt.Fprintln(digest, schema)
	builder := vector.NewBuilder(schema)
	for i, row := range rows {
		for c, e := range row {
			value, null := b.evaluate(v.Rows[i][min(c, len(v.Rows[i])-1)], e)
			fmt.Fprintf(digest, "%t %#v\n", null, value)
			if null {
				builder.AppendNull(c)
			} else {
				builder.Append(c, value)
			}
		}
	}
	table := algebra.Constant(algebra.Records{
		Schema:  schema,
		Batches: []arrow.RecordBatch{array.NewRecordBatch(schema, builder.Build(), int64(len(rows)))},
		ID:      fmt.Sprintf("values %016x", digest.Sum64()),
	})
	return &algebra.Node{Op: algebra.ScanOp, Table: table, Exprs: scanned}
}

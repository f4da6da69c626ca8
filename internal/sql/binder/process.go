package binder

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// processFunctionNamed returns the function with a name that takes a table, or nil.
func (b *Binder) processFunctionNamed(name string) *Function {
	overloads := b.functionsNamed(name)
	if i := slices.IndexFunc(overloads, func(f *Function) bool { return f.TakesTable }); i >= 0 {
		return overloads[i]
	}
	return nil
}

// processArguments returns the parts of f(TABLE t PARTITION BY a, b ORDER BY c). The order may be nil.
func (b *Binder) processArguments(call *parser.TableFunction) (table parser.Expr, partition []parser.Expr,
	order parser.Expr) {
	isValid := len(call.Args) > 0 && !call.Ordinality && call.Row == nil
	for _, a := range call.Named {
		switch row, isRow := a.Expr.(*parser.Operation); {
		case a.Alias.Normalized() == "order" && order == nil:
			order = a.Expr
		case a.Alias.Normalized() != "partition" || partition != nil:
			isValid = false
		case isRow && row.Op == "row":
			partition = row.Args
		default:
			partition = []parser.Expr{a.Expr}
		}
	}
	if last := len(call.Args) - 1; order != nil && last > 0 && call.Args[last].Pos().Start > order.Pos().Start {
		b.fail(call.Args[last], sqlstate.SyntaxError, "ORDER BY of a process function takes only one column")
	}
	if !isValid || (partition == nil && len(call.Args) > 1) {
		b.fail(call, sqlstate.UndefinedFunction, "%s takes only a table, as in %[1]s(TABLE events PARTITION BY id "+
			"ORDER BY at)", call.Name)
	}
	return call.Args[0], slices.Concat(partition, call.Args[1:]), order
}

// process binds the call of a process function.
func (b *Binder) process(call *parser.TableFunction, f *Function, outer *scope) source {
	b.check(call, sqlstate.InsufficientPrivilege, b.env.Catalog.(FunctionCatalog).UseFunction(f))
	b.volatile = append(b.volatile, f)
	table, partition, order := b.processArguments(call)
	in := b.tableArgument(call, table, outer)
	if correlated(in.node) {
		b.unsupported(table, "a process function over rows that depend on an outer query")
	}
	k := b.newBlock(call, in.node, in.names.within(nil))
	p := &algebra.Process{Function: f.Name.Name, ID: f.External.ID, TTL: f.TTL}
	// The operator has one namespace for these columns, which ignores case.
	names := map[string]bool{}
	isRepeated := func(name string) bool {
		was := names[strings.ToLower(name)]
		names[strings.ToLower(name)] = true
		return was
	}
	for _, c := range k.scope.columns {
		if isRepeated(c.Name) {
			b.fail(table, sqlstate.DuplicateColumn, "the input of %s has two columns named %q", call.Name, c.Name)
		}
		p.Inputs = append(p.Inputs, plan.Col(c.Column).As(c.Name))
	}
	column := func(clauseName string, tree parser.Expr) plan.Expr {
		e := k.in(clause{name: clauseName}, tree)
		i := slices.IndexFunc(p.Inputs, func(c plan.Expr) bool { return e.Op == plan.OpCol && c.Column == e.Column })
		if i < 0 {
			b.fail(tree, sqlstate.SyntaxError, "%s of a process function takes only columns of its table", clauseName)
		}
		return p.Inputs[i]
	}
	clear(names)
	var outputs []Output
	for _, tree := range partition {
		key := column("PARTITION BY", tree)
		k.checkComparable(tree, plan.Col(key.Column))
		// A timer has only the stored key, which lacks the spelling.
		if t := b.Type(key.Column); types.HasSpellings(t) && types.Contains(t, types.IsText) {
			b.unsupported(tree, "PARTITION BY a column of type "+types.SQLName(t)+" for a process function")
		}
		if !isRepeated(key.Name) {
			outputs, p.Keys = append(outputs, Output{Name: key.Name, Column: key.Column}), append(p.Keys, key)
		}
	}
	keys := Relation{Outputs: outputs}.Columns()
	if order != nil {
		p.Time = column("ORDER BY", order)
		if b.Type(p.Time.Column).ID() != arrow.TIMESTAMP {
			b.fail(order, sqlstate.DatatypeMismatch, "ORDER BY of a process function takes a timestamp")
		}
	}
	for _, result := range f.Result.(*arrow.StructType).Fields() {
		if isRepeated(result.Name) {
			b.fail(call, sqlstate.DuplicateColumn, "%s declares the column %q, which its result has already from "+
				"PARTITION BY", call.Name, result.Name)
		}
		name := b.New(result.Name, result.Type)
		outputs, p.Results = append(outputs, Output{Name: result.Name, Column: name}), append(p.Results,
			plan.Col(result.Name).As(name))
		if order != nil && result.Name == p.Time.Name && arrow.TypeEqual(result.Type, b.Type(p.Time.Column)) {
			p.ResultTime = plan.Col(result.Name).As(name)
		}
	}
	n := &algebra.Node{Op: algebra.ProcessOp, Inputs: []*algebra.Node{k.node}, Keys: keys, Process: p}
	p.Rows = b.Identify(n, nil).Rows
	return b.derived(Relation{Node: n, Outputs: outputs}, call.Name, call.Alias)
}

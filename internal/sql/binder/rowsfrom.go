package binder

import (
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// rowsFrom binds ROWS FROM, which puts the rows of functions side by side, and pads them with nulls.
func (b *Binder) rowsFrom(f *parser.RowsFrom, lateral *scope) source {
	k := b.newBlock(f, algebra.Unit(), &scope{outer: lateral})
	defer k.enter(clause{name: "FROM"})()
	var lists []plan.Expr
	var items []item
	for _, c := range f.Functions {
		if c.Named != nil {
			b.unsupported(c.Named[0].Expr, "a named argument of "+c.Name)
		}
		var values []plan.Expr
		for _, list := range k.rowsOf(c) {
			lists, values = append(lists, k.ready(c, list)), append(values, plan.Col(list.Name))
		}
		items = append(items, k.functionColumns(c, values)...)
	}
	position := b.New("ordinality", types.Int64)
	k.unnestInOrder(lists, position)
	if f.Ordinality {
		items = append(items, item{"ordinality", plan.Col(position), f})
	}
	t := table{name: f.Functions[0].Name, columns: k.outputs(items).Outputs}
	return source{k.node, b.aliased(t, f.Alias), k.order, true}
}

// rowsOf is like lists, but also accepts a scalar function, which has one row.
func (k *block) rowsOf(f *parser.TableFunction) []plan.Expr {
	if k.returnsSet(f.Name) {
		lists, fields := k.lists(f, f.Name, f.Args)
		if fields != nil {
			k.unsupported(f, f.Name+" next to other functions in ROWS FROM")
		}
		return lists
	}
	value := k.expr(&parser.Call{Span: f.Span, Name: f.Name, Written: f.Written, Args: f.Args})
	return []plan.Expr{plan.Call("array", value).As(k.New(f.Name, k.MustTypeOf(value)))}
}

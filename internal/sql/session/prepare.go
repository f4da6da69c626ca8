package session

import (
	"cmp"
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// Parameter returns the value of a parameter from its text form. A nil value is null.
func Parameter(t arrow.DataType, value *string) plan.Expr {
	t = types.MapLeaves(t, withoutModifier)
	e := plan.Lit(nil)
	if value != nil {
		e = plan.Lit(*value)
		if t.ID() == arrow.STRING || lacksLabel(t, *value) {
			return e
		}
	}
	cast := plan.Expr{Op: plan.OpCast, Args: []plan.Expr{e}, Type: types.ArrowName(t)}
	if types.IsBigNumeric(t) {
		cast.Type = plan.AnyDecimal
	}
	return cast
}

// lacksLabel reports whether t is an enum without a label. It may have gained that since the
// statement was prepared, so the context of the parameter must decide.
func lacksLabel(t arrow.DataType, text string) bool {
	if !types.IsEnum(t) {
		return false
	}
	_, ok := types.Parse(t, text)
	return !ok
}

// withoutModifier removes the length or precision of an inferred type, which would alter the value of a
// parameter: in code = $1, a longer string must not be truncated to the char(n) of code.
func withoutModifier(t arrow.DataType) arrow.DataType {
	switch {
	case types.CharLength(t) > 0:
		return types.WithCollation(types.BlankPadded, types.Collation(t))
	case t.ID() == arrow.DECIMAL128, types.IsBigNumeric(t):
		return types.Numeric
	}
	return t
}

// maxParameters is the most that the protocol of Postgres can bind.
const maxParameters = 65535

// Prepare checks a statement without running it. It completes the declared types of the parameters,
// in which nil means unknown, from their use. If the statement is a query, it also returns its
// columns.
func (s *Session) Prepare(ctx context.Context, st Statement, declared []arrow.DataType) (
	parameters []arrow.DataType, columns []Column, err error) {
	x := s.begin(st)
	x.isPreparing = true
	defer x.finish(&err)
	if name, _ := targetOf(st.Tree); len(name) > 1 && name[len(name)-2].Normalized() != "public" {
		return nil, nil, nil // its job resolves the names
	}
	if err := x.admit(); err != nil {
		return nil, nil, err
	}
	ctx, cancel := withTimeout(ctx, s.db.opt.Timeout, s.Settings.Timeout())
	defer cancel()
	if err := x.adoptFirstDefaults(ctx); err != nil {
		return nil, nil, err
	}
	parameters = slices.Clone(declared)
	_ = parser.Walk(st.Tree, func(node parser.Statement, _ int) error {
		for p, ok := node.(*parser.Parameter); ok && len(parameters) < min(p.Number, maxParameters); {
			parameters = append(parameters, nil)
		}
		return nil
	})
	// The first pass infers types. The second finds the columns that the statement has with these
	// types.
	for again := true; again && err == nil; {
		again = slices.Contains(parameters, nil)
		x.Parameters, x.inferred = make([]plan.Expr, len(parameters)), map[int]arrow.DataType{}
		for i, t := range parameters {
			x.Parameters[i] = binder.Placeholder(i + 1)
			if t != nil {
				x.Parameters[i] = Parameter(t, nil)
			}
		}
		columns, err = x.check(ctx)
		for i := range parameters {
			if parameters[i] == nil {
				if parameters[i] = x.inferred[i+1]; parameters[i] == nil {
					parameters[i] = types.String
				}
			}
		}
		again = again && columns != nil
	}
	return parameters, columns, err
}

// check binds a statement that may have parameters.
func (x *execution) check(ctx context.Context) ([]Column, error) {
	if q, ok := x.Tree.(*parser.Query); ok {
		e := cmp.Or(effectsOf(q), &effectQuery{query: q})
		b, r, _, err := x.bindOnce(ctx, e.query)
		if err != nil {
			return nil, err
		}
		return append([]Column{}, e.shown(columnsOf(b, r))...), nil
	}
	if n, ok := x.Tree.(*parser.Subscribe); ok && n.Copy == nil {
		b, r, _, err := x.bindOnce(ctx, n.Query)
		if err != nil {
			return nil, err
		}
		return changeColumns(columnsOf(b, r)), nil
	}
	if len(x.Parameters) == 0 {
		return nil, nil
	}
	return nil, x.locked(ctx, func() error { return x.checkWrite(ctx) })
}

// checkWrite binds an INSERT, UPDATE or DELETE, and ignores other statements.
func (x *execution) checkWrite(ctx context.Context) error {
	var q *parser.Query
	var target binder.Target
	catalog := x.snapshot(ctx)
	switch n := x.Tree.(type) {
	case *parser.Insert:
		r, err := x.table(n.Table)
		if err == nil {
			q, target.Schema = n.Query, r.schema
			target.Columns, err = x.columnsNamed(r.schema, n.Columns)
		}
		if err != nil {
			return err
		}
	case *parser.Update:
		r, err := x.table(n.Table.Name)
		var fields []arrow.Field
		if err == nil {
			q, fields, err = x.affectedRows(n, r.schema)
		}
		if err != nil {
			return err
		}
		catalog.numbered, target.Schema = n.Table, arrow.NewSchema(fields, nil)
	default:
		return nil
	}
	// A parameter that is a whole output takes the type of its column.
	if body, ok := q.Body.(*parser.Select); ok {
		for i, item := range body.Items {
			if i < len(target.Columns) {
				i = target.Columns[i]
			}
			if p, ok := item.Expr.(*parser.Parameter); ok && i < target.Schema.NumFields() {
				x.inferred[p.Number] = target.Schema.Field(i).Type
			}
		}
	}
	_, err := catalog.binder().Insert(q, target)
	return err
}

package binder

import (
	"cmp"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/parser"
)

// withRowArgument passes the column definitions of a function in FROM as a null of their struct
// type, unless the call has a row of its own.
func (k *block) withRowArgument(f *parser.TableFunction) *parser.TableFunction {
	if f.Row == nil {
		return f
	}
	i := kernel.TraitsOf(f.Name).RowArgument - 1
	if i < 0 {
		k.fail(f.Row, sqlstate.SyntaxError, "the columns of %s have their own types: list only their names", f.Name)
	}
	call := *f
	call.Args = slices.Clone(f.Args)
	row := &parser.Cast{Span: f.Row.Span, Of: &parser.Literal{Span: f.Row.Span, Kind: parser.NullLiteral}, Type: f.Row}
	if i == len(f.Args) {
		call.Args = append(call.Args, row)
	} else if i < len(f.Args) && isNullRecord(f.Args[i]) {
		call.Args[i] = row
	}
	return &call
}

// isNullRecord reports whether tree is null::record.
func isNullRecord(tree parser.Expr) bool {
	cast, ok := tree.(*parser.Cast)
	if !ok || cast.Type.Name != "record" {
		return false
	}
	literal, ok := cast.Of.(*parser.Literal)
	return ok && literal.Kind == parser.NullLiteral
}

// applyDefinitions gives the columns of a function their declared names, lengths and constraints,
// in place.
func (k *block) applyDefinitions(row *parser.TypeName, items []item) {
	if len(items) != len(row.Fields) {
		k.fail(row, sqlstate.DatatypeMismatch, "there are %d column definitions for %d columns", len(row.Fields), len(items))
	}
	for i, definition := range cmp.Or(k.withSourceTypes(row), row).Children {
		declared, err := definition.Type()
		k.check(definition, sqlstate.UndefinedObject, err)
		t := k.MustTypeOf(items[i].expr)
		if arrow.TypeEqual(t, k.withCollation(declared)) { // the rows have the default collation of their database
			declared = t
		}
		if !arrow.TypeEqual(t, declared) {
			k.fail(definition, sqlstate.DatatypeMismatch, "the column %q has type %s", row.Fields[i], types.Name(t))
		}
		items[i].name, items[i].expr = row.Fields[i], k.cast(definition, definition.Fit(items[i].expr), declared)
	}
}

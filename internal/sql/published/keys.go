package published

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// These limit a lookup. More keys would touch most blocks anyway.
const (
	maxKeys     = 10_000
	maxKeyBytes = 1 << 20 // to compute one constant
)

// keysOf returns a superset of the keys of the rows that satisfy the conditions, as one column for
// each field of the key. It returns nil unless the conditions and the passed keys limit every field
// to a few constants.
func keysOf(conditions []plan.Expr, passed passedKeys, key []arrow.Field) []arrow.Array {
	all, rows := make([][]arrow.Array, len(key)), 1
	for i, f := range key {
		all[i] = passed[f.Name]
		for _, e := range conditions {
			if values := valuesOf(e, f); values != nil && (all[i] == nil || len(values) < len(all[i])) {
				all[i] = values
			}
		}
		if rows *= len(all[i]); rows == 0 || rows > maxKeys {
			return nil
		}
	}
	// Form the cross product.
	b := batch.NewBuilder(arrow.NewSchema(key, nil))
	for row := range rows {
		for i, values := range all {
			if v := values[row%len(values)]; v.IsNull(0) {
				b.AppendNull(i)
			} else {
				b.Append(i, vector.ValueAt(v, 0))
			}
			row /= len(values)
		}
	}
	return b.Build()
}

// valuesOf returns the values that a column may have if a condition is true, each as a column of
// one row. It returns nil if there may be others.
func valuesOf(e plan.Expr, column arrow.Field) (values []arrow.Array) {
	isColumn := func(e plan.Expr) bool { return e.Op == plan.OpCol && e.Column == column.Name }
	switch {
	case e.Op == plan.OpIsNull && isColumn(e.Args[0]):
		return []arrow.Array{batch.Nulls(column.Type, 1)}
	case e.Op == plan.OpEq && isColumn(e.Args[0]):
		return constants(e.Args[1:], column.Type)
	case e.Op == plan.OpEq && isColumn(e.Args[1]):
		return constants(e.Args[:1], column.Type)
	case e.Func == "in" && isColumn(e.Args[0]):
		return constants(e.Args[1:], column.Type)
	case e.Func == "any" && e.Args[0].Lit.Str == "=" && isColumn(e.Args[1]):
		if list := constants(e.Args[2:], types.ListOf(column.Type)); list != nil && !list[0].IsNull(0) {
			for element := range types.Elements(list[0].DataType(), vector.ValueAt(list[0], 0).Bytes) {
				values = append(values, columnOf(element, column))
			}
		}
	case e.Op == plan.OpAnd:
		for i := 0; i < len(e.Args) && values == nil; i++ {
			values = valuesOf(e.Args[i], column)
		}
	case e.Op == plan.OpOr:
		for _, branch := range e.Args {
			more := valuesOf(branch, column)
			if more == nil {
				return nil
			}
			values = append(values, more...)
		}
	}
	return values
}

func columnOf(element types.Element, column arrow.Field) arrow.Array {
	if element.Null {
		return batch.Nulls(column.Type, 1)
	}
	b := batch.NewBuilder(arrow.NewSchema([]arrow.Field{column}, nil))
	b.Append(0, element.Value)
	return b.Build()[0]
}

// constants converts expressions to the type of the column with which they are compared. It returns
// nil unless all are constant, and none can equal another value of the column than its conversion.
func constants(exprs []plan.Expr, to arrow.DataType) (values []arrow.Array) {
	none := arrow.NewSchema(nil, nil)
	for _, e := range exprs {
		own, err := kernel.Compile(e, none)
		untyped := e.Op == plan.OpLit && (e.Lit.Kind == "string" || e.Lit.Kind == "null")
		if err != nil || (!untyped && !convertsExactly(own.Type(), to)) {
			return nil
		}
		converted, err := kernel.CompileWithin(kernel.AtMost(maxKeyBytes), plan.Cast(e.As(""), to), none)
		if err != nil {
			return nil
		}
		v, err := converted.Eval(nil, 1)
		if err != nil {
			return nil
		}
		values = append(values, v)
	}
	return values
}

// convertsExactly excludes comparisons that round the column, such as a bigint with a float.
func convertsExactly(from, to arrow.DataType) bool {
	if from.ID() == arrow.LIST && to.ID() == arrow.LIST {
		return convertsExactly(types.Children(from)[0], types.Children(to)[0])
	}
	switch {
	case arrow.TypeEqual(from, to):
		return true
	case types.IsText(from) && types.IsText(to):
		bothPlain := rowkey.IsPlainText(from) && rowkey.IsPlainText(to)
		bothPadded := types.IsPadded(from) && types.IsPadded(to)
		return bothPlain || (bothPadded && types.Nondeterministic(from) == types.Nondeterministic(to))
	case types.IsNumeric(from) && types.IsNumeric(to):
		return types.IsExact(from) || !types.IsExact(to)
	}
	return isInstant(from) && isInstant(to)
}

func isInstant(t arrow.DataType) bool { return t.ID() == arrow.TIMESTAMP || t.ID() == arrow.DATE32 }

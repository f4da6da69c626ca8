package binder

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/kernel"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/parser"
)

// typeOf type-checks an expression.
func (b *Binder) typeOf(at node, e plan.Expr) arrow.DataType {
	t, err := b.TypeOf(e)
	if err != nil && strings.HasPrefix(err.Error(), fmt.Sprintf("unknown function %q", e.Func)) {
		message, list, _ := strings.Cut(err.Error(), "; the functions are ")
		if list != "" {
			names := slices.Concat(sortedKeys(aggregates), strings.Split(list, ", "), sortedKeys(windowFunctions),
				sortedKeys(setFunctions), []string{"coalesce", "now"})
			message = fmt.Sprintf("there is no function %q%s", e.Func, base.DidYouMean(e.Func, names))
		}
		b.fail(at, sqlstate.UndefinedFunction, "%s", message)
	}
	b.check(at, sqlstate.UndefinedFunction, err)
	return t
}

func isUntyped(e plan.Expr) bool { return e.Lit.Kind == "string" || e.Lit.Kind == "null" }

// cast converts e unless it has the type already.
func (b *Binder) cast(at node, e plan.Expr, to arrow.DataType) plan.Expr {
	e = b.infer(e, to)
	if !arrow.TypeEqual(b.MustTypeOf(e), to) {
		e = plan.Cast(e.As(""), to)
		b.checkNestedZones(at, e)
		e = b.WithCollationOf(b.zoned(e), to)
	}
	_, err := b.TypeOf(e)
	b.check(at, sqlstate.DatatypeMismatch, err)
	return e
}

// assign is like cast for a value that is stored in a column. As in Postgres, a string does not become
// another type by itself.
func (b *Binder) assign(at node, e plan.Expr, untyped bool, to arrow.DataType) plan.Expr {
	from := b.MustTypeOf(e)
	fromNumber := types.IsNumeric(from) && !types.IsNumeric(to)
	fromBool := from.ID() == arrow.BOOL && to.ID() != arrow.BOOL
	needsCast := types.IsText(from) || fromNumber || fromBool
	if !untyped && !types.IsText(to) && needsCast {
		b.fail(at, sqlstate.DatatypeMismatch, "a value of type %s cannot be stored in a column of type %s: cast it",
			types.Name(from), types.Name(to))
	}
	if length := types.CharLength(to); length > 0 { // a cast would truncate the value
		e = plan.Call("to_varchar", b.cast(at, e, types.String), length)
	}
	return b.cast(at, e, to)
}

// commonType returns the type in which the values of UNION or VALUES meet. Without values, it is string.
func (b *Binder) commonType(at node, construct string, values []plan.Expr) (common arrow.DataType) {
	for _, e := range values {
		switch t := b.MustTypeOf(e); {
		case t.ID() == arrow.NULL: // takes any type
		case common == nil:
			common = t
		case !arrow.TypeEqual(common, t):
			both, err := b.TypeOf(plan.Coalesce(plan.Cast(nil, common), plan.Cast(nil, t)))
			if err != nil || types.IsText(common) != types.IsText(t) {
				b.fail(at, sqlstate.DatatypeMismatch, "%s cannot combine the types %s and %s: cast one of them",
					construct, types.Name(common), types.Name(t))
			}
			common = both
		}
	}
	if common == nil {
		return types.String
	}
	return common
}

// keepsWidth lists the functions whose integer result is as wide as their widest argument. In Postgres,
// all others return a 32-bit integer.
var keepsWidth = strings.Fields(`abs mod gcd lcm nullif greatest least & | # << >> generate_series array subscript slice
	single_element || array_cat array_append array_prepend array_remove array_sort array_distinct array_min array_max
	array_replace`)

// isNarrow reports whether Postgres gives e, or its elements, an integer type of at most 32 bits. Sabot
// computes all integers with 64 bits, but the width decides whether a sum is a bigint or a numeric, and
// so how it divides.
func (b *Binder) isNarrow(e plan.Expr) bool {
	operands := e.Args
	switch op := e.Operation(); {
	case op == plan.OpCol:
		return b.narrow[e.Column] || !hasWideInteger(b.Type(e.Column))
	case op == plan.OpLit:
		return e.Lit.Kind != "int64" || (e.Lit.Int >= math.MinInt32 && e.Lit.Int <= math.MaxInt32)
	case op == plan.OpCast, op == plan.OpExtract, op == "field":
		return !hasWideInteger(b.MustTypeOf(e))
	case op == plan.OpIf:
		operands = e.Args[1:]
	case op == "subscript", op == "slice":
		operands = e.Args[:1]
	case e.Op == plan.OpCall && !slices.Contains(keepsWidth, e.Func):
		return true
	}
	return !slices.ContainsFunc(operands, func(a plan.Expr) bool { return !b.isNarrow(a) })
}

func hasWideInteger(t arrow.DataType) bool {
	return types.Contains(t, func(t arrow.DataType) bool {
		return t.ID() == arrow.INT64 || t.ID() == arrow.UINT64 || t.ID() == arrow.UINT32
	})
}

// evaluate computes an expression without columns.
func (b *Binder) evaluate(at node, e plan.Expr) (v types.Value, null bool) {
	p, err := b.Compile(e, arrow.NewSchema(nil, nil))
	b.check(at, sqlstate.DatatypeMismatch, err)
	result, err := p.Eval(nil, 1)
	if failed, ok := errors.AsType[*kernel.RowErrors](err); ok {
		b.fail(at, sqlstate.Of(failed.Reasons[0], sqlstate.DataException), "%v", failed.Reasons[0])
	}
	b.check(at, sqlstate.DatatypeMismatch, err)
	if result.IsNull(0) || result.DataType().ID() == arrow.NULL {
		return v, true
	}
	return vector.ValueAt(result, 0), false
}

// result is like column for an output or a sort key.
func (k *block) result(at node, hint string, e plan.Expr) string {
	return k.column(at, hint, k.withSmallType(k.ready(at, e)))
}

// These functions return a length or a position, or values in the range of their arguments.
var (
	measures = strings.Fields(`length char_length character_length octet_length position strpos ascii
		cardinality array_length array_position jsonb_array_length regexp_count regexp_instr`)
	selections = strings.Fields(`coalesce nullif greatest least array generate_series`)
)

// isSmall is like isNarrow, but also requires that e cannot exceed 32 bits, unlike arithmetic.
func (b *Binder) isSmall(e plan.Expr) bool {
	operands := e.Args
	switch op := e.Operation(); {
	case op == plan.OpCol:
		return b.small[e.Column] || !hasWideInteger(b.Type(e.Column))
	case op == plan.OpLit, op == plan.OpCast:
		return b.isNarrow(e)
	case op == plan.OpNeg && e.Args[0].Op == plan.OpLit:
	case op == plan.OpIf:
		operands = e.Args[1:]
	case !slices.Contains(selections, string(op)):
		return slices.Contains(measures, e.Func)
	}
	return !slices.ContainsFunc(operands, func(a plan.Expr) bool { return !b.isSmall(a) })
}

// withSmallType gives a small integer, or a list of them, the 32 bits that it has in Postgres.
func (b *Binder) withSmallType(e plan.Expr) plan.Expr {
	if !b.isSmall(e) {
		return e
	}
	switch t := b.MustTypeOf(e); {
	case t.ID() == arrow.INT64:
		return plan.Cast(e, arrow.PrimitiveTypes.Int32)
	case t.ID() == arrow.LIST && vector.ElementType(t).ID() == arrow.INT64:
		return plan.Cast(e, types.ListOf(arrow.PrimitiveTypes.Int32))
	}
	return e
}

// sameType returns e with the type of like.
func (b *Binder) sameType(like, e plan.Expr) plan.Expr {
	if t := b.MustTypeOf(like); t.ID() != arrow.NULL {
		return b.Convert(e, t)
	}
	return e
}

// duration converts an interval that must have a fixed length.
func (b *Binder) duration(at node, v types.Value) time.Duration {
	interval := types.IntervalOf(v.Bytes)
	if interval.Months != 0 {
		b.unsupported(at, "an interval with months here")
	}
	us, _ := interval.TotalMicros()
	return time.Duration(us) * time.Microsecond
}

// withSourceEnum resolves a name that denotes the enum of a column which the statement has read, or an
// array of it. Such a type is defined in another database. It returns nil for other names.
func (b *Binder) withSourceEnum(name *parser.TypeName) *parser.TypeName {
	resolved := *name
	if name.Name == "array" && len(name.Children) == 1 {
		if element := b.withSourceEnum(name.Children[0]); element != nil {
			resolved.Children = []*parser.TypeName{element}
			return &resolved
		}
	}
	if _, err := name.Type(); err == nil {
		return nil
	}
	for _, t := range b.Enums() {
		schema, own, _ := strings.Cut(strings.ToLower(strings.ReplaceAll(types.ForeignName(t), `"`, "")), ".")
		if own == name.Name && (name.Schema == "" || name.Schema == schema) {
			resolved.Defined = &parser.UserType{Type: t}
			return &resolved
		}
	}
	return nil
}

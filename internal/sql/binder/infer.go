package binder

import (
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Placeholder returns the value of parameter n whose type is unknown: a null that the binder recognizes by
// its name. Its first use decides its type, which the binder writes to Env.Inferred.
func Placeholder(n int) plan.Expr { return plan.Lit(nil).As("$" + strconv.Itoa(n)) }

func isPlaceholder(e plan.Expr) bool { return e.Lit.Kind == "null" && strings.HasPrefix(e.Name, "$") }

// infer records the type that the context gives e, if e is a placeholder, and returns a null of that type.
func (b *Binder) infer(e plan.Expr, t arrow.DataType) plan.Expr {
	if b.env.Inferred == nil || !isPlaceholder(e) || t.ID() == arrow.NULL {
		return e
	}
	if n, _ := strconv.Atoi(e.Name[1:]); b.env.Inferred[n] == nil {
		b.env.Inferred[n] = t
	}
	return b.Convert(plan.Lit(nil), t)
}

// inferOperands gives types to the placeholders among the operands of e. Each takes the first candidate
// with which e is valid.
func (b *Binder) inferOperands(tree parser.Expr, e plan.Expr) plan.Expr {
	if c, ok := tree.(*parser.Cast); ok && b.env.Inferred != nil && e.Op == plan.OpCast {
		if t, err := c.Type.Type(); err == nil {
			e.Args = []plan.Expr{b.infer(e.Args[0], t)}
		}
	}
	for i := 0; b.env.Inferred != nil && i < len(e.Args); i++ {
		operand := e.Args[i]
		if !isPlaceholder(operand) {
			continue
		}
		e.Args = slices.Clone(e.Args)
		for _, t := range b.candidates(e, i) {
			e.Args[i] = b.Convert(plan.Lit(nil), t)
			if _, err := b.TypeOf(e); err == nil {
				operand = b.infer(operand, t)
				break
			}
		}
		e.Args[i] = operand
	}
	return e
}

// candidates lists the types for operand i in order of preference: those of the other operands come first.
func (b *Binder) candidates(e plan.Expr, i int) (all []arrow.DataType) {
	others, quantified := e.Args, e.Func == "any" || e.Func == "all"
	switch {
	case e.Op == plan.OpIf && i == 0:
		return []arrow.DataType{types.Boolean}
	case e.Op == plan.OpIf, quantified:
		others = others[1:]
	case e.Func == "||" || e.Func == "concat" || e.Func == "concat_ws" || strings.HasPrefix(e.Func, "->"):
		all = append(all, types.String)
	}
	for _, other := range others {
		t, err := b.TypeOf(other)
		if err != nil || t.ID() == arrow.NULL || isUntyped(other) {
			continue
		}
		if types.IsPadded(t) && takesText(e) {
			t = types.String
		}
		if list, ok := t.(*arrow.ListType); ok && quantified {
			t = list.Elem()
		} else if quantified {
			t = types.ListOf(t)
		} else if t.ID() == arrow.TIMESTAMP && e.Op == plan.OpAdd {
			t = types.Interval
		}
		all = append(all, t)
	}
	return append(all, types.String, types.Boolean, types.Float64, types.Int64, types.TimestampTZ,
		types.Interval, types.JSON, types.ListOf(types.String))
}

// takesText reports whether a parameter beside a char(n) is text, and so keeps its trailing spaces. That holds
// for a pattern, and for the arguments of functions. Only a comparison has a variant for char(n).
func takesText(e plan.Expr) bool {
	name := e.Func
	if name == "any" || name == "all" {
		name = e.Args[0].Lit.Str
	}
	comparisons := []string{"=", "!=", "<", "<=", ">", ">=", "in", "between", "is distinct from"}
	return e.Op == plan.OpCall && !slices.Contains(comparisons, name)
}

package binder

import (
	"cmp"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
)

// A block of PL/pgSQL becomes one expression by symbolic execution. A variable stands for the expression
// that was last assigned to it. IF becomes a conditional whose branches each continue to the end of the
// function, so a row computes exactly what Postgres would, and fails if that does. Expressions cannot catch
// errors, so a block with a handler may only fail in casts, which become try_cast.

// maxSteps bounds the statements on all paths through a function. Each IF without a RETURN doubles the paths.
const maxSteps = 2000

// variable is a local variable of a function.
type variable struct {
	name  string
	typ   *parser.TypeName
	value plan.Expr
}

// path is the state of a function on one path through its body.
type path struct {
	invocation              // with the current values of the parameters and variables
	handler    continuation // nil unless a handler encloses the current step
}

// continuation returns the result of a function, given its state at some point.
type continuation func(path) plan.Expr

// translator translates the body of one call.
type translator struct {
	*block
	steps int // so far
}

// procedure binds the outermost block of the enclosing function.
func (k *block) procedure(body *parser.Block) plan.Expr {
	v := k.scope.enclosingFunction()
	switch {
	case v.ReturnsSet || v.Columns != nil:
		k.unsupported(body, "in PL/pgSQL with several statements, returning a set or OUT parameters")
	case k.needsQuery(v.Function, new([]*Function)): // A join would also run for the rows on other paths.
		k.unsupported(body, "in PL/pgSQL with several statements, a query or a function that has one")
	}
	defer func() { k.scope.function = v }()
	t := &translator{block: k}
	return t.enterBlock(body, path{invocation: *v}, func(p path) plan.Expr {
		const noReturn = "2F005"
		failure := t.failIf(plan.Lit(true), "control reached the end of function "+v.Name.Name+" without RETURN", noReturn)
		return t.after(failure, t.assigned(body, plan.Lit(nil), v.Returns))
	})
}

func (t *translator) enterBlock(b *parser.Block, outer path, next continuation) plan.Expr {
	// The block's variables and its handler end with it.
	declared := len(outer.variables)
	leave := func(p path) plan.Expr {
		p.variables, p.handler = p.variables[:declared], outer.handler
		return next(p)
	}
	return t.declare(b.Variables, outer, func(p path) plan.Expr {
		if b.Handler != nil {
			visible := len(p.variables)
			p.handler = func(failed path) plan.Expr { // As in Postgres, the variables keep their values.
				failed.variables, failed.handler = failed.variables[:visible], outer.handler
				return t.run(b.Handler.Steps, failed, leave)
			}
		}
		return t.run(b.Steps, p, leave)
	})
}

func (t *translator) declare(variables []parser.Variable, p path, next continuation) plan.Expr {
	if len(variables) == 0 {
		return next(p)
	}
	d, initial := variables[0], plan.Lit(nil)
	if d.Initial != nil {
		initial = t.bind(d.Initial, p)
	}
	return t.compute(&d.Name, t.stored(&d.Name, initial, d.Type, p), p, func(value plan.Expr) plan.Expr {
		p := p
		p.variables = append(slices.Clip(p.variables), variable{d.Name.Normalized(), d.Type, value})
		return t.declare(variables[1:], p, next)
	})
}

// run translates some steps, and continues with next unless they return.
func (t *translator) run(steps []parser.Step, p path, next continuation) plan.Expr {
	if len(steps) == 0 {
		return next(p)
	}
	rest := func(p path) plan.Expr { return t.run(steps[1:], p, next) }
	switch s := steps[0].(type) {
	case *parser.Block:
		t.count(s)
		return t.enterBlock(s, p, rest)
	case *parser.Assign:
		return t.assignStep(s, p, rest)
	case *parser.Branch:
		condition := t.assigned(s.Condition, t.bind(s.Condition, p), &parser.TypeName{Span: s.Span, Name: "boolean"})
		return t.attempt(s.Condition, condition, p, func(condition plan.Expr) plan.Expr {
			return t.choose(condition, t.run(s.Then, p, rest), t.run(s.Else, p, rest))
		})
	case *parser.Return:
		// Postgres converts the value after it has left all blocks, so no handler applies to that.
		return t.attempt(s, t.bind(s.Value, p), p, func(value plan.Expr) plan.Expr {
			return t.assigned(s.Value, value, p.Returns)
		})
	}
	t.count(steps[0])
	return t.discard(steps[0].(*parser.Discard).Values, p, rest)
}

func (t *translator) assignStep(s *parser.Assign, p path, next continuation) plan.Expr {
	name, changed := s.Target.Normalized(), p
	changed.variables, changed.args = slices.Clone(p.variables), slices.Clone(p.args)
	var target *plan.Expr
	var typ *parser.TypeName
	if i := p.variableNamed(name); i >= 0 {
		target, typ = &changed.variables[i].value, p.variables[i].typ
	} else if i := p.parameterNamed(name); i >= 0 {
		target, typ = &changed.args[i], p.Parameters[i].Type
	} else {
		t.fail(&s.Target, sqlstate.SyntaxError, "there is no variable %q: add it to DECLARE", name)
	}
	return t.compute(s, t.stored(s.Value, t.bind(s.Value, p), typ, p), p, func(value plan.Expr) plan.Expr {
		*target = value
		return next(changed)
	})
}

func (t *translator) discard(values []parser.Expr, p path, next continuation) plan.Expr {
	if len(values) == 0 {
		return next(p)
	}
	return t.compute(values[0], t.bind(values[0], p), p, func(plan.Expr) plan.Expr {
		return t.discard(values[1:], p, next)
	})
}

func (t *translator) count(at node) {
	if t.steps++; t.steps > maxSteps {
		t.fail(at, sqlstate.TooComplex, "the paths through the function have more than %d statements: replace some "+
			"IF statements with CASE expressions", maxSteps)
	}
}

// bind binds an expression with the variables of a path.
func (t *translator) bind(tree parser.Expr, p path) plan.Expr {
	t.scope.function = &p.invocation
	t.replaced = map[parser.Expr]plan.Expr{} // On another path, its names had other values.
	return t.expr(tree)
}

// compute is like attempt, but a row also fails for a value that the result does not use.
func (t *translator) compute(at node, e plan.Expr, p path, use func(plan.Expr) plan.Expr) plan.Expr {
	if p.handler != nil || t.cannotFail(e, p) {
		return t.attempt(at, e, p, use)
	}
	return t.after(e, t.attempt(at, e, p, use))
}

// attempt returns the result of a function that continues with the value of e, or with its handler if e fails.
func (t *translator) attempt(at node, e plan.Expr, p path, use func(plan.Expr) plan.Expr) plan.Expr {
	t.count(at)
	if p.handler == nil {
		return use(e)
	}
	value, failures := t.tryCasts(at, e, p)
	result := use(value)
	for _, failure := range slices.Backward(failures) {
		result = t.choose(failure, p.handler(p), result)
	}
	return result
}

// tryCasts returns e with try_cast for the casts that may fail, and the conditions under which these do.
func (t *translator) tryCasts(at node, e plan.Expr, p path) (_ plan.Expr, failures []plan.Expr) {
	if t.cannotFail(e, p) {
		return e, nil
	}
	isText := e.Op == plan.OpCast && t.MustTypeOf(e).ID() == arrow.STRING // only its operand may fail
	if !isText && (e.Op != plan.OpCast || !failsAsInPostgres(t.MustTypeOf(e.Args[0]), t.MustTypeOf(e))) {
		t.unsupported(at, "in PL/pgSQL, a handler for anything but a cast to a number, a boolean or a uuid")
	}
	operand, failures := t.tryCasts(at, e.Args[0], p)
	e.Args = []plan.Expr{operand}
	if isText {
		return e, failures
	}
	e.Try = true
	failure := operand.IsNotNull().And(e.IsNull())
	if types.IsText(t.MustTypeOf(operand)) {
		failure = t.failureOfText(e, failure)
	}
	return e, append(failures, failure)
}

// failureOfText returns the condition under which a cast from text fails in Postgres, given that for Sabot. A
// string that only some servers accept fails its row.
func (t *translator) failureOfText(cast, failure plan.Expr) plan.Expr {
	to := t.MustTypeOf(cast)
	if !types.IsNumeric(to) {
		return failure
	}
	// Version 16 has added 0x1f and 1_000. The C library decides about 0x1p3, nan(1), -nan and 1e 3.
	doubtful := `0[xob][0-9a-f_.]+(p[-+]?\d+)?|[\d.e+-]*\d_\d[\d_.e+-]*|nan\(\w*\)|[-+]nan|[\d.]+e\s+[-+]?\d+`
	if !arrow.IsFloating(to.ID()) && !types.IsInteger(to) { // The limits of the exponent differ too.
		doubtful += `|[\d.]+e[-+]?0*[1-9]\d{3,}`
	}
	if to.ID() == arrow.DECIMAL128 { // It cannot hold NaN, unlike numeric(p, s) in Postgres.
		doubtful += "|nan"
	}
	const message = "cannot tell whether PostgreSQL would accept this spelling of a number, or run the handler"
	text := plan.Call("collate", plan.Cast(cast.Args[0], types.String), "C")
	isDoubtful := plan.Call("~*", text, `^\s*[-+]?(`+doubtful+`)\s*$`)
	return t.after(t.failIf(isDoubtful, message, sqlstate.Unsupported), failure)
}

// failsAsInPostgres reports whether a cast accepts the same values as in Postgres. Otherwise a handler would
// turn a limit of Sabot, such as a format of dates that it lacks, into a wrong result.
func failsAsInPostgres(from, to arrow.DataType) bool {
	if types.IsText(from) {
		return types.IsNumeric(to) || to.ID() == arrow.BOOL || types.Is(to, types.UUID)
	}
	// Other casts between numbers differ for NaN, or in an underflow.
	return types.IsNumeric(from) && types.IsNumeric(to) && (types.IsInteger(from) || types.IsInteger(to))
}

// cannotFail reports whether e has a value for every row, given that the parameters and variables do.
func (t *translator) cannotFail(e plan.Expr, p path) bool {
	known := slices.Clone(p.args)
	for _, v := range p.variables {
		known = append(known, v.value)
	}
	rest := algebra.Rewrite(e, func(part plan.Expr) (plan.Expr, bool) {
		for _, value := range known {
			if algebra.Equal(part, value) {
				return plan.Col(t.New("variable", t.MustTypeOf(part))), true
			}
		}
		return part, false
	})
	return t.IsTotal(rest) && !t.hasFailingConstant(rest)
}

// hasFailingConstant reports whether a part of e fails for every row, like the null of a variable whose domain
// forbids it. IsTotal ignores these parts.
func (t *translator) hasFailingConstant(e plan.Expr) bool {
	if len(e.Args) == 0 || len(e.Columns()) > 0 {
		return slices.ContainsFunc(e.Args, t.hasFailingConstant)
	}
	program, err := t.Compile(e, arrow.NewSchema(nil, nil))
	if err == nil {
		_, err = program.Eval(nil, 1)
	}
	return err != nil
}

func (t *translator) choose(condition, yes, no plan.Expr) plan.Expr {
	e := plan.If(condition, yes, no)
	algebra.CheckSize(e)
	return t.sameType(yes, e)
}

// after returns a value that computes first, and then equals result.
func (t *translator) after(first, result plan.Expr) plan.Expr {
	return t.choose(first.IsNull().IsNotNull(), result, plan.Lit(nil))
}

// failIf returns a value that fails its row if a condition is true.
func (t *translator) failIf(condition plan.Expr, message string, state sqlstate.Code) plan.Expr {
	return t.whereNeeded(plan.Call("assert", plan.If(condition, false, true), message, string(state)))
}

// stored is like assigned for a variable, which has the collation of the call.
func (t *translator) stored(at node, e plan.Expr, name *parser.TypeName, p path) plan.Expr {
	return t.inCollationOfCall(at, &p.invocation, t.assigned(at, e, name))
}

// returned converts the value of a body that is a single RETURN, or a column of its RETURN QUERY.
func (k *block) returned(at node, e plan.Expr, v *invocation, name *parser.TypeName) plan.Expr {
	from, to := k.MustTypeOf(e), k.declaredType(name)
	if to == nil || (types.IsNested(to) && from.ID() == to.ID() && to.ID() != arrow.LIST) {
		return k.asInCall(v, e, name)
	}
	// RETURN QUERY converts nothing. Sabot does not always know which type of text Postgres would infer.
	isSame := pgcatalog.TypeName(from) == pgcatalog.TypeName(to) ||
		(types.Contains(from, types.IsText) && types.Contains(to, types.IsText))
	if v.ReturnsSet && !isSame && from.ID() != arrow.NULL {
		k.fail(at, sqlstate.DatatypeMismatch, "RETURN QUERY has a column of type %s where the function returns %s: "+
			"cast it", types.SQLName(from), types.SQLName(to))
	}
	return k.assigned(at, e, name)
}

// assigned converts a value as PL/pgSQL does for a variable or a result: by an assignment cast if there is one,
// and otherwise through its text. Unlike a cast, that never truncates text.
func (k *block) assigned(at node, e plan.Expr, name *parser.TypeName) plan.Expr {
	resolved := cmp.Or(k.withSourceTypes(name), name)
	to, err := resolved.Type()
	k.check(name, sqlstate.UndefinedObject, err)
	hasLimitedElements := len(resolved.Children) > 0 && resolved.Children[0].Modifiers != nil
	switch from := k.MustTypeOf(e); {
	case assignsLikeCast(from, to) && !hasLimitedElements:
	case (types.IsNumeric(from) || types.IsJSON(from)) && failsAsInPostgres(types.String, to):
		e = k.cast(at, e, types.String) // For example, 1 becomes true, but 5 fails.
	default:
		k.fail(at, sqlstate.Unsupported, "in PL/pgSQL, assigning %s to %s is not supported: cast the value",
			types.SQLName(from), types.SQLName(to))
	}
	switch {
	case types.CharLength(to) > 0:
		e = plan.Call("to_varchar", k.cast(at, e, types.String), types.CharLength(to))
	case types.Is(to, types.Varchar):
		e = resolved.Fit(k.cast(at, e, types.String))
	}
	if resolved.Modifiers != nil { // The type of e does not show all of them, such as that of timestamp(0).
		return k.expr(&parser.Cast{Span: name.Span, Of: &bound{name.Span, e}, Type: name})
	}
	return k.as(e, name)
}

// assignsLikeCast reports whether an assignment converts a value as a cast does.
func assignsLikeCast(from, to arrow.DataType) bool {
	if from.ID() == arrow.LIST && to.ID() == arrow.LIST {
		return assignsLikeCast(vector.ElementType(from), vector.ElementType(to))
	}
	family, _ := implicitOrder(from)
	toFamily, _ := implicitOrder(to)
	switch {
	case from.ID() == arrow.NULL, arrow.TypeEqual(from, to), types.IsText(from), types.IsText(to):
		return true
	case to.ID() == arrow.TIME64:
		return from.ID() == arrow.TIMESTAMP || types.IsInterval(from)
	case types.IsInterval(to):
		return from.ID() == arrow.TIME64
	case types.IsNetwork(from):
		return types.IsNetwork(to)
	case types.IsOID(from) || types.IsOID(to):
		return (types.IsOID(from) || types.IsInteger(from)) && (types.IsOID(to) || types.IsInteger(to))
	}
	return family != nil && family == toFamily
}

// checkVariableConflict fails for a name in PL/pgSQL that denotes both a variable and a column or a table. By
// default, so does Postgres. Its setting plpgsql.variable_conflict may choose either, so no answer is safe.
func (b *Binder) checkVariableConflict(s *scope, n *parser.Name) {
	v := s.enclosingFunction()
	if v == nil || !v.IsPLpgSQL || len(n.Parts) > 2 {
		return
	}
	first := parser.Ident{Identifier: n.Parts[0]}.Normalized()
	last := parser.Ident{Identifier: n.Parts[len(n.Parts)-1]}.Normalized()
	isQualified := len(n.Parts) == 2
	// The columns of the result are variables too.
	isOutput := slices.ContainsFunc(v.Columns, func(c parser.FunctionParameter) bool { return c.Name == last })
	isVariable := (isOutput || v.parameterNamed(last) >= 0) && (!isQualified || first == v.Name.Normalized())
	if i := v.parameterNamed(first); i >= 0 && isQualified {
		if row, ok := b.typeOrNull(v.args[i]).(*arrow.StructType); ok {
			_, isVariable = row.FieldIdx(last)
		}
	}
	isColumn := func(c Output) bool { return c.Name == last }
	for level := s; level != nil && isVariable; level = level.outer {
		conflicts := !isQualified && slices.ContainsFunc(level.columns, isColumn)
		for _, t := range level.tables {
			conflicts = conflicts || (t.name == first && (!isQualified || slices.ContainsFunc(t.columns, isColumn)))
		}
		if conflicts {
			b.fail(n, sqlstate.AmbiguousColumn, "the name %q is ambiguous, because it may mean a variable of the function "+
				"or a column: rename the variable, or qualify the column with an alias of its table", last)
		}
	}
}

// variableNamed returns the index of the innermost variable with a name, or -1.
func (v *invocation) variableNamed(name string) int {
	for i, candidate := range slices.Backward(v.variables) {
		if candidate.name == name {
			return i
		}
	}
	return -1
}

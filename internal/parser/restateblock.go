package parser

import (
	"fmt"
	"slices"
)

// blockRestater writes a block of PL/pgSQL as one expression. Each assignment becomes a subquery with the
// new value, which encloses the rest of the function. It shares no code with the binder's translation,
// so that a verification can find a mistake in that.
type blockRestater struct {
	*invocation
	values  []string // of the parameters, as the call has passed them
	current []slot   // for the expression that is being written
	aliases int
}

// slot is a parameter or a variable at one point of a function. The parameters come first.
type slot struct {
	name  string
	typ   *TypeName
	cast  func() string
	value string
}

// blockSQL returns the SQL for the outermost block, given that for the values of the parameters.
func (v *invocation) blockSQL(b *Block, values []string) string {
	r := &blockRestater{invocation: v, values: values}
	_ = Walk(b, func(node Statement, _ int) error { // The visitor never fails.
		switch node.(type) {
		case *Name, *Parameter:
			v.replace(*node.Pos(), func() string { return r.valueOf(node) })
		}
		return nil
	})
	v.addEdits(b)
	var slots []slot
	for i, p := range v.Parameters {
		slots = append(slots, slot{p.Name, p.Type, func() string { return v.castTo(p.Type) }, values[i]})
	}
	return r.steps([]Step{b}, slots, func([]slot) string { return "null" })
}

func (r *blockRestater) valueOf(node Statement) string {
	i := r.parameterOf(node)
	if n, ok := node.(*Name); ok && len(n.Parts) == 1 {
		i = innermost(r.current, Ident{Identifier: n.Parts[0]})
	}
	if i < 0 {
		return r.fail("the function %s selects a field in PL/pgSQL", r.Name.Name)
	}
	return "(" + r.current[i].value + ")"
}

func innermost(slots []slot, name Ident) int {
	for i, s := range slices.Backward(slots) {
		if s.name == name.Normalized() {
			return i
		}
	}
	return -1
}

// expr returns the SQL for an expression, which may be nil.
func (r *blockRestater) expr(e Expr, slots []slot) string {
	if e == nil {
		return "null"
	}
	r.current = slots
	return "(" + r.text(e) + ")"
}

// steps returns the result of the function from some steps on. next continues after them.
func (r *blockRestater) steps(steps []Step, slots []slot, next func([]slot) string) string {
	if r.err != nil {
		return ""
	}
	if len(steps) == 0 {
		return next(slots)
	}
	rest := func(slots []slot) string { return r.steps(steps[1:], slots, next) }
	switch s := steps[0].(type) {
	case *Block:
		leave := func(inner []slot) string { return rest(inner[:len(slots)]) }
		return r.declare(s.Variables, slots, func(inner []slot) string { return r.steps(s.Steps, inner, leave) })
	case *Assign:
		return r.assign(slots, innermost(slots, s.Target), r.expr(s.Value, slots), rest)
	case *Branch:
		return fmt.Sprintf("case when %s::boolean then %s else %s end", r.expr(s.Condition, slots),
			r.steps(s.Then, slots, rest), r.steps(s.Else, slots, rest))
	case *Return:
		return uncollated(r.expr(s.Value, slots)+r.castTo(r.Returns), r.Returns) // Branches must not conflict.
	}
	return rest(slots) // A Discard changes no value.
}

func (r *blockRestater) declare(variables []Variable, slots []slot, next func([]slot) string) string {
	if len(variables) == 0 {
		return next(slots)
	}
	d := variables[0]
	declared := slot{name: d.Name.Normalized(), typ: d.Type, cast: func() string { return "::" + r.text(d.Type) }}
	return r.assign(append(slices.Clip(slots), declared), len(slots), r.expr(d.Initial, slots), func(slots []slot) string {
		return r.declare(variables[1:], slots, next)
	})
}

// assign gives slot i a value. OFFSET keeps Postgres from computing that value for each use.
func (r *blockRestater) assign(slots []slot, i int, value string, next func([]slot) string) string {
	if i < 0 { // The binder refuses that, but only if the query needs the function.
		return r.fail("the function %s assigns an undeclared variable", r.Name.Name)
	}
	r.aliases++
	alias, changed := fmt.Sprintf(`"sabot value %d"`, r.aliases), slices.Clone(slots)
	changed[i].value = alias + ".v"
	value = r.collated(uncollated(value+slots[i].cast(), slots[i].typ), slots[i].typ, r.values)
	return fmt.Sprintf("(select %s from (select %s as v offset 0) %s)", next(changed), value, alias)
}

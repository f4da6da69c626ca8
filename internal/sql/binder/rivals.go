package binder

import (
	"cmp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
)

// A mirrored database may have functions, operators and casts that compete with the built-in ones. This file
// decides which of them Postgres would choose. Sabot can inline a function, but has only its own operators and
// casts, so it refuses an expression that needs another.

// Operator is an operator or a cast of a mirrored database.
type Operator struct {
	Name     string              // empty for a cast
	Operands pgcatalog.Signature // of a cast: its source and its target
	Origin   Origin
	Problem  error

	// WinsTies means that Postgres may prefer the operator to a built-in one with the same Operands.
	WinsTies bool
	// These flags say where a cast makes a difference: for ::, for arguments, and within the built-in
	// functions that look up a cast as they run.
	IsExplicit, IsImplicit, IsInternal bool
	// IsFromEnum means that the source of a cast is an enum or an array of one, and so not a row.
	IsFromEnum bool
}

// converts reports whether a cast may apply to a value of a type.
func (o Operator) converts(from string) bool {
	return from == o.Operands[0] || (!o.IsFromEnum && pgcatalog.IsSameType(from, o.Operands[0]))
}

// rivals holds the operators and casts that apply to the expressions of a block.
type rivals struct {
	operators []Operator
	typeOf    map[parser.Expr]string // of the nodes that have been bound, as in pgcatalog.Signature
}

// checkRivals fails if the database would use an operator or a cast of its own for a node. It must be called
// for each node after its operands.
func (k *block) checkRivals(tree parser.Expr, e plan.Expr) {
	// A session may have looked for its database only now, to find the type of a cast.
	cast, isCast := tree.(*parser.Cast)
	if k.rivals == nil || (k.rivals.operators == nil && isCast && cast.Type.Defined != nil) {
		k.rivals = &rivals{}
		if catalog, ok := k.env.Catalog.(DatabaseCatalog); ok {
			k.rivals.operators = catalog.DatabaseOperators()
		}
		if k.rivals.operators != nil {
			k.rivals.typeOf = map[parser.Expr]string{}
		}
	}
	r := k.rivals
	if r.operators == nil {
		return
	}
	k.Spend(len(r.operators))
	r.typeOf[tree] = k.postgresType(e)
	var chosen *Operator
	switch n := tree.(type) {
	case *parser.Cast:
		chosen = r.explicitCast(r.typeOf[n.Of], r.typeOf[n])
	case *parser.Operation:
		chosen = r.inOperation(n)
	case *parser.Call:
		chosen = r.inCall(n)
	}
	if chosen != nil {
		k.refuse(chosen.Origin, tree, chosen.Problem)
	}
}

// postgresType returns the type of e in a pgcatalog.Signature.
func (b *Binder) postgresType(e plan.Expr) string {
	if isUntyped(e) {
		return pgcatalog.Unknown
	}
	return pgcatalog.TypeName(b.typeOrNull(e))
}

// typesOf returns nil if an operand has not been bound as a whole, as in a comparison of rows.
func (r *rivals) typesOf(operands []parser.Expr) (all pgcatalog.Signature) {
	for _, operand := range operands {
		if r.typeOf[operand] == "" {
			return nil
		}
		all = append(all, r.typeOf[operand])
	}
	return all
}

func (r *rivals) explicitCast(from, to string) *Operator {
	for i, o := range r.operators {
		if !o.IsExplicit || from == "" {
			continue
		}
		source, target := o.Operands[0], o.Operands[1]
		isForElements := from == "_"+source && to == "_"+target
		if isForElements || (o.converts(from) && to == target) {
			return &r.operators[i]
		}
	}
	return nil
}

// impliedOperators has the operators by which Postgres implements other syntax. NOT IN and the like reach
// the binder as the negation of the plain form, so each entry includes the negated operators.
var impliedOperators = map[string][]string{
	"==": {"="}, "!=": {"<>"}, "is distinct from": {"="}, "in": {"=", "<>"}, "between": {">=", "<=", "<", ">"},
	"like": {"~~", "!~~"}, "ilike": {"~~*", "!~~*"}, "similar to": {"~", "!~"},
}

func (r *rivals) inOperation(o *parser.Operation) *Operator {
	args := r.typesOf(o.Args)
	if args == nil || o.BuiltIn {
		return nil
	}
	if cast := r.internalCast(args, "text"); cast != nil && o.Op == "||" && !slices.ContainsFunc(args, isArray) {
		return cast
	}
	if o.Quantifier != "" {
		args[1] = strings.TrimPrefix(args[1], "_")
	}
	names := impliedOperators[o.Op]
	if names == nil {
		names = []string{o.Op}
	}
	for _, name := range names {
		if len(args) == 1 {
			return r.inOperator(name, args)
		}
		for _, right := range args[1:] {
			if chosen := r.inOperator(name, pgcatalog.Signature{args[0], right}); chosen != nil {
				return chosen
			}
		}
	}
	return nil
}

// inOperator returns the operator or the implicit cast that Postgres would choose, or nil.
func (r *rivals) inOperator(name string, args pgcatalog.Signature) *Operator {
	builtIns := pgcatalog.OperatorSignatures(name)
	// Postgres first looks for an exact match in which a literal has the type of the other operand.
	if i := slices.Index(args, pgcatalog.Unknown); i >= 0 && len(args) == 2 {
		assumed := pgcatalog.Signature{args[1-i], args[1-i]}
		if slices.ContainsFunc(builtIns, func(s pgcatalog.Signature) bool { return slices.Equal(s, assumed) }) {
			args = assumed
		}
	}
	builtIn, least := pgcatalog.Cheapest(builtIns, args)
	for i, o := range r.operators {
		cost := o.Operands.Cost(args)
		if o.Name != name || cost == pgcatalog.Impossible || cost > least {
			continue
		}
		if o.WinsTies || !slices.Equal(o.Operands, builtIn) {
			return &r.operators[i]
		}
	}
	return r.implicitCast(builtIns, args)
}

func (r *rivals) inCall(c *parser.Call) *Operator {
	args := r.typesOf(c.Args)
	if args == nil {
		return nil
	}
	if c.Name == "nullif" && len(args) == 2 {
		return r.inOperator("=", args)
	}
	var cast *Operator
	switch {
	case strings.Contains(c.Name, "json"): // These print the built-in types themselves, but a row may have others.
		isBuiltIn := func(name string) bool { return pgcatalog.HasType(name) && strings.TrimPrefix(name, "_") != "record" }
		cast = r.internalCast(slices.DeleteFunc(slices.Clone(args), isBuiltIn), "json")
	case c.Name == "quote_literal", c.Name == "quote_nullable":
		cast = r.internalCast(args, "text")
	}
	return cmp.Or(cast, r.implicitCast(pgcatalog.FunctionSignatures(c.Name, len(args)), args))
}

func isArray(typeName string) bool { return strings.HasPrefix(typeName, "_") }

// internalCast returns a cast by which a built-in function would convert an argument or its elements, or nil.
func (r *rivals) internalCast(args pgcatalog.Signature, to string) *Operator {
	for i, o := range r.operators {
		for _, arg := range args {
			if !o.IsInternal || o.Operands[1] != to {
				continue
			}
			// The casts to json also apply to the fields of a row, whereas its text comes from output functions.
			element := strings.TrimPrefix(arg, "_")
			if o.converts(element) || (to == "json" && pgcatalog.IsSameType(element, o.Operands[0])) {
				return &r.operators[i]
			}
		}
	}
	return nil
}

// implicitCast returns a cast with which Postgres may prefer another of some signatures, or nil.
func (r *rivals) implicitCast(candidates []pgcatalog.Signature, args pgcatalog.Signature) *Operator {
	for i, o := range r.operators {
		if !o.IsImplicit || !slices.Contains(args, o.Operands[0]) {
			continue
		}
		_, without := pgcatalog.Cheapest(candidates, args)
		for _, s := range candidates {
			converted, extra := slices.Clone(args), pgcatalog.Cost(0)
			for p := range min(len(s), len(args)) {
				if args[p] == o.Operands[0] && s[p] == o.Operands[1] {
					converted[p], extra = s[p], extra+pgcatalog.Conversion
				}
			}
			if extra > 0 && s.Cost(converted)+extra <= without {
				return &r.operators[i]
			}
		}
	}
	return nil
}

// checkFieldOfJSON refuses (x).f if the database has a function f. Only Sabot selects a key of JSON that way,
// whereas Postgres would call the function.
func (k *block) checkFieldOfJSON(f *parser.Field) {
	name := parser.Ident{Identifier: f.Name}.Normalized()
	overloads := k.overloadsOf(name, parser.FunctionName{Name: name})
	if len(overloads) > 0 && overloads[0].Catalog != nil {
		k.fail(f, sqlstate.AmbiguousFunction, "this may mean a key or the database's %s: write -> '%s', or %[2]s(...)",
			overloads[0].Origin.Object, name)
	}
}

// mayIgnoreOverloads reports whether a call is left to a built-in function if none of the database's
// functions of that name accepts its arguments. What only Sabot has must not stand in for them.
func (k *block) mayIgnoreOverloads(c *parser.Call, values []plan.Expr) bool {
	args := k.postgresTypes(values)
	if _, cost := pgcatalog.Cheapest(pgcatalog.FunctionSignatures(c.Name, len(args)), args); cost != pgcatalog.Impossible {
		return true
	}
	for _, o := range k.env.Catalog.(DatabaseCatalog).DatabaseOperators() {
		if o.IsImplicit && slices.Contains(args, o.Operands[0]) { // It may lead to one of the overloads.
			return false
		}
	}
	return pgcatalog.InPostgres(c.Name)
}

func (b *Binder) postgresTypes(values []plan.Expr) (all pgcatalog.Signature) {
	for _, e := range values {
		all = append(all, b.postgresType(e))
	}
	return all
}

// yieldsToBuiltIn reports whether Postgres would prefer a built-in function to a function of the database.
func (k *block) yieldsToBuiltIn(v *invocation, c *parser.Call, values []plan.Expr) bool {
	if c.Written.Schema != "" || c.Named != nil {
		return false
	}
	args := k.postgresTypes(values)
	builtIn, least := pgcatalog.Cheapest(pgcatalog.FunctionSignatures(c.Name, len(args)), args)
	if least == pgcatalog.Impossible {
		return false
	}
	own, hasDomain := k.parametersOf(v.Function, len(args))
	switch cost := own.Cost(args); {
	case (hasDomain || takesRowOfTable(own, args)) && k.matchesExactly(v, c):
		return false
	case cost < least && takesRowOfTable(own, args): // The argument may be the row of another table.
	case cost != least:
		return least < cost
	case !hasDomain && slices.Equal(own, builtIn):
		return !v.PrecedesBuiltIn
	}
	// The choice depends on facts that Sabot lacks, such as the domain of a column.
	k.fail(c, sqlstate.AmbiguousFunction, "%s may mean the database's %s or a built-in function: write it with its "+
		"schema, which is pg_catalog for the built-in one", c.Name, v.Origin.Object)
	return false
}

// matchesExactly reports whether the text of a call proves that each argument has the very type of its
// parameter. Postgres then considers no other function. A column proves nothing, because it may have a domain.
func (k *block) matchesExactly(v *invocation, c *parser.Call) bool {
	if v.Catalog == nil || v.args == nil || v.Variadic || c.Named != nil || len(c.Args) == 0 {
		return false
	}
	for i, arg := range c.Args {
		var given string
		switch arg := arg.(type) {
		case *parser.Cast:
			given = k.identityOf(arg.Type)
		case *parser.Literal:
			given = k.postgresType(v.args[i])
		}
		if !k.declares(v.Function, v.Parameters[i].Type, given, k.tableOfRow(arg, v.args[i])) {
			return false
		}
	}
	return true
}

// declares reports whether a type in the text of f has some identity, or else is the row type of a table.
func (b *Binder) declares(f *Function, name *parser.TypeName, identity string, t *table) bool {
	defer b.inCatalogOf(f)()
	if t == nil {
		return identity != "" && identity == b.identityOf(name)
	}
	if name.Written != t.relation || name.Schema == "" { // Looking up another table could start its copy.
		return false
	}
	entry, err := f.Catalog.Relation([]parser.Ident{
		{Identifier: plan.Identifier{Name: name.Schema, Quoted: true}},
		{Identifier: plan.Identifier{Name: name.Written, Quoted: true}},
	})
	return err == nil && entry.Table != nil && entry.Table.Name == t.scanned.Name && entry.Table.ID == t.scanned.ID
}

// tableOfRow returns the table of the catalog whose whole row an argument is, or nil.
func (k *block) tableOfRow(arg parser.Expr, value plan.Expr) *table {
	if star, ok := arg.(*parser.Star); ok {
		arg = star.Of
	}
	if t := k.tableNamed(arg); t != nil && t.scanned != nil && algebra.Equal(value, wholeRow(t)) {
		return t
	}
	return nil
}

// identityOf returns a string that is equal only for the names of one type. Unlike a pgcatalog.Signature, it
// tells a domain from its base type. It is empty if that is not possible.
func (b *Binder) identityOf(name *parser.TypeName) string {
	if b.hasDomain(name) {
		if domain := cmp.Or(b.withSourceTypes(name), name).Defined; domain != nil {
			return domain.ID
		}
		return ""
	}
	if t := b.declaredType(name); t != nil && t.ID() != arrow.STRUCT {
		return pgcatalog.TypeName(t)
	}
	return ""
}

// hasDomain reports whether a type is a domain, or contains one.
func (b *Binder) hasDomain(name *parser.TypeName) bool {
	return slices.ContainsFunc(parser.UserTypesIn(cmp.Or(b.withSourceTypes(name), name)), (*parser.UserType).IsDomain)
}

// takesRowOfTable reports whether a row is passed to a parameter with the type of a user.
func takesRowOfTable(parameters, args pgcatalog.Signature) bool {
	for i, parameter := range parameters {
		if args[i] != parameter && pgcatalog.IsSameType(args[i], parameter) {
			return true
		}
	}
	return false
}

// parametersOf returns the types that a function declares for n positional arguments.
func (b *Binder) parametersOf(f *Function, n int) (all pgcatalog.Signature, hasDomain bool) {
	defer b.inCatalogOf(f)()
	for i := range n {
		declared := f.Parameters[min(i, len(f.Parameters)-1)].Type
		hasDomain = hasDomain || b.hasDomain(declared)
		name := cmp.Or(declared.Schema, "public") + "." + declared.Name // such as the row of a table
		if t := b.declaredType(declared); t != nil {
			name = pgcatalog.TypeName(t)
		} else if isPolymorphic(declared) {
			name = declared.Name
		}
		if f.Variadic && i >= len(f.Parameters)-1 {
			name = strings.Replace(strings.TrimPrefix(name, "_"), "anyarray", "anyelement", 1)
		}
		all = append(all, name)
	}
	return all, hasDomain
}

package parser

import (
	"slices"
	"strings"
)

// No query can stand for an aggregate, or for a function that catches errors. Postgres must then call the
// function itself. That is safe if the function does nothing that the query may not do, which this file checks,
// and if no stranger can replace it, which the receiver of Restated.Functions must check.

// Stored identifies a function in the database that needs no schema but pg_catalog on the search path.
type Stored struct {
	ID    string
	Name  FunctionName
	Parts []*UserFunction // the functions of an aggregate, unless they are built in
}

// obstacle says why no query is equivalent to the function, or returns "".
func (v *invocation) obstacle() string {
	if v.Aggregate != nil {
		return "is an aggregate"
	}
	for _, b := range NodesOf[*Block](v.Query) {
		if b.Handler != nil {
			return "catches errors"
		}
	}
	for _, c := range NodesOf[*Call](v.Query) {
		// Postgres would give such an aggregate to the query that provides the parameters.
		if c.Over == nil && v.names.IsAggregate(c) && v.usesOnlyParameters(c) {
			return "aggregates only its parameters"
		}
	}
	compatible, hasPolymorphic := 0, isPolymorphic(v.Returns)
	for _, p := range v.Parameters {
		if strings.HasPrefix(p.Type.Name, "anycompatible") {
			compatible++
		}
		hasPolymorphic = hasPolymorphic || (isPolymorphic(p.Type) && len(v.Parameters) > 1)
	}
	switch {
	case compatible > 1:
		return "converts its arguments to a common type"
	case hasPolymorphic && v.names.HasCollations(): // Only a value of a known type can be given a collation.
		return "is polymorphic and may change a collation"
	}
	return ""
}

func (v *invocation) usesOnlyParameters(c *Call) bool {
	names := NodesOf[*Name](c)
	for _, n := range names {
		if v.parameterOf(n) < 0 {
			return false
		}
	}
	return names != nil || NodesOf[*Parameter](c) != nil
}

// call returns a call of the stored function, with a clause such as DISTINCT before its arguments and one after
// them. The arguments have exactly the types of the parameters, so that Postgres cannot prefer another overload.
func (v *invocation) call(obstacle, before, after string) string {
	if v.Variadic || !v.admit(v.UserFunction) {
		return v.fail("it calls %s, which %s, and PostgreSQL may run only a self-contained function of the database: "+
			"see \"Functions\" in the documentation of verify", v.Name.Name, obstacle)
	}
	name := QuoteName(v.Stored.Name.Schema) + "." + QuoteName(v.Stored.Name.Name)
	return name + "(" + before + strings.Join(v.args, ", ") + after + ")"
}

// storedCall is like call, and takes the clauses from the call of an aggregate.
func (p *restater) storedCall(v *invocation, c *Call, obstacle string) string {
	var before, after string
	if c.Distinct {
		before = "distinct "
	}
	if c.OrderBy != nil {
		after = " order by " + strings.Join(p.sortKeys(c.OrderBy), ", ")
	}
	i := p.tokenAt(c.Start)
	for depth := 0; p.tokens[i].key != ")" || depth > 1; i++ {
		switch p.tokens[i].key {
		case "(":
			depth++
		case ")":
			depth--
		}
	}
	return v.call(obstacle, before, after) + " " + p.text(&Span{p.tokens[i].End, c.End}) // FILTER and OVER
}

// admit reports whether a function only computes a value from its arguments, and adds the names in it to the
// lists of the query. A body must not need a schema: a handler would hide the error if a name is not found.
func (p *restater) admit(f *UserFunction) bool {
	if f.Stored == nil {
		return false
	}
	p.Functions = append(p.Functions, f.Stored.ID)
	for _, t := range NodesOf[*TypeName](f.CreateFunction) {
		isInBody := f.Query != nil && t.Start >= f.Query.Start && t.Start < f.Query.End
		if isDomain(t) || p.castTo(t) == "" || (isInBody && t.Schema != "") {
			return false
		}
	}
	if f.Aggregate != nil {
		p.Calls = append(p.Calls, f.Aggregate.Step, f.Aggregate.Final)
		return !slices.ContainsFunc(f.Stored.Parts, func(part *UserFunction) bool { return !p.admit(part) })
	}
	if TablesOf(f.Query) != nil { // The query reads them under other names, and without their excluded columns.
		return false
	}
	tokens := tokensOf(f)
	tokens = append(tokens, tokens[len(tokens)-1]) // clockAt looks two tokens ahead.
	for i, t := range tokens {
		if t.kind == end || t.kind == parameter || t.Start < f.Query.Start || t.Start >= f.Query.End {
			continue
		}
		if _, length := clockAt(tokens, i); length > 0 { // It would not get the time of the checkpoint.
			return false
		}
		if _, err := p.restateToken(tokens, i); err != nil {
			return false
		}
	}
	return true
}

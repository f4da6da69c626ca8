package parser

import (
	"fmt"
	"strconv"
	"strings"
)

// DomainOver returns a domain without constraints, for TypeName.Defined. Restate replaces a domain with its base
// type, because its constraints are a user's code.
func DomainOver(base *TypeName) *UserType { return &UserType{base: base} }

func isDomain(t *TypeName) bool { return t.Defined != nil && t.Defined.IsDomain() }

func isArray(t *TypeName) bool { return t.Name == "array" && len(t.Children) == 1 }

func isPolymorphic(t *TypeName) bool {
	return t != nil && t.Schema == "" && t.Defined == nil && strings.HasPrefix(t.Name, "any")
}

// baseOf returns the type that stands for t in a restated query.
func baseOf(t *TypeName) *TypeName {
	for isDomain(t) {
		t = t.Defined.base
	}
	return t
}

// isCollatable reports whether the values of a type, which may be nil, are known to have a collation.
func isCollatable(t *TypeName) bool {
	if t == nil {
		return false
	}
	if t = baseOf(t); isArray(t) {
		return isCollatable(t.Children[0])
	}
	return t.Schema == "" && collatableTypes[t.canonical()]
}

var collatableTypes = wordSet("text varchar char bpchar name")

// castTo returns a cast such as ::int. It returns "" for nil, a polymorphic type or the row of a table, which
// leave a value as it is.
func (p *restater) castTo(t *TypeName) string {
	if t == nil {
		return ""
	}
	if name := p.typeSQL(t); name != "" {
		return "::" + name
	}
	return ""
}

// typeSQL returns the name of a built-in type, of an enum, or of the base of a domain. Otherwise it returns "".
func (p *restater) typeSQL(t *TypeName) string {
	switch {
	case isArray(t):
		if element := p.typeSQL(t.Children[0]); element != "" {
			return element + "[]"
		}
		return ""
	case isDomain(t):
		name := p.typeSQL(t.Defined.base)
		if name == "" || t.Defined.base.Collation != "" {
			return p.fail("it uses the domain %s, which has a collation or an unknown base type", t.Name)
		}
		return name
	case t.Defined != nil && t.Schema != "":
		return p.userType(t)
	}
	if _, err := t.Type(); err != nil || t.Schema != "" || t.Children != nil {
		return ""
	}
	if t.Modifiers == nil {
		return t.Name
	}
	var modifiers []string
	for _, m := range t.Modifiers {
		modifiers = append(modifiers, strconv.Itoa(m))
	}
	name, zone, hasZone := strings.Cut(t.Name, " with")
	name += "(" + strings.Join(modifiers, ", ") + ")"
	if hasZone {
		name += " with" + zone
	}
	return name
}

// Postgres derives one collation from the arguments of a call, and gives it to all parameters and variables, and
// to the result. No clause can name that collation. But concat derives the same one from the same arguments, and
// a CASE takes it from a branch that never runs.

// collationOf returns a branch of CASE with the type t and the collation of a call, given the SQL for the values
// of the parameters. The subquery keeps the planner from removing the branch, and the collation with it.
func (v *invocation) collationOf(t *TypeName, values []string) string {
	texts := v.textsAmong(values)
	if texts == nil || !isCollatable(t) {
		return ""
	}
	value := "concat(" + strings.Join(texts, ", ") + ")"
	if isArray(baseOf(t)) {
		value = "array[" + value + "]"
	}
	return "when (select false) then " + value + v.castTo(t)
}

// textsAmong returns the values of those parameters that may have a collation.
func (v *invocation) textsAmong(values []string) (texts []string) {
	for i, p := range v.Parameters {
		if isCollatable(p.Type) || isPolymorphic(p.Type) {
			texts = append(texts, values[i])
		}
	}
	return texts
}

// collated adds the collation of the call to a value of type t that has no conflicting one.
func (v *invocation) collated(value string, t *TypeName, values []string) string {
	if branch := v.collationOf(t, values); branch != "" {
		return fmt.Sprintf("case %s else %s end", branch, value)
	}
	return value
}

// uncollated returns a value of type t with the default collation. Outside its subquery, the COLLATE clause
// no longer overrides other collations.
func uncollated(value string, t *TypeName) string {
	if !isCollatable(t) {
		return value
	}
	return "(select " + value + ` collate "default")`
}

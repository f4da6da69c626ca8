package sourcedb

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
)

// maxDomains bounds the definitions of one type, whose constraints may name further domains.
const maxDomains = 8

// DatabaseType implements binder.DatabaseCatalog.
func (s scope) DatabaseType(name *parser.TypeName) (*parser.UserType, error) {
	return s.userType(name, new(maxDomains))
}

func (s scope) userType(name *parser.TypeName, budget *int) (*parser.UserType, error) {
	found := s.findTypes(name)
	if found == nil {
		return nil, nil
	}
	t, err := s.inside(found[0]).defineType(found[0], budget)
	if err != nil {
		return nil, originOf(found[0]).Explain(err)
	}
	t.ID = found[0].ID
	return t, nil
}

// findTypes returns the definitions that the name of a type may denote, the right one first.
func (s scope) findTypes(name *parser.TypeName) (found []plan.MirrorDefinition) {
	kinds := []connectors.DefinitionKind{connectors.EnumDefinition, connectors.DomainDefinition, connectors.TypeDefinition}
	exact, newer := s.find(name.Schema, func(a, b string) bool { return a == b }, name.Written, kinds...)
	if _, err := name.Type(); err != nil {
		if exact == nil && newer == nil { // As for columns, the name may be in another case.
			exact, newer = s.find(name.Schema, strings.EqualFold, name.Name, kinds...)
		}
		// The binder itself handles the row type of a table, as in the parameter of a function.
		isOther := func(d plan.MirrorDefinition) bool { return d.Kind == connectors.TypeDefinition }
		if found = slices.DeleteFunc(append(exact, newer...), isOther); len(found) == 0 {
			return nil
		}
		return found
	}
	if exact == nil && s.mirror.HasDropped(s.edition, plan.TypeClass, name.Written) {
		exact = append(newer, dropped(connectors.TypeDefinition, name.Written))
	}
	if exact == nil && s.isOwnSchema(name.Schema) && name.Written != "citext" {
		exact = append(newer, unlisted(connectors.TypeDefinition, name.Schema, name.Written))
	}
	for _, d := range exact {
		isHidden := name.Schema == "" && (pgcatalog.IsTypeKeyword(name.Written) ||
			(pgcatalog.HasType(name.Written) && !s.precedesBuiltIns(d.Schema)))
		if !isHidden {
			found = append(found, d)
		}
	}
	return found
}

func (s scope) defineType(d plan.MirrorDefinition, budget *int) (*parser.UserType, error) {
	if d.Kind == connectors.EnumDefinition && d.Problem == "" {
		t, err := types.FromArrowName(d.SQL)
		return &parser.UserType{Type: t}, err
	}
	if *budget--; *budget < 0 {
		return nil, problem(sqlstate.TooComplex, "it depends on more than %d domains", maxDomains)
	}
	c, err := parse[*parser.CreateType](d)
	if err != nil {
		return nil, err
	}
	for _, name := range parser.NodesOf[*parser.TypeName](c) {
		if name.Defined, err = s.userType(name, budget); err != nil {
			return nil, err
		}
	}
	if err := checkConstraints(d.SQL, c.Checks); err != nil {
		return nil, err
	}
	if _, err := (&parser.TypeName{Name: strings.ToLower(d.Name)}).Type(); err == nil { // Define refuses a built-in name.
		c.Name[len(c.Name)-1].Name = d.Schema + "." + d.Name
	}
	var defined parser.UserTypes
	err = defined.Define(d.SQL, c)
	for _, name := range parser.NodesOf[*parser.TypeName](c) {
		name.Span = parser.Span{} // A cast lowers the base type as part of another text.
	}
	return defined.Lookup(c.Name), err
}

// checkConstraints bounds the size of a domain's constraints, which are expanded outside of the binder and
// its limits. A cast to a domain repeats its operand for each VALUE, so nested casts grow exponentially.
func checkConstraints(source string, checks []parser.Expr) error {
	lowering := parser.Lowering{Source: source} // Its limit applies to all constraints together.
	for _, check := range checks {
		if slices.ContainsFunc(parser.UserTypesIn(check), (*parser.UserType).IsDomain) {
			return problem(sqlstate.Unsupported, "its constraint casts to another domain")
		}
		for _, call := range parser.NodesOf[*parser.Call](check) {
			// The database has qualified all that is not built in, and the lowering would ignore that.
			if schema := call.Written.Schema; schema != "" && schema != "pg_catalog" && call.Name != parser.ForeignOperator {
				return problem(sqlstate.Unsupported, "its constraint calls the function %s.%s", schema, call.Written.Name)
			}
		}
		if _, err := lowering.Lower(check); err != nil {
			return err
		}
	}
	return nil
}

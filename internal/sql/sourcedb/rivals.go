package sourcedb

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// checkCalls compares the text of a definition with the functions and operators to which the database has
// bound it. The text hides some of them, such as the function of a cast or the operator of NULLIF, and the
// binder would use built-in ones in their place.
func (s scope) checkCalls(d plan.MirrorDefinition, tree parser.Statement) error {
	if len(d.Calls) == 0 {
		return nil
	}
	var written []parser.FunctionName
	for _, c := range parser.NodesOf[*parser.Call](tree) {
		written = append(written, c.Written)
	}
	for _, f := range parser.NodesOf[*parser.TableFunction](tree) {
		written = append(written, f.Written)
	}
	function, _ := tree.(*parser.CreateFunction)
	isAggregate := function != nil && function.Aggregate != nil // Its statement names its functions without calls.
	for _, id := range d.Calls {
		i := slices.IndexFunc(s.mirror.Definitions, func(f plan.MirrorDefinition) bool { return f.ID == id })
		if i < 0 {
			return problem(sqlstate.Unsupported, "it uses %s, which the mirror excludes or an extension provides",
				s.unlistedCall(written))
		}
		switch called := s.mirror.Definitions[i]; {
		case called.Kind == connectors.OperatorDefinition:
			return problem(sqlstate.Unsupported, "it uses the %s, and %s", called, called.Problem)
		case !isAggregate && !slices.Contains(written, parser.FunctionName{Schema: called.Schema, Name: called.Name}):
			return problem(sqlstate.Unsupported, "it calls the %s through a cast, and Sabot has only the built-in casts", called)
		}
	}
	return nil
}

const operatorCharacters = "+-*/<>=~!@#%^&|`?"

// unlistedCall returns the first name of a function or an operator that is neither built in nor listed.
func (s scope) unlistedCall(written []parser.FunctionName) string {
	for _, name := range written {
		isListed := func(d plan.MirrorDefinition) bool { return d.Schema == name.Schema && d.Name == name.Name }
		if name.Schema != "" && name.Schema != "pg_catalog" && !slices.ContainsFunc(s.mirror.Definitions, isListed) {
			if strings.Trim(name.Name, operatorCharacters) == "" {
				return "the operator " + name.Schema + "." + name.Name
			}
			return name.Schema + "." + name.Name
		}
	}
	return "an operator or a cast"
}

// DatabaseOperators implements binder.DatabaseCatalog.
func (s scope) DatabaseOperators() (all []binder.Operator) {
	for _, d := range s.mirror.Definitions {
		if d.Operands == nil {
			continue
		}
		schema, name := d.Formerly.In(s.edition, d.Schema, d.Name)
		if name == "" { // It is newer than the statement.
			continue
		}
		o := binder.Operator{Operands: d.Operands, Origin: originOf(d)}
		o.Problem = problem(sqlstate.Unsupported, "%s", d.Problem)
		o.IsInternal = d.Kind == connectors.CastDefinition && !d.IsTextual
		o.IsFromEnum = d.Kind == connectors.CastDefinition && s.isEnum(strings.TrimPrefix(d.Operands[0], "_"))
		switch {
		case d.Kind == connectors.CastDefinition && s.within.IsBound:
			// The database has written out the implicit casts. This one may be newer than the definition.
			o.IsExplicit = !d.IsTextual && (d.Calls == nil || slices.Contains(s.within.Calls, d.Calls[0]))
		case d.Kind == connectors.CastDefinition:
			o.IsExplicit, o.IsImplicit = !d.IsTextual, d.IsImplicit
		case s.within.IsBound: // See checkCalls.
			continue
		case schema == "pg_catalog" || slices.Contains(s.path, schema):
			// A column has the base type of its domain, so an operator for the domain may be the exact match.
			o.Name, o.WinsTies = name, d.HasDomain || s.precedesBuiltIns(schema)
		default:
			continue
		}
		all = append(all, o)
	}
	return all
}

// isEnum reports whether a qualified name denotes a listed enum.
func (s scope) isEnum(name string) bool {
	return slices.ContainsFunc(s.mirror.Definitions, func(d plan.MirrorDefinition) bool {
		return d.Kind == connectors.EnumDefinition && d.Schema+"."+d.Name == name
	})
}

// precedesBuiltIns reports whether the search path names pg_catalog after a schema. Otherwise, it comes first.
func (s scope) precedesBuiltIns(schema string) bool {
	i := slices.Index(s.path, schema)
	return i >= 0 && slices.Contains(s.path[i+1:], "pg_catalog")
}

package pgcatalog

import (
	"slices"
	"strings"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
)

// Sabot's functions and operators accept more types than those of Postgres. To tell whether Postgres would
// choose a built-in one or a user's, this file ranks their signatures as in the chapter "Type Conversion" of
// its manual.

// Signature lists the types of some parameters or arguments, as in connectors.Definition.Operands.
type Signature []string

// Unknown is the type of a null or a string literal in a Signature.
const Unknown = "unknown"

// TypeName returns the name of a column type in a Signature.
func TypeName(t arrow.DataType) string {
	switch {
	case t.ID() == arrow.NULL:
		return Unknown
	case t.ID() == arrow.LIST:
		return "_" + TypeName(t.(*arrow.ListType).Elem())
	case t.ID() == arrow.STRUCT, types.IsOpaqueRow(t):
		return pgtypes.Record.Name
	case types.IsEnum(t):
		schema, name := pgtypes.SplitName(t)
		return schema + "." + name
	case types.IsOpaque(t):
		return strings.ReplaceAll(types.ForeignName(t), `"`, "")
	}
	element, _ := pgtypes.Of(t)
	return element.Name
}

// HasType reports whether pg_catalog has a type with a name.
func HasType(name string) bool { return typesByName()[name] != nil }

// IsTypeKeyword reports whether the name of a built-in type is a keyword, such as int, for which Postgres does
// not search the path.
func IsTypeKeyword(name string) bool {
	return slices.ContainsFunc(keywords(), func(k row) bool { return k["word"] == name && k["catcode"] == "C" })
}

// Cost ranks the signatures that accept some arguments. Postgres chooses the cheapest.
type Cost int

// The number of exact matches counts most, then the number of preferred types, and then the types that
// literals would get, which cost less than unpreferred.
const (
	unpreferred Cost = 1 << 8
	Conversion  Cost = 1 << 16 // of one argument
	Impossible  Cost = 1 << 30
)

// typesByName returns the rows of pg_type.
var typesByName = sync.OnceValue(func() map[string]row {
	all := map[string]row{}
	for _, t := range builtInTypes() {
		all[t.text("typname")] = t
	}
	return all
})

var typeNamesByOID = sync.OnceValue(func() map[string]string {
	all := map[string]string{}
	for _, t := range builtInTypes() {
		all[t.text("oid")] = t.text("typname")
	}
	return all
})

// signatureOf converts a list of OIDs.
func signatureOf(oids string) (s Signature) {
	for oid := range strings.FieldsSeq(oids) {
		s = append(s, typeNamesByOID()[oid])
	}
	return s
}

var implicitCasts = sync.OnceValue(func() map[[2]string]bool {
	all := map[[2]string]bool{{"citext", "text"}: true, {"citext", "varchar"}: true}
	for _, c := range recorded("implicit_casts")() {
		all[[2]string(signatureOf(c.text("castsource")+" "+c.text("casttarget")))] = true
	}
	return all
})

var operatorSignatures = sync.OnceValue(func() map[string][]Signature {
	all := map[string][]Signature{}
	for _, o := range recorded("operators")() {
		all[o.text("oprname")] = append(all[o.text("oprname")], signatureOf(o.text("operands")))
	}
	return all
})

// OperatorSignatures returns the operands of the built-in operators with a name. They must not be modified.
func OperatorSignatures(name string) []Signature { return operatorSignatures()[name] }

// FunctionSignatures returns the parameters of the built-in functions that take n arguments.
func FunctionSignatures(name string, n int) (all []Signature) {
	for _, f := range signatures()[name] {
		s := signatureOf(f.text("proargtypes"))
		last := len(s) - 1
		if strings.Contains(f.text("proargmodes"), "v") && n > last {
			s = append(s[:last], slices.Repeat([]string{strings.TrimPrefix(s[last], "_")}, n-last)...)
		}
		if n <= len(s) && n >= len(s)-int(f.int("pronargdefaults")) {
			all = append(all, s[:n])
		}
	}
	return all
}

// Cheapest returns the first of the candidates that Postgres would prefer for some arguments. If none
// accepts them, it returns nil and Impossible.
func Cheapest(candidates []Signature, args Signature) (best Signature, least Cost) {
	least = Impossible
	for _, s := range candidates {
		if cost := s.Cost(args); cost < least {
			best, least = s, cost
		}
	}
	return best, least
}

// Cost returns the cost of passing some arguments to the parameters in s. It does not check that the
// arguments of polymorphic parameters agree with each other.
func (s Signature) Cost(args Signature) (total Cost) {
	if len(s) != len(args) {
		return Impossible
	}
	for i, parameter := range s {
		total = min(total+costOf(args[i], parameter), Impossible)
	}
	return total
}

func costOf(arg, parameter string) Cost {
	t := typesByName()[parameter]
	isPreferred, isString := t["typispreferred"] == "t", t["typcategory"] == "S"
	switch {
	case IsSameType(arg, parameter):
		return 0
	case arg == Unknown && isString && isPreferred:
		return 0
	case arg == Unknown && isString:
		return 1
	case arg == Unknown && isPreferred:
		return 2
	case arg == Unknown:
		return 3
	case !accepts(parameter, arg):
		return Impossible
	case isPreferred && (arg == "citext" || t["typcategory"] == typesByName()[arg]["typcategory"]):
		return Conversion
	}
	return Conversion + unpreferred
}

// IsSameType reports whether an argument may have exactly the type of a parameter. Sabot does not know the
// names of rows, so a row may have any type of a user.
func IsSameType(arg, parameter string) bool {
	return arg == parameter || (arg == pgtypes.Record.Name && strings.Contains(parameter, "."))
}

// accepts reports whether a parameter is polymorphic and fits an argument, or there is an implicit cast.
func accepts(parameter, arg string) bool {
	element, isArray := strings.CutPrefix(arg, "_")
	switch strings.Replace(parameter, "anycompatible", "any", 1) {
	case "any", "anyelement":
		return true
	case "anyarray":
		return isArray
	case "anynonarray":
		return !isArray
	case "anyenum":
		return !isArray && strings.Contains(arg, ".")
	case "anyrange":
		return typesByName()[arg]["typtype"] == "r"
	}
	if wanted, ok := strings.CutPrefix(parameter, "_"); ok && isArray {
		return implicitCasts()[[2]string{element, wanted}]
	}
	return implicitCasts()[[2]string{arg, parameter}]
}

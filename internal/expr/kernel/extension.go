package kernel

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/jsonpath"
)

// isExtended reports whether t is an extension type to which the rules of this file apply. Intervals
// follow those of the other temporal types, and json those of composite types.
func isExtended(t arrow.DataType) bool {
	return types.IsExtension(t) && !types.IsInterval(t) && !types.IsJSONText(t)
}

// castExtended casts n from type t to type u, at least one of which is extended, and neither composite.
func castExtended(n node, t, u arrow.DataType) (out node, err error) {
	switch {
	case isNull(t):
		return &allNull{}, nil
	case arrow.TypeEqual(t, u):
		return n, nil
	case types.IsNumeric(t) && types.IsNumeric(u):
		out, err = castNumber(n, t, u)
	case convertsToOID(t) && convertsToOID(u):
		out, err = castOID(n, t, u)
	case types.Is(t, types.Inet) && u.ID() == arrow.STRING: // unlike its output, this shows every prefix length
		out = textForm(n, types.CIDR)
	case u.ID() == arrow.STRING:
		out = textForm(n, t)
	case t.ID() == arrow.STRING && isJSONPath(u):
		out = normalizePath(n)
	case t.ID() == arrow.STRING:
		out = parseExtended(n, u)
	case types.IsNetwork(t) && types.IsNetwork(u):
		out = castNetwork(n, u)
	default:
		err = errNoCast(t, u)
	}
	if err == nil && isLiteral(n) && !isJSONPath(u) { // compiling the patterns in a path needs a meter
		out, _ = precompute(out, u) // an error recurs at run time, where try_cast or CASE may mask it
	}
	return out, err
}

// parseExtended casts strings to the type u. Unlike a decoder, a cast may round a number.
func parseExtended(n node, u arrow.DataType) node {
	parsed := u
	if types.IsBigNumeric(u) {
		parsed = types.Numeric
	}
	isRange := types.IsRange(u)
	n = bytesFunc(func(r *rowCall) error {
		v, ok := types.Parse(parsed, r.str(0))
		if !ok || hasStraySpace(u, r.str(0)) || (isRange && hasUnicodeSpace(r.str(0))) {
			return sqlstate.InvalidText.Errorf("%.40q is not a valid %.200s", r.str(0), types.Name(u))
		}
		r.dst = append(r.dst, v.Bytes...)
		return nil
	}, n)
	if arrow.TypeEqual(parsed, u) {
		return n
	}
	return fitNumeric(n, parsed, u)
}

func isJSONPath(t arrow.DataType) bool { return arrow.TypeEqual(t, types.JSONPath) }

// normalizePath casts strings to jsonpath.
func normalizePath(n node) node {
	return bytesFunc(func(r *rowCall) error {
		path, err := jsonpath.Parse(regexMeter{r.meter}, r.str(0))
		if err == nil {
			r.dst = path.Append(r.dst)
		}
		return err
	}, n)
}

func castNetwork(n node, u arrow.DataType) node {
	if types.Is(u, types.Inet) {
		return n
	}
	return mapAddress(n, netip.Prefix.Masked)
}

// mapAddress applies a function that cannot fail to each value of an inet or cidr.
func mapAddress(n node, of func(netip.Prefix) netip.Prefix) node {
	return bytesFunc(func(r *rowCall) error {
		r.dst = types.AppendAddress(r.dst, of(types.AddressOf(r.str(0))))
		return nil
	}, n)
}

// commonExtended is like commonType if a or b is extended. It returns nil if there is no common type.
func commonExtended(a, b arrow.DataType) arrow.DataType {
	switch {
	case types.IsExact(a) && types.IsExact(b):
		if types.MaxScale(a) == types.AnyScale || types.MaxScale(b) == types.AnyScale {
			return types.Numeric
		}
		return types.BoundedNumeric(max(types.MaxScale(a), types.MaxScale(b)))
	case types.IsNumeric(a) && types.IsNumeric(b):
		return types.CommonFloat([]arrow.DataType{a, b})
	case types.IsText(a) && types.IsText(b):
		return types.DeriveCollation(commonText(a, b), a, b)
	case types.IsNetwork(a) && types.IsNetwork(b):
		return types.Inet
	case convertsToOID(a) && convertsToOID(b):
		return types.OID
	}
	return nil
}

// LiteralType returns the type that a string literal takes next to values of type t. As in PostgreSQL, a
// length or a scale belongs to those values, and does not restrict the literal.
func LiteralType(t arrow.DataType) arrow.DataType {
	return types.MapLeaves(types.WithoutNulls(t), func(leaf arrow.DataType) arrow.DataType {
		switch {
		case isFraction(leaf):
			return types.Numeric
		case types.IsPadded(leaf):
			return types.DeriveCollation(types.BlankPadded, leaf)
		}
		return leaf
	})
}

// asOperands converts the operands of a comparison in place; see OperandType.
func asOperands(args []node, argTypes []arrow.DataType) {
	for i, t := range argTypes {
		if _, isLiteral := args[1-i].(*constString); isLiteral && types.IsText(t) {
			continue // the literal adapts
		}
		if u := OperandType(t, argTypes[1-i]); u != t {
			args[i], _ = convert(args[i], t, u) // these casts always exist
			argTypes[i] = u
		}
	}
	// The physical value of a char(n) has no padding, so two of them compare as they are, and so does a
	// literal once it is trimmed.
	for i, t := range argTypes {
		other := 1 - i
		literal, isString := args[other].(*constString)
		if types.CharLength(t) > 0 && isString {
			args[other], argTypes[other] = &constEncoded{constString{strings.TrimRight(literal.v, " ")}}, t
		}
	}
}

// outputText converts n to the text that PostgreSQL's output function gives. For most types, that is
// the cast to text.
func outputText(n node, t arrow.DataType) (node, error) {
	if isExtended(t) {
		return textForm(n, t), nil
	}
	n, err := convert(n, t, types.String)
	if isBool(t) {
		n = rowByRow([]node{n, &constInt{1}}, types.String, leftChars)
	}
	return n, err
}

// checkTransparent returns an error if an operation would have to look inside a value of an opaque type.
func checkTransparent(argTypes ...arrow.DataType) error {
	for _, t := range argTypes {
		if types.Contains(t, types.IsOpaque) {
			return fmt.Errorf("a value of type %s can only be copied: cast it to text first", types.Name(t))
		}
	}
	return nil
}

// withEquality adapts a function that tests the elements of its arguments for equality.
func withEquality(bind binder) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		for _, t := range argTypes {
			if err := types.CheckComparable(t); err != nil {
				return nil, nil, err
			}
		}
		return bind(args, argTypes)
	}
}

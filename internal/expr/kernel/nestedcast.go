package kernel

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/expr/jsonb"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// convert casts n from type t to type u.
func convert(n node, t, u arrow.DataType) (node, error) {
	switch {
	case arrow.TypeEqual(t, u), isNull(t):
		return n, nil
	case isCharacter(t) || isCharacter(u):
		return castCharacter(n, t, u)
	case isComposite(t) || isComposite(u):
		return castComposite(n, t, u)
	}
	n, _, err := castTo(n, t, u)
	return n, err
}

// castComposite implements convert if at least one of the types is composite.
func castComposite(n node, t, u arrow.DataType) (out node, err error) {
	switch {
	case types.IsJSONText(u):
		out, err = asJSONText(n, t), checkTransparent(t)
	case types.IsJSONText(t) && u.ID() == arrow.STRING:
		out = &typedConstant{n}
	case types.IsJSON(u) && (types.IsString(t) || types.IsJSONText(t)):
		out = jsonFunc(func(dst []byte, r *rowCall) ([]byte, error) {
			return append(dst, r.str(0)...), checkJSONBEscapes(r.str(0))
		}, n)
	case types.IsJSON(u):
		out, err = asJSON(n, t), checkTransparent(t)
	case types.IsJSON(t):
		out, err = castFromJSON(toJSON(n, t), u)
	case isList(t) && u.ID() == arrow.STRING:
		out, err = formatArray(n, t)
	case text.IsRecord(t) && u.ID() == arrow.STRING:
		out = formatRecord(n, t)
	case u.ID() == arrow.STRING:
		out = textForm(n, t)
	case t.ID() == arrow.STRING && isList(u):
		out, err = parseArray(n, u)
	case t.ID() == arrow.STRING:
		out = parseNested(n, u)
	case t.ID() == u.ID():
		out, err = castChildren(n, t, u)
	case isStruct(t) && isMap(u), isMap(t) && isStruct(u):
		out = parseNested(textForm(n, t), u)
	default:
		err = errNoCast(t, u)
	}
	if err == nil && isLiteral(n) {
		out, _ = precompute(out, u) // an error recurs at run time, where try_cast or CASE may mask it
	}
	return out, err
}

// castChildren casts between two structs, lists or maps by casting their child columns.
func castChildren(n node, t, u arrow.DataType) (node, error) {
	from, to := types.Children(t), types.Children(u)
	sources, ok := matchChildren(t, u)
	if !ok {
		return nil, fmt.Errorf("%w: their fields differ in name and number", errNoCast(t, u))
	}
	casts := make([]node, len(to))
	for k, i := range sources {
		var err error
		if i < 0 {
			casts[k] = &allNull{}
		} else if casts[k], err = convert(&column{i}, from[i], to[k]); err != nil {
			return nil, err
		}
	}
	return mapChildren(n, t, u, casts), nil
}

// mapChildren builds a value of type u whose children are casts of the child columns of n.
func mapChildren(n node, t, u arrow.DataType, casts []node) node {
	to := types.Children(u)
	if isMap(t) {
		// Keys may collide after the cast. Encoding sorts them, so the winner is deterministic.
		n, casts[0] = nodeFunc(n.eval), requireKeys(verbatim(casts[0], to[0]))
	}
	return &columnar{array: func(f *frame) arrow.Array {
		in, out := f.unpack(n, t), make([]arrow.Array, len(to))
		defer vector.Release(in.children)
		f.withChildren(in, func(inner *frame, _ []int32) {
			for k := range out {
				out[k] = inner.array(casts[k], to[k])
			}
		})
		return vector.Nest(u, f.n, in.nulls, slices.Clone(in.offsets), out)
	}}
}

// requireKeys fails the rows in which a map key is null. Arrow forbids null keys even in these
// rows.
func requireKeys(n node) node {
	return nodeFunc(func(f *frame) *result {
		v := *n.eval(f)
		for i, null := range v.Nulls {
			if null {
				f.fail(i, sqlstate.NullNotAllowed.Errorf("a map key is null"))
			}
		}
		v.Nulls = nil
		return &v
	})
}

// matchChildren returns, for each child of u, the index of its source in t, or -1. Fields match by
// name, or by position if no name matches.
func matchChildren(t, u arrow.DataType) (sources []int, ok bool) {
	byName := isStruct(t) && shareField(t, u)
	for i := range types.Children(u) {
		if byName {
			if i, ok = t.(*arrow.StructType).FieldIdx(u.(*arrow.StructType).Field(i).Name); !ok {
				i = -1
			}
		}
		sources = append(sources, i)
	}
	return sources, byName || len(sources) == len(types.Children(t))
}

// shareField reports whether two struct types have a field name in common.
func shareField(t, u arrow.DataType) bool {
	return slices.ContainsFunc(t.(*arrow.StructType).Fields(), func(f arrow.Field) bool {
		_, ok := u.(*arrow.StructType).FieldIdx(f.Name)
		return ok
	})
}

// castFromJSON casts jsonb to another type. A scalar is cast like its text, and JSON's null is
// null.
func castFromJSON(n node, u arrow.DataType) (node, error) {
	switch {
	case u.ID() == arrow.STRING:
		return bytesFunc(func(r *rowCall) error {
			r.dst = jsonb.AppendText(r.dst, r.bytes(0))
			return nil
		}, n), nil
	case types.IsNested(u):
		return parseNested(n, u), nil
	}
	s := bytesFunc(func(r *rowCall) error { return r.setJSON(r.bytes(0), jsonb.AppendCompact) }, n)
	if types.IsInteger(u) { // unlike a string, a number is rounded
		whole := decimal.Computed(0)
		return convert(&parseString{s, whole}, whole, u)
	}
	return convert(s, types.String, u)
}

// parseNested parses JSON text as a value of the nested type u.
func parseNested(n node, u arrow.DataType) node {
	name := types.Name(u)
	return bytesFunc(func(r *rowCall) error {
		if r.str(0) == "null" {
			return errNull
		}
		v, ok := types.Parse(u, r.str(0))
		r.dst = append(r.dst, v.Bytes...)
		if !ok {
			return sqlstate.InvalidText.Errorf("%.40q is not a valid %s", r.str(0), name)
		}
		return nil
	}, n)
}

// parseArray casts a string in PostgreSQL's form {1,2} or in JSON's form [1,2] to the list type u.
func parseArray(n node, u arrow.DataType) (node, error) {
	n, subarrays := &commonExpr{n}, isList(elementType(u))
	elements, err := convert(bytesFunc(func(r *rowCall) error {
		if !text.ParseArray(r.str(0), subarrays, r.addString) {
			return errNull
		}
		return nil
	}, n), stringList, u)
	return &coalesce{[]node{elements, parseNested(n, u)}, types.Bytes}, err
}

// elementTexts converts a list to string[] with outputText.
func elementTexts(n node, t arrow.DataType) (node, error) {
	if !isList(t) {
		return convert(n, t, stringList)
	}
	element, err := outputText(&column{0}, elementType(t))
	return mapChildren(n, t, stringList, []node{element}), err
}

// formatArray casts a list to PostgreSQL's text form.
func formatArray(n node, t arrow.DataType) (node, error) {
	n, err := elementTexts(n, t)
	subarrays := isList(elementType(t))
	return bytesFunc(func(r *rowCall) error {
		r.dst = append(r.dst, '{')
		for e := range types.Elements(stringList, r.str(0)) {
			switch {
			case e.Null:
				r.dst = append(r.dst, "NULL"...)
			case subarrays:
				r.dst = append(r.dst, e.Bytes...)
			default:
				r.dst = text.AppendArrayElement(r.dst, e.Bytes)
			}
			r.dst = append(r.dst, ',')
		}
		r.dst = jsontext.Close(r.dst, '}')
		return nil
	}, n), err
}

// formatRecord casts a row to PostgreSQL's text form, such as (1,a).
func formatRecord(n node, t arrow.DataType) node {
	return bytesFunc(func(r *rowCall) error {
		r.reserve(len(r.str(0)) << types.Depth(t)) // each level doubles the quotes
		r.dst = text.AppendPostgres(r.dst, t, r.value(0, t), calendar.UTC)
		return nil
	}, n)
}

// textForm converts n to the text that sinks write, which is compact JSON for a nested type.
func textForm(n node, t arrow.DataType) node {
	d := types.Describe(t)
	if t.ID() == arrow.STRING || d.Textual {
		return n
	}
	return bytesFunc(func(r *rowCall) error {
		r.dst = d.Format(r.dst, t, r.value(0, t))
		return nil
	}, verbatim(n, t))
}

// toJSON converts a value of any type to jsonb. A string becomes a JSON string.
func toJSON(n node, t arrow.DataType) node {
	if types.IsJSONB(t) {
		return n
	}
	return jsonFunc(func(dst []byte, r *rowCall) ([]byte, error) {
		v := r.value(0, t)
		if r.limit != nil {
			r.reserve(fieldNameBytes(t, v.Bytes))
		}
		return types.AppendJSON(dst, t, v), nil
	}, verbatim(n, t))
}

// fieldNameBytes returns the size of the names that JSON repeats for each struct within a value.
func fieldNameBytes(t arrow.DataType, v string) (size int) {
	if !types.Contains(t, func(t arrow.DataType) bool { return t.ID() == arrow.STRUCT }) {
		return 0
	}
	for e := range types.Elements(t, v) {
		if s, ok := t.(*arrow.StructType); ok {
			size += len(s.Field(e.Index).Name)
		}
		if !e.Null {
			size += fieldNameBytes(e.Type, e.Bytes)
		}
	}
	return size
}

// admitJSON precedes the processing of a text, and returns its cost. That of a short text, or without a
// limit, is zero.
func (m *meter) admitJSON(text []byte) jsontext.Cost {
	const short = 1024
	if m.limit == nil || len(text) < short {
		return jsontext.Cost{}
	}
	cost := jsontext.Measure(text)
	m.admit("deeply nested JSON", cost.Rescans, 1)
	m.reserve(len(text) + cost.Zeros)
	return cost
}

// asJSON is like toJSON, but parses a string.
func asJSON(n node, t arrow.DataType) node {
	if !types.IsString(t) {
		return toJSON(n, t)
	}
	return jsonFunc(func(dst []byte, r *rowCall) ([]byte, error) { return append(dst, r.str(0)...), nil }, n)
}

// jsonFunc returns a function of type jsonb that is null if any argument is. It validates and
// canonicalizes the appended text.
func jsonFunc(of func(dst []byte, r *rowCall) ([]byte, error), args ...node) node {
	var buf []byte
	return bytesFunc(func(r *rowCall) (err error) {
		if buf, err = of(buf[:0], r); err != nil {
			return err
		}
		r.admitJSON(buf)
		var ok bool
		if r.dst, ok = jsontext.AppendCanonical(r.dst, buf); !ok {
			return invalidJSON(text.UnsafeString(buf))
		}
		return nil
	}, args...)
}

// toJSONText converts a value of any type to json, with a separator between its children.
func toJSONText(n node, t arrow.DataType, zone *calendar.Zone, separator string) node {
	if types.IsJSONText(t) {
		return n
	}
	return jsonTextFunc(func(r *rowCall) error {
		v := r.value(0, t)
		if r.limit != nil {
			r.reserve(fieldNameBytes(t, v.Bytes))
		}
		r.dst = text.AppendPostgresJSON(r.dst, t, v, zone, separator)
		return nil
	}, verbatim(n, t))
}

// asJSONText is like toJSONText, but parses a string.
func asJSONText(n node, t arrow.DataType) node {
	if !types.IsString(t) {
		return toJSONText(n, t, calendar.UTC, ",")
	}
	return bytesFunc(func(r *rowCall) error {
		if _, ok := jsontext.Valid(r.bytes(0)); !ok {
			return invalidJSON(r.str(0))
		}
		r.admitJSON(r.bytes(0))
		r.dst = jsontext.AppendStrict(r.dst, r.bytes(0))
		return nil
	}, n)
}

// jsonTextFunc is like bytesFunc for a result of type json. It fails if the result is nested too
// deeply.
func jsonTextFunc(of func(r *rowCall) error, args ...node) node {
	return bytesFunc(func(r *rowCall) error {
		if err := of(r); err != nil {
			return err
		}
		return checkJSONDepth(r.dst)
	}, args...)
}

// checkJSONDepth returns an error if a well-formed JSON value is nested too deeply.
func checkJSONDepth(m []byte) error {
	if _, ok := jsontext.Valid(m); !ok {
		return invalidJSON(text.UnsafeString(m))
	}
	return nil
}

func invalidJSON(s string) error {
	return sqlstate.InvalidText.Errorf("invalid JSON, or too deeply nested: %.40q", s)
}

// jsonFormat appends the text of a JSON value.
type jsonFormat func(dst, m []byte) []byte

// setJSON sets the result to m, or to null if m is nil. If format is not nil, the result is a
// string as for ->>: a JSON string is unquoted, and JSON's null is null.
func (r *rowCall) setJSON(m []byte, format jsonFormat) error {
	switch {
	case m == nil, format != nil && m[0] == 'n':
		return errNull
	case format == nil:
		r.dst = append(r.dst, m...)
	case m[0] == '"':
		r.dst = jsontext.Unescape(r.dst, m[1:len(m)-1])
	default:
		r.dst = format(r.dst, m)
	}
	return nil
}

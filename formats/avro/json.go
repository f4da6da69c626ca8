package avro

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strconv"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// style is a convention for transcoding to JSON.
type style uint8

const (
	// stringStyle is for string columns, and must not change, because running jobs depend on it.
	// Times of day are integers, and floats that are not finite are null.
	stringStyle style = iota
	// jsonStyle is for json columns. It keeps all values apart, so that fromJSON can restore them.
	jsonStyle
)

// appendJSON transcodes a value to JSON, with the same conventions as JSON Lines output.
func (in *input) appendJSON(dst []byte, s *schema, how style) []byte {
	in.checkDepth(maxDepth)
	in.checkSize(len(dst))
	// Logical types come first, or they would be written as their underlying integers and bytes.
	switch {
	case s.logical == "decimal" && s.digits > decimal.MaxDigits:
		return in.wideDecimal(s).Append(dst)
	case s.logical == "decimal":
		return append(dst, decimal.Format(in.narrowDecimal(s), s.scale)...)
	case how == jsonStyle && s.timeUnit != 0:
		return types.AppendJSON(dst, types.Time, types.Value{Int: in.long() * s.timeUnit})
	case how == jsonStyle && s.kind == float:
		return types.AppendJSON(dst, columnType(s), types.Value{Float: in.float()})
	case how == jsonStyle && s.kind == double:
		return types.AppendJSON(dst, columnType(s), types.Value{Float: in.double()})
	case s.logical == "date":
		return append(types.AppendDate(append(dst, '"'), in.long()), '"')
	case s.kind == long && s.logical != "":
		return append(types.AppendTime(append(dst, '"'), in.micros(s)), '"')
	case s.logical == "uuid" && s.kind == fixed:
		return types.AppendJSON(dst, types.UUID, types.Value{Bytes: text.UnsafeString(in.take(types.UUIDSize))})
	}
	switch s.kind {
	case boolean:
		return strconv.AppendBool(dst, in.boolean())
	case integer, long:
		return strconv.AppendInt(dst, in.long(), 10)
	case float:
		return text.AppendFloat(dst, in.float())
	case double:
		return text.AppendFloat(dst, in.double())
	case str:
		return jsontext.AppendJSONString(dst, text.UnsafeString(in.text()))
	case enum:
		return jsontext.AppendJSONString(dst, in.symbol(s))
	case octets, fixed:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), in.blob(s)), '"')
	case union:
		return in.appendBranch(dst, s, s.branches[in.branch(s)], how)
	case list, mapping:
		return in.appendItems(dst, s, how)
	case record:
		dst = append(dst, '{')
		in.record(s, func(f *field) {
			if f != &s.fields[0] {
				dst = append(dst, ',')
			}
			dst = append(jsontext.AppendJSONString(dst, f.name), ':')
			dst = in.appendJSON(dst, f.t, how)
		})
		return append(dst, '}')
	}
	return append(dst, "null"...)
}

// narrowDecimal reads a decimal that must fit 128 bits.
func (in *input) narrowDecimal(s *schema) decimal.Num {
	v, ok := in.decimal(s)
	if !ok {
		in.invalid("a decimal has more than %d digits", decimal.MaxDigits)
	}
	return v
}

// appendBranch reads a value of one branch of a union and appends it as JSON. An ambiguous branch
// is wrapped in an object that names its type, as in Avro's own JSON encoding.
func (in *input) appendBranch(dst []byte, union, branch *schema, how style) []byte {
	if !union.ambiguous(branch, how) {
		return in.appendJSON(dst, branch, how)
	}
	dst = jsontext.AppendJSONString(append(dst, '{'), branch.branchName())
	return append(in.appendJSON(append(dst, ':'), branch, how), '}')
}

func (s *schema) branchName() string { return cmp.Or(s.name, string(s.kind)) }

// ambiguous reports whether a branch of a union must be named, because the values of another branch
// look alike in JSON.
func (s *schema) ambiguous(branch *schema, how style) bool {
	object := func(t *schema) bool { return t.kind == record || t.kind == mapping }
	quoted := func(t *schema) bool { return t.kind == enum || (how == jsonStyle && t.quoted()) }
	another := func(like func(*schema) bool) bool {
		return like(branch) && slices.ContainsFunc(s.branches, func(t *schema) bool { return t != branch && like(t) })
	}
	return another(object) || (another(quoted) && branch.kind != str)
}

// quoted reports whether values are strings in a json column.
func (s *schema) quoted() bool {
	return !s.nested() && s.kind != null && s.kind != boolean && !types.IsNumeric(columnType(s))
}

func (in *input) appendItems(dst []byte, s *schema, how style) []byte {
	brackets := "[]"
	if s.kind == mapping {
		brackets = "{}"
	}
	dst = append(dst, brackets[0])
	first := true
	in.each(func() {
		if !first {
			dst = append(dst, ',')
		}
		first = false
		if s.kind == mapping {
			dst = append(jsontext.AppendJSONString(dst, text.UnsafeString(in.text())), ':')
		}
		dst = in.appendJSON(dst, s.items, how)
	})
	return append(dst, brackets[1])
}

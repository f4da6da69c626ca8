package avro

import (
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strconv"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/jsontext"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
)

// appendJSON transcodes a value to JSON, with the same conventions as JSON Lines output.
func (in *input) appendJSON(dst []byte, s *schema) []byte {
	// Logical types come first, or they would be written as their underlying integers and bytes.
	switch {
	case s.logical == "decimal":
		v, ok := in.decimal(s)
		if !ok {
			in.invalid("a decimal has more than %d digits", decimal.MaxDigits)
		}
		return append(dst, decimal.Format(v, s.scale)...)
	case s.logical == "date":
		return append(types.AppendDate(append(dst, '"'), in.long()), '"')
	case s.kind == long && s.logical != "":
		return append(types.AppendTime(append(dst, '"'), in.micros(s)), '"')
	case s.logical == "uuid" && s.kind == fixed:
		return appendUUID(dst, in.take(16))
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
		return in.appendBranch(dst, s, s.branches[in.branch(s)])
	case list, mapping:
		return in.appendItems(dst, s)
	case record:
		dst = append(dst, '{')
		in.record(s, func(f *field) {
			if f != &s.fields[0] {
				dst = append(dst, ',')
			}
			dst = append(jsontext.AppendJSONString(dst, f.name), ':')
			dst = in.appendJSON(dst, f.t)
		})
		return append(dst, '}')
	}
	return append(dst, "null"...)
}

// appendBranch reads a value of one branch of a union and appends it as JSON. An ambiguous branch
// is wrapped in an object that names its type, as in Avro's own JSON encoding.
func (in *input) appendBranch(dst []byte, union, branch *schema) []byte {
	if !union.ambiguous(branch) {
		return in.appendJSON(dst, branch)
	}
	dst = jsontext.AppendJSONString(append(dst, '{'), cmp.Or(branch.name, string(branch.kind)))
	return append(in.appendJSON(append(dst, ':'), branch), '}')
}

// ambiguous reports whether a branch of a union is one of several records, maps or enums whose
// values look alike in JSON.
func (s *schema) ambiguous(branch *schema) bool {
	object := func(t *schema) bool { return t.kind == record || t.kind == mapping }
	return slices.ContainsFunc(s.branches, func(other *schema) bool {
		return other != branch && (object(other) && object(branch) || other.kind == enum && branch.kind == enum)
	})
}

func (in *input) appendItems(dst []byte, s *schema) []byte {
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
		dst = in.appendJSON(dst, s.items)
	})
	return append(dst, brackets[1])
}

func appendUUID(dst, id []byte) []byte {
	if len(id) != 16 {
		return dst
	}
	dst = append(dst, '"')
	for i, end := range [...]int{4, 6, 8, 10, 16} {
		from := [...]int{0, 4, 6, 8, 10}[i]
		if i > 0 {
			dst = append(dst, '-')
		}
		dst = hex.AppendEncode(dst, id[from:end])
	}
	return append(dst, '"')
}

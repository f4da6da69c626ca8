package protobuf

import (
	"encoding/base64"
	"slices"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
)

// appendField appends a field as JSON, with the conventions of JSON Lines output. Unlike protojson,
// it writes 64-bit integers as numbers.
func appendField(dst []byte, f protoreflect.FieldDescriptor, v protoreflect.Value, depth int) []byte {
	switch {
	case f.IsMap():
		return appendMap(dst, f, v.Map(), depth)
	case f.IsList():
		dst = append(dst, '[')
		for i := range v.List().Len() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendValue(dst, f, v.List().Get(i), depth)
		}
		return append(dst, ']')
	}
	return appendValue(dst, f, v, depth)
}

// appendMap appends a map in the order of its keys.
func appendMap(dst []byte, f protoreflect.FieldDescriptor, m protoreflect.Map, depth int) []byte {
	keys := make([]string, 0, m.Len())
	values := map[string]protoreflect.Value{}
	m.Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
		keys = append(keys, k.String())
		values[k.String()] = v
		return true
	})
	slices.Sort(keys)
	dst = append(dst, '{')
	for i, k := range keys {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(text.AppendJSONString(dst, k), ':')
		dst = appendValue(dst, f.MapValue(), values[k], depth)
	}
	return append(dst, '}')
}

func appendValue(dst []byte, f protoreflect.FieldDescriptor, v protoreflect.Value, depth int) []byte {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return appendMessage(dst, v.Message(), depth+1)
	case protoreflect.StringKind:
		return text.AppendJSONString(dst, v.String())
	case protoreflect.BytesKind:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), v.Bytes()), '"')
	case protoreflect.EnumKind:
		if d := f.Enum().Values().ByNumber(v.Enum()); d != nil {
			return text.AppendJSONString(dst, string(d.Name()))
		}
	}
	return appendScalar(dst, f, v)
}

// appendScalar formats a number, boolean or enum name without quotes.
func appendScalar(dst []byte, f protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	switch x := v.Interface().(type) {
	case bool:
		return strconv.AppendBool(dst, x)
	case protoreflect.EnumNumber:
		if d := f.Enum().Values().ByNumber(x); d != nil {
			return append(dst, d.Name()...)
		}
		return strconv.AppendInt(dst, int64(x), 10)
	case float32:
		return text.AppendFloat(dst, float64(x))
	case float64:
		return text.AppendFloat(dst, x)
	case int32:
		return strconv.AppendInt(dst, int64(x), 10)
	case int64:
		return strconv.AppendInt(dst, x, 10)
	case uint32:
		return strconv.AppendUint(dst, uint64(x), 10)
	case uint64:
		return strconv.AppendUint(dst, x, 10)
	}
	return append(dst, "null"...) // there are no others
}

// appendMessage appends a message's present fields. Timestamps and wrappers become scalars.
func appendMessage(dst []byte, m protoreflect.Message, depth int) []byte {
	fields := m.Descriptor().Fields()
	if m.Descriptor().FullName() == "google.protobuf.Timestamp" {
		us := m.Get(fields.ByNumber(1)).Int()*1_000_000 + m.Get(fields.ByNumber(2)).Int()/1000
		return append(types.AppendTime(append(dst, '"'), us), '"')
	}
	dst = append(dst, '{')
	first := true
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.HasPresence() && !m.Has(f) {
			continue
		}
		if !first {
			dst = append(dst, ',')
		}
		first = false
		dst = append(text.AppendJSONString(dst, string(f.Name())), ':')
		if s := scalarOf(f); s != nil && !f.IsList() && !f.IsMap() {
			dst = appendValue(dst, s, m.Get(f).Message().Get(s), depth)
			continue
		}
		dst = appendField(dst, f, m.Get(f), depth)
	}
	return append(dst, '}')
}

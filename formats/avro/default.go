package avro

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
)

// encodeDefault encodes the default of a field, which schemas have as JSON, so that it can be
// decoded like the value of a message.
func encodeDefault(dst []byte, s *schema, value json.RawMessage) ([]byte, error) {
	return encodeNested(dst, s, value, 0)
}

// encodeNested limits the depth, because a record may have itself as its default.
func encodeNested(dst []byte, s *schema, value json.RawMessage, depth int) ([]byte, error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("it is nested deeper than %d levels", maxDepth)
	}
	switch s.kind {
	case null:
		if string(value) != "null" {
			return nil, fmt.Errorf("%s is not null", value)
		}
		return dst, nil
	case boolean:
		var v bool
		err := json.Unmarshal(value, &v)
		if v {
			return append(dst, 1), err
		}
		return append(dst, 0), err
	case integer, long:
		var v int64
		err := json.Unmarshal(value, &v)
		return binary.AppendVarint(dst, v), err
	case float, double:
		var v float64
		err := json.Unmarshal(value, &v)
		if s.kind == float {
			return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(v))), err
		}
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(v)), err
	case octets, str, fixed, enum:
		return encodeDefaultText(dst, s, value)
	case union: // usually of the first type, but newer versions of Avro allow all
		i := slices.IndexFunc(s.branches, func(b *schema) bool { return b.mayHave(value) })
		if i < 0 {
			return nil, fmt.Errorf("%s has none of the types of the union", value)
		}
		return encodeNested(binary.AppendVarint(dst, int64(i)), s.branches[i], value, depth+1)
	case record:
		return encodeDefaultRecord(dst, s, value, depth+1)
	}
	return encodeDefaultItems(dst, s, value, depth+1)
}

// mayHave reports whether a JSON value may stand for a value of the type, by its first character.
func (s *schema) mayHave(value json.RawMessage) bool {
	switch value[0] {
	case 'n':
		return s.kind == null
	case 't', 'f':
		return s.kind == boolean
	case '"':
		return s.kind == str || s.kind == octets || s.kind == fixed ||
			s.kind == enum && slices.Contains(s.symbols, string(value[1:len(value)-1]))
	case '[':
		return s.kind == list
	case '{':
		return s.kind == record || s.kind == mapping
	}
	return s.kind == integer || s.kind == long || s.kind == float || s.kind == double
}

func encodeDefaultText(dst []byte, s *schema, value json.RawMessage) ([]byte, error) {
	var v string
	if err := json.Unmarshal(value, &v); err != nil {
		return nil, err
	}
	b := []byte(v)
	if s.kind == octets || s.kind == fixed { // each character stands for a byte
		b = b[:0]
		for _, r := range v {
			if r > 0xff {
				return nil, fmt.Errorf("%q is not a byte", r)
			}
			b = append(b, byte(r))
		}
	}
	switch s.kind {
	case enum:
		k := slices.Index(s.symbols, v)
		if k < 0 {
			return nil, fmt.Errorf("%q is not a symbol of %s", v, s.name)
		}
		return binary.AppendVarint(dst, int64(k)), nil
	case fixed:
		if len(b) != s.size {
			return nil, fmt.Errorf("it has %d bytes instead of %d", len(b), s.size)
		}
		return append(dst, b...), nil
	}
	return append(binary.AppendVarint(dst, int64(len(b))), b...), nil
}

func encodeDefaultRecord(dst []byte, s *schema, value json.RawMessage, depth int) ([]byte, error) {
	var v map[string]json.RawMessage
	if err := json.Unmarshal(value, &v); err != nil {
		return nil, err
	}
	for _, f := range s.fields {
		member, ok := v[f.name]
		if !ok {
			member = f.initial
		}
		if member == nil {
			return nil, fmt.Errorf("field %q has no value", f.name)
		}
		var err error
		if dst, err = encodeNested(dst, f.t, member, depth); err != nil {
			return nil, err
		}
	}
	return dst, nil
}

func encodeDefaultItems(dst []byte, s *schema, value json.RawMessage, depth int) ([]byte, error) {
	var items []json.RawMessage
	var names []string
	if s.kind == list {
		if err := json.Unmarshal(value, &items); err != nil {
			return nil, err
		}
	} else {
		var v map[string]json.RawMessage
		if err := json.Unmarshal(value, &v); err != nil || v == nil {
			return nil, errors.Join(err, errors.New("it is not an object"))
		}
		for name := range v {
			names = append(names, name)
		}
		slices.Sort(names)
		for _, name := range names {
			items = append(items, v[name])
		}
	}
	if len(items) > 0 {
		dst = binary.AppendVarint(dst, int64(len(items)))
	}
	for i, item := range items {
		if names != nil {
			dst = append(binary.AppendVarint(dst, int64(len(names[i]))), names[i]...)
		}
		var err error
		if dst, err = encodeNested(dst, s.items, item, depth); err != nil {
			return nil, err
		}
	}
	return append(dst, 0), nil
}

package formats

import (
	"bytes"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// jsonValue is the decoding plan for a column, or for a child of a nested column.
type jsonValue struct {
	Column
	id      arrow.Type
	desc    *types.Descriptor
	depth   int
	object  *jsonObject          // of a struct
	element *jsonValue           // of a list, or the values of a map
	width   int                  // cells that each element occupies, even if it is null
	keys    map[types.Value]bool // of the current map
}

// newJSONValue plans the decoding of a value. Described is its type before pruning, or nil.
func newJSONValue(path string, depth int, c Column, described arrow.DataType) jsonValue {
	v := jsonValue{Column: c, id: c.Type.ID(), desc: types.Describe(c.Type), depth: depth}
	if described != nil && described.ID() != v.id {
		described = nil
	}
	if t, ok := c.Type.(*arrow.StructType); ok {
		var known []string
		var all []arrow.Field
		if described != nil {
			all = described.(*arrow.StructType).Fields()
		}
		for _, f := range all {
			known = append(known, f.Name)
		}
		fields := Columns(arrow.NewSchema(types.StructOf(t.Fields()...).Fields(), nil))
		for i := range fields {
			fields[i].Metadata, fields[i].rules = c.Metadata, c.rules
		}
		v.object = newJSONObject(path+".", depth, fields, known, all)
	} else if children := types.Children(c.Type); children != nil {
		last := len(children) - 1
		if described != nil {
			described = types.Children(described)[last]
		}
		element := Column{arrow.Field{Type: children[last], Nullable: true, Metadata: c.Metadata}, last, c.rules}
		v.element, v.width = new(newJSONValue(path+"[]", depth+1, element, described)), widthOf(element.Type)
		if v.id == arrow.MAP {
			v.width += 16 // the key, and its entry in the set of keys
		}
	}
	return v
}

// widthOf returns the number of cells that a null of type t occupies.
func widthOf(t arrow.DataType) int {
	width := 1
	if t.ID() == arrow.STRUCT {
		for _, field := range types.Children(t) {
			width += widthOf(field)
		}
	}
	return width
}

// value appends the value at a position to the builder's column col.
func (d *jsonDecoder) value(to *batch.Builder, v *jsonValue, col int, m []byte, at int) (int, error) {
	switch {
	case at >= len(m):
		return ^at, nil
	case v.id == arrow.INT64:
		if n, end := jsontext.ShortInteger(m, at); end > 0 {
			to.AppendInt(col, n)
			return end, nil
		}
	case v.id == arrow.STRING && m[at] == '"':
		if end := jsontext.StringStop(m, at+1); end < len(m) && m[end] == '"' {
			to.AppendBytes(col, m[at+1:end])
			return end + 1, nil
		}
	case v.id == arrow.STRUCT && m[at] == '{':
		first := to.Child(col, 0)
		found, end, err := d.appendMembers(to, v.object, first, m, at)
		if end >= 0 && err == nil {
			if found < len(v.object.fields) {
				_ = v.object.appendMissing(to, first) // the fields of a struct are nullable
			}
			to.EndNested(col)
		}
		return end, err
	case v.id == arrow.LIST && m[at] == '[', v.id == arrow.MAP && m[at] == '{':
		return d.elements(to, v, col, m, at)
	}
	return d.anyValue(to, v, col, m, at)
}

// elements appends a list or a map.
func (d *jsonDecoder) elements(to *batch.Builder, v *jsonValue, col int, m []byte, at int) (_ int, err error) {
	closing := m[at] + 2 // ] or }
	if v.id == arrow.MAP {
		if v.keys == nil || len(v.keys) > 64 { // clearing takes time in proportion to the capacity
			v.keys = map[types.Value]bool{}
		}
		clear(v.keys)
	}
	at = jsontext.SkipSpace(m, at+1)
	for n := 1; at >= len(m) || m[at] != closing; n++ {
		if n > 1 {
			if at >= len(m) || m[at] != ',' {
				return ^at, nil
			}
			at = jsontext.SkipSpace(m, at+1)
		}
		if d.cells += v.width; d.cells > maxCells {
			return at, tooManyCells()
		}
		if v.id == arrow.MAP {
			at, err = d.entry(to, v, col, m, at)
		} else if at, err = d.value(to, v.element, to.Child(col, 0), m, at); err != nil {
			err = inside(err, fmt.Sprintf("[%d]", n))
		}
		if at < 0 || err != nil {
			return at, err
		}
		at = jsontext.SkipSpace(m, at)
	}
	to.EndNested(col)
	return at + 1, nil
}

// entry appends a member to a map. As in a struct, the first duplicate wins.
func (d *jsonDecoder) entry(to *batch.Builder, v *jsonValue, col int, m []byte, at int) (_ int, err error) {
	_, quoted, at := d.memberName(m, at)
	if at < 0 {
		return at, nil
	}
	// The set of keys retains the name, so the name cannot be in the scratch space.
	name, keyType := jsontext.Unquote(quoted), v.Type.(*arrow.MapType).KeyType()
	key, ok := types.Parse(keyType, text.UnsafeString(name))
	if !ok {
		return at, &valueError{problem: ": the key " + invalidText(keyType, name)}
	}
	at = jsontext.SkipSpace(m, at)
	if v.keys[key] {
		return jsontext.SkipValue(m, at, v.depth+1), nil
	}
	v.keys[key] = true
	to.Append(to.Child(col, 0), key)
	if at, err = d.value(to, v.element, to.Child(col, 1), m, at); err != nil {
		err = inside(err, fmt.Sprintf("['%.60s']", name))
	}
	return at, err
}

// unquote returns the content of the string at a position, which may be in the scratch space.
func (d *jsonDecoder) unquote(m []byte, at int) (content []byte, end int) {
	end, escaped := jsontext.SkipString(m, at)
	switch {
	case end < 0:
		return nil, end
	case escaped:
		d.scratch = jsontext.Unescape(d.scratch[:0], m[at+1:end-1])
		return d.scratch, end
	}
	return m[at+1 : end-1], end
}

// anyValue is the general path of value. It checks that the JSON type suits the column, and leaves
// parsing to the type table.
func (d *jsonDecoder) anyValue(to *batch.Builder, v *jsonValue, col int, m []byte, at int) (end int, _ error) {
	first, t, isJSON := m[at], v.desc, v.id == arrow.EXTENSION && types.IsJSON(v.Type)
	var value []byte
	if first == '"' && !isJSON {
		value, end = d.unquote(m, at)
	} else if end = jsontext.SkipValue(m, at, v.depth); end >= 0 {
		value = m[at:end]
	}
	suits := false
	switch {
	case end < 0:
		return end, nil
	case first == 'n' && !v.Nullable:
		return end, &valueError{problem: " is null, which its type does not allow"}
	case first == 'n':
		to.AppendNull(col)
		return end, nil
	case isJSON:
		if len(m) > smallRecord { // json counts too, because comparisons canonicalize it
			if d.cells += canonicalCells(value); d.cells > maxCells {
				return end, tooManyCells()
			}
		}
		if types.IsJSONText(v.Type) {
			d.scratch = jsontext.AppendStrict(d.scratch[:0], value)
		} else {
			d.scratch, _ = jsontext.AppendCanonical(d.scratch[:0], value) // it is valid
		}
		to.AppendBytes(col, d.scratch)
		return end, nil
	case first == '"': // decimals may be quoted, which protects their digits from readers that use floats
		scalar := v.object == nil && v.element == nil
		suits = scalar && t.Layout != types.Bool && (!t.Numeric || t.Layout == types.Decimal || types.IsBigNumeric(v.Type))
	case types.IsText(v.Type): // string columns receive other values as JSON
		d.scratch = appendCompact(d.scratch[:0], value)
		value, suits = d.scratch, true
	case first == 't' || first == 'f':
		suits = t.Layout == types.Bool
	case first != '{' && first != '[':
		suits = t.Numeric
		if arrow.IsInteger(v.id) {
			value = trimZeroFraction(value)
		}
	}
	if suits {
		if parsed, ok := v.parse(text.UnsafeString(value)); ok {
			if why := v.changedByInference(text.UnsafeString(value), first != '"'); why != "" {
				return end, &valueError{problem: ": " + why}
			}
			to.Append(col, parsed)
			return end, nil
		}
	}
	return end, &valueError{problem: ": " + invalidText(v.Type, value)}
}

// trimZeroFraction turns 2.0 into 2. JSON has one number type, and producers write whole numbers
// either way.
func trimZeroFraction(number []byte) []byte {
	if whole, ok := bytes.CutSuffix(bytes.TrimRight(number, "0"), []byte(".")); ok {
		return whole
	}
	return number
}

// smallRecord is a size in bytes up to which canonicalCells cannot reach maxCells.
const smallRecord = 256 << 10

// canonicalCells estimates the extra memory for canonicalizing a value, which sorts the members of
// objects and writes out exponents.
func canonicalCells(value []byte) (cells int) {
	for at := 0; at < len(value); at++ {
		switch c := value[at]; {
		case c == '"':
			end, _ := jsontext.SkipString(value, at)
			at = max(end, ^end) - 1
		case c == ':':
			cells += 4
		case c|0x20 == 'e' && at > 0 && value[at-1]-'0' < 10:
			cells += 20
		}
	}
	return cells
}

// appendCompact appends valid JSON without white space or redundant escapes, so that the result
// does not depend on the producer's formatting.
func appendCompact(dst, value []byte) []byte {
	for at := 0; at < len(value); {
		switch c := value[at]; {
		case c == '"':
			end, _ := jsontext.SkipString(value, at)
			raw := value[at+1 : end-1]
			if bytes.IndexByte(raw, '\\') >= 0 {
				raw = jsontext.Unescape(nil, raw)
			}
			dst = jsontext.AppendJSONString(dst, text.UnsafeString(raw))
			at = end
		case c > ' ':
			dst = append(dst, c)
			at++
		default:
			at++
		}
	}
	return dst
}

package postgres

import (
	"bytes"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
)

// valueParser reads the values of one column in the text form of the server.
type valueParser struct {
	padded    bool // the values or elements are character(n), whose trailing spaces are insignificant
	delimiter byte // of array elements
	// labels has the values of an enum. It may have more than the type that the job was planned with.
	labels  map[string]types.Value
	scratch []byte
}

// append appends a value, and reports whether the type can hold it. If not, the caller must
// truncate the builder. A list holds only arrays of its own depth that start at 1.
func (p *valueParser) append(to *batch.Builder, col int, t arrow.DataType, text []byte) bool {
	if list, ok := t.(*arrow.ListType); ok {
		rest, ok := p.appendArray(to, col, list, text)
		return ok && len(rest) == 0
	}
	if p.labels != nil {
		v, ok := p.labels[string(text)]
		if ok {
			to.Append(col, v)
		}
		return ok
	}
	if p.padded {
		text = bytes.TrimRight(text, " ")
	}
	return appendParsed(to, col, t, text)
}

// appendArray appends the array at the start of text, and returns the text after it.
func (p *valueParser) appendArray(to *batch.Builder, col int, t *arrow.ListType, text []byte) (rest []byte, ok bool) {
	if text, ok = bytes.CutPrefix(text, []byte("{")); !ok {
		return nil, false
	}
	for more := !bytes.HasPrefix(text, []byte("}")); more; {
		if text, ok = p.appendElement(to, to.Child(col, 0), t.Elem(), text); !ok {
			return nil, false
		}
		text, more = bytes.CutPrefix(text, []byte{p.delimiter})
	}
	to.EndNested(col)
	return bytes.CutPrefix(text, []byte("}"))
}

func (p *valueParser) appendElement(to *batch.Builder, col int, t arrow.DataType, text []byte) (rest []byte, ok bool) {
	if list, ok := t.(*arrow.ListType); ok {
		return p.appendArray(to, col, list, text)
	}
	if len(text) == 0 || text[0] == '{' {
		return nil, false
	}
	if text[0] != '"' {
		end := 0
		for end < len(text) && text[end] != p.delimiter && text[end] != '}' {
			end++
		}
		if string(text[:end]) == "NULL" {
			to.AppendNull(col)
			return text[end:], true
		}
		return text[end:], p.append(to, col, t, text[:end])
	}
	p.scratch = p.scratch[:0]
	for i := 1; i < len(text)-1; i++ {
		if text[i] == '"' {
			return text[i+1:], p.append(to, col, t, p.scratch)
		}
		if text[i] == '\\' {
			i++
		}
		p.scratch = append(p.scratch, text[i])
	}
	return nil, false
}

// leafType returns the type of the innermost elements of a list, or else t.
func leafType(t arrow.DataType) arrow.DataType {
	if list, ok := t.(*arrow.ListType); ok {
		return leafType(list.Elem())
	}
	return t
}

func nestedOrJSON(t arrow.DataType) bool { return types.IsNested(t) || types.IsJSON(t) }

// appendList appends a non-null list as an array in the text format of COPY. Nested lists become
// dimensions, unless the elements are JSON.
func (c *targetColumn) appendList(b []byte, list *array.List, i int) []byte {
	element := targetColumn{output: c.elementOutput}
	if !element.isJSON() && shapeOf(list, i) == nil {
		// Before version 17, the server silently reshapes some ragged arrays, so we force an error.
		return append(b, "inner lists are null, empty or of different lengths"...)
	}
	values := list.ListValues()
	inner, nested := values.(*array.List)
	var text []byte
	b = append(b, '{')
	from, to := list.ValueOffsets(i)
	for k := int(from); k < int(to); k++ {
		if k > int(from) {
			b = append(b, c.delimiter...)
		}
		switch {
		case values.IsNull(k):
			b = append(b, "NULL"...)
		case nested && !element.isJSON():
			b = c.appendList(b, inner, k)
		default:
			text = element.appendCell(text[:0], values, k)
			b = appendQuoted(b, text)
		}
	}
	return append(b, '}')
}

// shapeOf returns the length of each dimension of a list, or nil if no array has that shape.
func shapeOf(list *array.List, i int) []int64 {
	from, to := list.ValueOffsets(i)
	var common []int64
	inner, nested := list.ListValues().(*array.List)
	for k := int(from); nested && k < int(to); k++ {
		shape := shapeOf(inner, k)
		if inner.IsNull(k) || shape == nil || shape[0] == 0 || (common != nil && !slices.Equal(shape, common)) {
			return nil
		}
		common = shape
	}
	return append([]int64{to - from}, common...)
}

// appendQuoted quotes an array element. Both the element and the result have COPY's escapes.
func appendQuoted(b, element []byte) []byte {
	b = append(b, '"')
	for i := 0; i < len(element); i++ {
		switch {
		case element[i] == '"':
			b = append(b, `\\"`...)
		case element[i] == '\\' && element[i+1] == '\\':
			b = append(b, `\\\\`...)
			i++
		default:
			b = append(b, element[i])
		}
	}
	return append(b, '"')
}

// unescapeCopy reverses appendEscaped.
var unescapeCopy = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\r`, "\r", `\t`, "\t")

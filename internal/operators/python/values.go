package python

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// Shape tells the runner how to convert the values of a type. In JSON, a nested value is an array of its
// children. Any other value is text, except for integers, booleans and native times on their way to Python.
type Shape struct {
	Kind     string   `json:"kind"`
	Names    []string `json:"names,omitempty"` // of a struct's fields
	Children []*Shape `json:"children,omitempty"`

	of arrow.DataType
}

// Conversions selects the types whose values become Python objects instead of text.
type Conversions struct {
	ParseJSON   bool // jsonb
	NativeTimes bool // dates and timestamps; an instant is a datetime in UTC
}

// ShapeOf returns the shape of a type.
func ShapeOf(t arrow.DataType, c Conversions) *Shape {
	s := &Shape{Kind: kindOf(t), of: t}
	if c.ParseJSON && types.IsJSONB(t) {
		s.Kind = "document"
	} else if c.NativeTimes {
		s.Kind = cmp.Or(nativeKindOf(t), s.Kind)
	}
	for i, child := range types.Children(t) {
		s.Children = append(s.Children, ShapeOf(child, c))
		if row, ok := t.(*arrow.StructType); ok {
			s.Names = append(s.Names, row.Field(i).Name)
		}
	}
	return s
}

func kindOf(t arrow.DataType) string {
	switch {
	case types.IsNested(t):
		return t.Name()
	case t.ID() == arrow.STRING:
		return "text"
	case types.LayoutOf(t) == types.Bool:
		return "bool"
	case t.ID() == arrow.BINARY:
		return "bytes"
	case types.IsInteger(t):
		return "int"
	case types.IsExact(t):
		return "decimal"
	case types.IsNumeric(t):
		return "float"
	case types.IsJSON(t):
		return "json"
	}
	return "other"
}

// nativeKindOf returns "" unless the type is a date or a timestamp.
func nativeKindOf(t arrow.DataType) string {
	switch {
	case types.HasZone(t):
		return "instant"
	case t.ID() == arrow.TIMESTAMP:
		return "datetime"
	case t.ID() == arrow.DATE32:
		return "date"
	}
	return ""
}

// IsOnlyText reports whether Python has the values of a type, such as date, only in their text form.
func IsOnlyText(t arrow.DataType) bool { return kindOf(t) == "other" }

// AppendJSON appends a value as JSON.
func (s *Shape) AppendJSON(dst []byte, v types.Value, null bool) []byte {
	switch {
	case null:
		return append(dst, "null"...)
	case s.Kind == "text":
		return jsontext.AppendJSONString(dst, v.Bytes)
	case s.Kind == "int", s.Kind == "bool":
		return types.AppendJSON(dst, s.of, v)
	case s.Kind == "date", s.Kind == "instant", s.Kind == "datetime": // days or microseconds since 1970
		return strconv.AppendInt(dst, v.Int, 10)
	case s.Kind == "bytes":
		return append(hex.AppendEncode(append(dst, '"'), []byte(v.Bytes)), '"')
	case s.Kind == "float": // as text, because JSON lacks NaN and the infinities
		return append(strconv.AppendFloat(append(dst, '"'), v.Float, 'g', -1, 64), '"')
	case s.Children == nil:
		return jsontext.AppendJSONString(dst, text.UnsafeString(text.AppendPostgres(nil, s.of, v, calendar.UTC)))
	}
	dst = append(dst, '[')
	for i, rest := 0, v.Bytes; rest != ""; i++ {
		v, null, rest = types.NextElement(rest)
		dst = append(s.Children[i%len(s.Children)].AppendJSON(dst, v, null), ',')
	}
	return jsontext.Close(dst, ']')
}

// AppendElement appends a result from the runner as by types.AppendElement.
func (s *Shape) AppendElement(dst, result []byte) (_ []byte, err error) {
	if result[0] == 'n' {
		return types.AppendNullElement(dst), nil
	}
	if s.Children == nil {
		v, err := s.parse(text.UnsafeString(jsontext.Unquote(result)))
		return types.AppendElement(dst, s.of, v), err
	}
	var elements []byte
	i := 0
	for _, child := range jsontext.Children(result) {
		if s.Kind == "map" && i%2 == 0 && child[0] == 'n' {
			return nil, errors.New("a key of the result is None")
		}
		if elements, err = s.Children[i%len(s.Children)].AppendElement(elements, child); err != nil {
			return nil, err
		}
		i++
	}
	if s.Kind == "map" {
		elements = types.SortMap(elements, 0)
	}
	return types.AppendElement(dst, s.of, types.Value{Bytes: string(elements)}), nil
}

func (s *Shape) parse(result string) (types.Value, error) {
	switch s.Kind {
	case "text":
		return types.Value{Bytes: result}, nil
	case "bytes":
		b, err := hex.DecodeString(result)
		return types.Value{Bytes: string(b)}, err
	}
	v, ok := types.Parse(s.of, strings.TrimSpace(result))
	if !ok {
		return v, fmt.Errorf("the result %.60q is not a valid %s", result, types.SQLName(s.of))
	}
	return v, nil
}

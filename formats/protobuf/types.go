package protobuf

import (
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// Generated schemas name their wrappers with these prefixes. A wrapper has the single field "value".
const (
	nullablePrefix = "SabotNullable" // gives presence to a list, a map or an element
	jsonPrefix     = "SabotJson"     // marks a string as a JSON document
)

// The well-known types for JSON.
const (
	structType = "google.protobuf.Struct"
	valueType  = "google.protobuf.Value"
	listType   = "google.protobuf.ListValue"
)

// wrapped returns the field of a generated wrapper, or of one such as "google.protobuf.Int64Value".
// It returns nil if m is nil or any other message.
func wrapped(m protoreflect.MessageDescriptor) protoreflect.FieldDescriptor {
	if m == nil || m.Fields().Len() != 1 || m.Fields().Get(0).Name() != "value" {
		return nil
	}
	name := string(m.Name())
	standardWrapper := m.FullName().Parent() == "google.protobuf" && strings.HasSuffix(name, "Value")
	generatedWrapper := strings.HasPrefix(name, nullablePrefix) || strings.HasPrefix(name, jsonPrefix)
	if standardWrapper || (generatedWrapper && !recursive(m)) {
		return m.Fields().Get(0)
	}
	return nil
}

// isJSONText reports whether f is the string in a generated JSON wrapper.
func isJSONText(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.StringKind && strings.HasPrefix(string(f.Parent().Name()), jsonPrefix)
}

func isDynamic(m protoreflect.MessageDescriptor) bool {
	return m != nil && !m.IsPlaceholder() &&
		(m.FullName() == structType || m.FullName() == valueType || m.FullName() == listType)
}

// recursive reports whether a message type contains itself, as the well-known types for JSON do.
func recursive(m protoreflect.MessageDescriptor) bool { return reaches(m, m) }

// reaches reports whether a message type contains the target at any depth.
func reaches(from, target protoreflect.MessageDescriptor) bool {
	seen := map[protoreflect.FullName]bool{}
	var visit func(m protoreflect.MessageDescriptor) bool
	visit = func(m protoreflect.MessageDescriptor) bool {
		seen[m.FullName()] = true
		for i := range m.Fields().Len() {
			c := m.Fields().Get(i).Message()
			if c != nil && (c.FullName() == target.FullName() || (!seen[c.FullName()] && visit(c))) {
				return true
			}
		}
		return false
	}
	return visit(from)
}

// fieldNamed returns the field with a name or JSON name, or nil.
func fieldNamed(m protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	if f := m.Fields().ByName(protoreflect.Name(name)); f != nil {
		return f
	}
	return m.Fields().ByJSONName(name)
}

// fieldFor is fieldNamed with the fallback of formats.Match.
func fieldFor(m protoreflect.MessageDescriptor, name string, ignoreCase bool) (protoreflect.FieldDescriptor, error) {
	if f := fieldNamed(m, name); f != nil {
		return f, nil
	}
	at, err := formats.Match(name, ignoreCase, m.Fields().Len(), func(i int) string {
		if f := m.Fields().Get(i); strings.EqualFold(f.JSONName(), name) {
			return f.JSONName()
		}
		return string(m.Fields().Get(i).Name())
	})
	if at < 0 {
		return nil, err
	}
	return m.Fields().Get(at), nil
}

// oneofOf returns the oneof of a field, or nil. It ignores the synthetic oneof of an optional field.
func oneofOf(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() {
		return o
	}
	return nil
}

// typeMapper derives the type of one column.
type typeMapper struct{ visited int }

func (t *typeMapper) exhausted(depth int) bool {
	return depth >= types.MaxDepth || t.visited > schemas.MaxTypes
}

// fieldType returns the lossless column type for a field. Values without a fixed shape become json.
func (t *typeMapper) fieldType(f protoreflect.FieldDescriptor, depth int) arrow.DataType {
	t.visited++
	switch {
	case f.Cardinality() != protoreflect.Repeated:
		return t.elementType(f, depth)
	case t.exhausted(depth):
		return types.JSON
	case f.IsMap():
		return types.MapOf(columnType(f.MapKey()), t.fieldType(f.MapValue(), depth+1))
	}
	return types.ListOf(t.elementType(f, depth+1))
}

// elementType returns the type of a single value of a field.
func (t *typeMapper) elementType(f protoreflect.FieldDescriptor, depth int) arrow.DataType {
	m := f.Message()
	switch {
	case isJSONText(f):
		return types.JSON
	case m == nil || isTimestamp(f) || isTimeOfDay(f):
		return columnType(f)
	case wrapped(m) != nil:
		return t.fieldType(wrapped(m), depth)
	case m.Fields().Len() == 0 || t.exhausted(depth) || recursive(m):
		return types.JSON
	}
	fields := make([]arrow.Field, m.Fields().Len())
	for i := range fields {
		f := m.Fields().Get(i)
		fields[i] = arrow.Field{Name: string(f.Name()), Type: t.fieldType(f, depth+1)}
	}
	return types.StructOf(fields...)
}

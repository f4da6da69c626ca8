package protobuf

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// fieldIdentities lists the fields of a message type at any depth. An id has the name of the type, and
// the field numbers that lead to the field: "shop.Order/3/1".
func fieldIdentities(root protoreflect.MessageDescriptor) (fields []connectors.Field) {
	var walk func(m protoreflect.MessageDescriptor, path []string, id string)
	walk = func(m protoreflect.MessageDescriptor, path []string, id string) {
		for i := 0; i < m.Fields().Len() && len(fields) < schemas.MaxTypes; i++ {
			f := m.Fields().Get(i)
			path, id := append(slices.Clip(path), string(f.Name())), fmt.Sprintf("%s/%d", id, f.Number())
			fields = append(fields, connectors.Field{Path: path, ID: id})
			if inner := structOf(f); inner != nil && len(path) < types.MaxDepth && !recursive(inner) {
				walk(inner, path, id)
			}
		}
	}
	walk(root, nil, string(root.FullName()))
	return fields
}

// structOf returns the message type whose fields are nested in a field's column, or nil.
func structOf(f protoreflect.FieldDescriptor) protoreflect.MessageDescriptor {
	switch m := f.Message(); {
	case f.IsMap():
		return structOf(f.MapValue())
	case wrapped(m) != nil:
		return structOf(wrapped(m))
	default:
		return m
	}
}

// history has a message type in each version of a subject, or nil where there is none.
type history = []schemas.Version[protoreflect.MessageDescriptor]

// scope finds the fields for the columns at one path.
type scope struct {
	topic    formats.Topic
	recorded connectors.Identity
	prefix   string           // of the recorded ids that apply; field numbers mean nothing in another type
	writer   formats.SchemaID // of the schema that is being resolved
	path     []string
	removed  map[string]bool         // collects the columns whose fields the writer's schema has removed
	history  func() (history, error) // of the message type at the path
}

// newScope returns the scope of a top-level message without a history.
func newScope(m protoreflect.MessageDescriptor, t formats.Topic) scope {
	return scope{
		topic:    t,
		recorded: connectors.IdentityOf(t.Described),
		removed:  map[string]bool{},
		prefix:   string(m.FullName()) + "/",
		history:  func() (history, error) { return nil, nil },
	}
}

// enter returns the scope of the struct fields of a column, which reads the field with a number.
func (s scope) enter(name string, number protoreflect.FieldNumber) scope {
	outer := s.history
	s.path = append(slices.Clip(s.path), name)
	s.history = sync.OnceValues(func() (history, error) {
		versions, err := outer()
		versions = slices.Clone(versions)
		for i, v := range versions {
			versions[i].Schema = nil
			if has(v.Schema, number) {
				versions[i].Schema = structOf(v.Schema.Fields().ByNumber(number))
			}
		}
		return versions, err
	})
	return s
}

func has(m protoreflect.MessageDescriptor, number protoreflect.FieldNumber) bool {
	return m != nil && m.Fields().ByNumber(number) != nil
}

// recordedNumber returns the field number that the identity has for a column, or 0.
func (s scope) recordedNumber(name string, ignoreCase bool) (number protoreflect.FieldNumber) {
	path := append(slices.Clip(s.path), name)
	for _, f := range s.recorded.Fields {
		isExact := slices.Equal(f.Path, path)
		isSimilar := ignoreCase && number == 0 && slices.EqualFunc(f.Path, path, strings.EqualFold)
		if (isExact || isSimilar) && strings.HasPrefix(f.ID, s.prefix) {
			n, _ := strconv.Atoi(f.ID[strings.LastIndexByte(f.ID, '/')+1:])
			number = protoreflect.FieldNumber(n)
		}
	}
	return number
}

// firstNumber returns the number that a name has in the oldest version with that name, or 0.
func (s scope) firstNumber(name string, ignoreCase bool) (protoreflect.FieldNumber, error) {
	versions, err := s.history()
	for _, v := range versions {
		if v.Schema == nil {
			continue
		}
		if f, _ := fieldFor(v.Schema, name, ignoreCase); f != nil {
			return f.Number(), nil
		}
	}
	return 0, err
}

// match returns the writer's field for a column, or nil if there is none.
func (s scope) match(m protoreflect.MessageDescriptor, c formats.Column, name string) (
	protoreflect.FieldDescriptor, error) {
	ignoreCase := formats.IgnoresCase(c.Field)
	number := s.recordedNumber(name, ignoreCase)
	if has(m, number) {
		return m.Fields().ByNumber(number), nil
	}
	named, err := fieldFor(m, name, ignoreCase)
	switch {
	case named != nil && number != 0 && named.Number() > number:
		// New fields get higher numbers. A lower one is the column's predecessor, which the job has
		// accepted by starting after it.
		return nil, connectors.Changed(connectors.Dropped, fmt.Sprintf("column %q", c.Name),
			fmt.Sprintf("it was field %d of %s, and field %d has its name now", number, m.FullName(), named.Number()))
	case named != nil || err != nil:
		return named, err
	case number == 0: // the column has a JSON name, or was not in the schema when the job started
		if number, err = s.firstNumber(name, ignoreCase); has(m, number) || err != nil {
			return m.Fields().ByNumber(number), err
		}
	}
	versions, err := s.history()
	if err != nil {
		return nil, err
	}
	hasField := func(v protoreflect.MessageDescriptor) bool { return has(v, number) }
	err = schemas.Removed(versions, s.writer, c.Name, hasField)
	if err != nil && !s.topic.Table { // in Protobuf, any field may be absent
		s.removed[c.Name] = true
		return nil, nil
	}
	return nil, err
}

// knows reports whether a top-level field belongs to a column of the source, even to an unused one.
func (s scope) knows(f protoreflect.FieldDescriptor) bool {
	return s.topic.Knows(string(f.Name())) || s.topic.Knows(f.JSONName()) ||
		slices.ContainsFunc(s.topic.Known, func(name string) bool { return s.recordedNumber(name, true) == f.Number() })
}

package infer

import (
	"maps"
	"math/bits"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// kindSet is a bit set of JSON types. Null is the empty set.
type kindSet uint8

const (
	stringKind kindSet = 1 << iota
	numberKind
	boolKind
	objectKind
	arrayKind
	allKinds = arrayKind<<1 - 1
)

func kindOf(first byte) kindSet {
	switch first {
	case 'n':
		return 0
	case '"':
		return stringKind
	case 't', 'f':
		return boolKind
	case '{':
		return objectKind
	case '[':
		return arrayKind
	}
	return numberKind
}

// shape summarizes the values at one path.
type shape struct {
	guess
	name  string
	depth int // 0 for the record, 1 for a column
	kinds kindSet

	fields  []*shape // of a struct
	byName  map[string]*shape
	element *shape // of a list, or the values of a map

	objects, members int // non-empty objects, and their members in total
}

// opaque reports whether the type is json, regardless of later values.
func (c *shape) opaque() bool {
	return bits.OnesCount8(uint8(c.kinds)) > 1 || (c.depth > maxDepth && c.kinds&(objectKind|arrayKind) != 0)
}

// sparse reports whether the average object has less than a tenth of many names.
func (c *shape) sparse() bool {
	return len(c.fields) > sparseFields && c.members*10 < c.objects*len(c.fields)
}

func (c *shape) addField(name string) *shape {
	if c.byName == nil {
		c.byName = map[string]*shape{}
	}
	f := &shape{name: name, depth: c.depth + 1}
	c.fields, c.byName[name] = append(c.fields, f), f
	return f
}

// field returns the shape that summarizes a member of c, and creates it if necessary.
func (s *Sample) field(c *shape, name string) *shape {
	switch f := c.byName[name]; {
	case f != nil:
		return f
	case c.depth == 0 && len(c.fields) > MaxColumns:
		return &shape{kinds: allKinds}
	case c.depth == 0:
	case c.element != nil || len(c.fields) == maxFields || name == "" || len(name) > maxName:
		return s.element(c)
	case s.shapes >= maxShapes:
		c.kinds = allKinds
		return &shape{kinds: allKinds}
	}
	s.shapes++
	return c.addField(name)
}

// element returns the shape of a list's elements or a map's values. It turns a struct into a map.
func (s *Sample) element(c *shape) *shape {
	if c.element == nil {
		s.shapes += 2 - c.size()
		c.element = &shape{depth: c.depth + 1}
		for _, f := range c.fields {
			s.merge(c.element, f)
		}
		c.fields, c.byName = nil, nil
	}
	return c.element
}

// size counts the shapes in the tree of c.
func (c *shape) size() int {
	n := 1
	if c.element != nil {
		n += c.element.size()
	}
	for _, f := range c.fields {
		n += f.size()
	}
	return n
}

func (s *Sample) merge(to, from *shape) {
	to.seen, to.excluded, to.kinds = to.seen || from.seen, to.excluded|from.excluded, to.kinds|from.kinds
	to.objects, to.members = to.objects+from.objects, to.members+from.members
	if to.opaque() {
		return
	}
	if from.element != nil {
		s.merge(s.element(to), from.element)
	}
	for _, f := range from.fields {
		s.merge(s.field(to, f.name), f)
	}
}

// typeOf returns the type of c. name is that of the nearest enclosing field.
func (s *Sample) typeOf(c *shape, name string) arrow.DataType {
	switch {
	case c.opaque():
	case c.kinds&(objectKind|arrayKind) != 0 && slices.Contains(s.Schemaless, strings.ToLower(c.name)):
	case c.kinds == arrayKind && c.element == nil:
		return types.ListOf(types.JSON)
	case c.kinds == arrayKind:
		return types.ListOf(s.typeOf(c.element, name))
	case c.kinds != objectKind:
		return c.scalar()
	case c.element != nil || c.sparse():
		if values := s.typeOf(s.element(c), name); !types.IsJSON(values) {
			return types.MapOf(types.String, values)
		}
	case len(c.fields) > 0 && !s.Members[strings.ToLower(name)][""]:
		return types.StructOf(withMembers(s.fields(c), s.Members[strings.ToLower(name)])...)
	}
	return types.JSON
}

// withMembers applies an entry of Sample.Members to the fields of a struct.
func withMembers(fields []arrow.Field, members map[string]bool) []arrow.Field {
	for i, f := range fields {
		if members[f.Name] && types.IsNested(f.Type) {
			fields[i].Type = types.JSON
		} else if members[f.Name] && f.Type.ID() == arrow.TIMESTAMP { // it would lose its offset
			fields[i].Type = types.String
		}
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		// A new field must not capture a reference that finds another one by ignoring case.
		taken := func(f arrow.Field) bool {
			return f.Name == name || (!members[name] && strings.EqualFold(f.Name, name))
		}
		if !slices.ContainsFunc(fields, taken) {
			fields = append(fields, arrow.Field{Name: name, Type: types.JSON, Nullable: true})
		}
	}
	return fields
}

// fields returns the fields of a struct. While they exceed maxTypes, the largest becomes json.
func (s *Sample) fields(c *shape) []arrow.Field {
	fields, sizes, total := make([]arrow.Field, len(c.fields)), make([]int, len(c.fields)), 0
	for i, f := range c.fields {
		fields[i] = arrow.Field{Name: f.name, Type: s.typeOf(f, f.name), Nullable: true}
		sizes[i] = countTypes(fields[i].Type)
		total += sizes[i]
	}
	for total > max(maxTypes, len(fields)) {
		i := slices.Index(sizes, slices.Max(sizes))
		fields[i].Type, sizes[i], total = types.JSON, 1, total-sizes[i]+1
	}
	return fields
}

func countTypes(t arrow.DataType) int {
	n := 1
	for _, c := range types.Children(t) {
		n += countTypes(c)
	}
	return n
}

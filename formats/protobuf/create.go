package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
)

// generate derives a message type from columns, as a descriptor and as .proto source. Fields are
// optional, to distinguish null from zero. They keep the numbers of the previous type, which may be nil.
func generate(t formats.Topic, rows *arrow.Schema, previous protoreflect.MessageDescriptor) (
	protoreflect.MessageDescriptor, string, error) {
	name := nameOf(t)
	g := &generator{root: &descriptorpb.DescriptorProto{Name: &name}, previous: previous}
	g.addFields(g.root, "", rows.Fields())
	if g.err != nil {
		return nil, "", g.err
	}
	file := &descriptorpb.FileDescriptorProto{
		Name:        proto.String(name + ".proto"),
		Syntax:      proto.String("proto3"),
		Dependency:  []string{"google/protobuf/timestamp.proto"},
		MessageType: []*descriptorpb.DescriptorProto{g.root},
	}
	d, err := newFile(file, &protoregistry.Files{})
	if err != nil {
		return nil, "", fmt.Errorf("make a Protobuf schema for the columns: %w", err)
	}
	const preamble = "syntax = \"proto3\";\n\nimport \"google/protobuf/timestamp.proto\";\n\n"
	return d.Messages().Get(0), preamble + sourceOf(d.Messages().Get(0), ""), nil
}

// generator declares message types inside the row's type. Their names end with a path of field
// numbers, and so survive the addition of fields.
type generator struct {
	root     *descriptorpb.DescriptorProto
	previous protoreflect.MessageDescriptor // the registered version of root; may be nil
	err      error
}

// declare adds an empty message type, and returns it with an unnamed field of that type.
func (g *generator) declare(name string) (*descriptorpb.DescriptorProto, *descriptorpb.FieldDescriptorProto) {
	m := &descriptorpb.DescriptorProto{Name: &name}
	g.root.NestedType = append(g.root.NestedType, m)
	return m, messageField("." + g.root.GetName() + "." + name)
}

func messageField(name string) *descriptorpb.FieldDescriptorProto {
	kind := descriptorpb.FieldDescriptorProto_TYPE_MESSAGE
	return &descriptorpb.FieldDescriptorProto{Type: &kind, TypeName: &name}
}

func addField(m *descriptorpb.DescriptorProto, name string, f *descriptorpb.FieldDescriptorProto, repeated bool) {
	m.Field = append(m.Field, f)
	f.Name, f.Number = &name, proto.Int32(int32(len(m.Field)))
	f.Label = descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum()
	if repeated {
		f.Label = descriptorpb.FieldDescriptorProto_LABEL_REPEATED.Enum()
	}
}

// addFields adds an optional field for each column.
func (g *generator) addFields(m *descriptorpb.DescriptorProto, path string, columns []arrow.Field) {
	numbers := g.number(m, columns)
	taken := map[string]bool{}
	for _, c := range columns {
		taken[c.Name] = true
	}
	for i, c := range columns {
		if !protoreflect.Name(c.Name).IsValid() {
			g.err = fmt.Errorf("%q cannot name a Protobuf field: rename it with a select", c.Name)
		}
		f := g.fieldOf(fmt.Sprintf("%s_%d", path, numbers[i]), c.Type)
		addField(m, c.Name, f, false)
		f.Number = &numbers[i]
		// proto3 represents an optional field as a synthetic oneof.
		f.Proto3Optional, f.OneofIndex = proto.Bool(true), proto.Int32(int32(i))
		oneof := "_" + c.Name
		for taken[oneof] { // by a column, as with id and the _id of a Kinesis sink
			oneof = "X" + oneof
		}
		taken[oneof] = true
		m.OneofDecl = append(m.OneofDecl, &descriptorpb.OneofDescriptorProto{Name: &oneof})
	}
}

// number returns the field numbers of columns. It reserves the other numbers of m's previous version, so
// that no later version reuses them.
func (g *generator) number(m *descriptorpb.DescriptorProto, columns []arrow.Field) (numbers []int32) {
	previous := g.previous
	if previous != nil && m != g.root {
		previous = previous.Messages().ByName(protoreflect.Name(m.GetName()))
	}
	byName, last := map[string]int32{}, int32(0)
	if previous != nil {
		for i := range previous.Fields().Len() {
			f := previous.Fields().Get(i)
			byName[string(f.Name())], last = int32(f.Number()), max(last, int32(f.Number()))
		}
		for i := range previous.ReservedRanges().Len() {
			last = max(last, int32(previous.ReservedRanges().Get(i)[1])-1)
		}
	}
	for _, c := range columns {
		if byName[c.Name] == 0 {
			last++
			byName[c.Name] = last
		}
		numbers = append(numbers, byName[c.Name])
	}
	next := int32(1)
	for _, n := range append(slices.Sorted(slices.Values(numbers)), last+1) {
		if n > next {
			m.ReservedRange = append(m.ReservedRange,
				&descriptorpb.DescriptorProto_ReservedRange{Start: proto.Int32(next), End: proto.Int32(n)})
		}
		next = n + 1
	}
	return numbers
}

// fieldOf returns an unnamed singular field for a type. Neither a repeated field nor its elements
// can be null, so both are wrapped.
func (g *generator) fieldOf(path string, t arrow.DataType) *descriptorpb.FieldDescriptorProto {
	switch t := t.(type) {
	case *arrow.StructType:
		m, f := g.declare("SabotStruct" + path)
		g.addFields(m, path, t.Fields())
		return f
	case *arrow.ListType:
		m, f := g.declare(nullablePrefix + "List" + path)
		addField(m, "value", g.wrap(nullablePrefix, path, t.Elem()), true)
		return f
	case *arrow.MapType:
		return g.mapOf(path, t)
	}
	if types.IsJSON(t) { // the well-known types for JSON would round large numbers
		return g.wrap(jsonPrefix, path, types.String)
	}
	if kind := typeOf(t); kind != descriptorpb.FieldDescriptorProto_TYPE_MESSAGE {
		return &descriptorpb.FieldDescriptorProto{Type: &kind}
	}
	return messageField(".google.protobuf.Timestamp")
}

func (g *generator) wrap(prefix, path string, t arrow.DataType) *descriptorpb.FieldDescriptorProto {
	m, f := g.declare(prefix + path)
	g.addFields(m, path, []arrow.Field{{Name: "value", Type: t}})
	return f
}

func (g *generator) mapOf(path string, t *arrow.MapType) *descriptorpb.FieldDescriptorProto {
	key := t.KeyType()
	if !types.IsInteger(key) && key.ID() != arrow.BOOL { // Protobuf allows no other keys
		key = types.String
	}
	m, f := g.declare(nullablePrefix + "Map" + path)
	entry := &descriptorpb.DescriptorProto{
		Name:    proto.String("ValueEntry"),
		Options: &descriptorpb.MessageOptions{MapEntry: proto.Bool(true)},
	}
	addField(entry, "key", g.fieldOf(path, key), false)
	addField(entry, "value", g.wrap(nullablePrefix, path, t.ItemType()), false)
	m.NestedType = append(m.NestedType, entry)
	addField(m, "value", messageField(f.GetTypeName()+".ValueEntry"), true)
	return f
}

// sourceOf returns the .proto source of a generated message type.
func sourceOf(m protoreflect.MessageDescriptor, indent string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%smessage %s {\n", indent, m.Name())
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		kind := f.Cardinality().String() + " " + typeName(f)
		if f.IsMap() {
			kind = fmt.Sprintf("map<%s, %s>", typeName(f.MapKey()), typeName(f.MapValue()))
		}
		fmt.Fprintf(&b, "%s  %s %s = %d;\n", indent, kind, f.Name(), f.Number())
	}
	for i := range m.ReservedRanges().Len() {
		r := m.ReservedRanges().Get(i)
		fmt.Fprintf(&b, "%s  reserved %d to %d;\n", indent, r[0], r[1]-1)
	}
	for i := range m.Messages().Len() {
		if inner := m.Messages().Get(i); !inner.IsMapEntry() {
			b.WriteString("\n" + sourceOf(inner, indent+"  "))
		}
	}
	return b.String() + indent + "}\n"
}

func typeName(f protoreflect.FieldDescriptor) string {
	if m := f.Message(); m != nil {
		return string(m.FullName())
	}
	return f.Kind().String()
}

// nameOf returns a message name for a topic: "OrderTotals" for "order-totals".
func nameOf(t formats.Topic) string {
	var name strings.Builder
	for word := range strings.FieldsFuncSeq(t.Name, func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z')
	}) {
		name.WriteString(strings.ToUpper(word[:1]) + word[1:])
	}
	if name.Len() == 0 || name.String()[0] <= '9' {
		return "Row" + name.String()
	}
	return name.String()
}

// typeOf maps a scalar type to a field type. Types without an equivalent become strings.
func typeOf(t arrow.DataType) descriptorpb.FieldDescriptorProto_Type {
	switch t.ID() {
	case arrow.BOOL:
		return descriptorpb.FieldDescriptorProto_TYPE_BOOL
	case arrow.INT8, arrow.INT16, arrow.INT32:
		return descriptorpb.FieldDescriptorProto_TYPE_INT32
	case arrow.INT64:
		return descriptorpb.FieldDescriptorProto_TYPE_INT64
	case arrow.UINT8, arrow.UINT16, arrow.UINT32:
		return descriptorpb.FieldDescriptorProto_TYPE_UINT32
	case arrow.UINT64:
		return descriptorpb.FieldDescriptorProto_TYPE_UINT64
	case arrow.FLOAT32:
		return descriptorpb.FieldDescriptorProto_TYPE_FLOAT
	case arrow.FLOAT64:
		return descriptorpb.FieldDescriptorProto_TYPE_DOUBLE
	case arrow.BINARY:
		return descriptorpb.FieldDescriptorProto_TYPE_BYTES
	case arrow.TIMESTAMP:
		if !types.IsLocalTimestamp(t) { // the well-known type is an instant
			return descriptorpb.FieldDescriptorProto_TYPE_MESSAGE
		}
	}
	return descriptorpb.FieldDescriptorProto_TYPE_STRING
}

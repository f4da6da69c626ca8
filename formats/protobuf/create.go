package protobuf

import (
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/sabot-stream/sabot/formats"
)

// generate derives a message type from columns, as a descriptor and as .proto source. Fields are
// optional, to distinguish null from zero.
func generate(t formats.Topic, rows *arrow.Schema) (protoreflect.MessageDescriptor, string, error) {
	name := nameOf(t)
	m := &descriptorpb.DescriptorProto{Name: &name}
	text := "syntax = \"proto3\";\n\nimport \"google/protobuf/timestamp.proto\";\n\nmessage " + name + " {\n"
	for i, c := range rows.Fields() {
		if !protoreflect.Name(c.Name).IsValid() {
			return nil, "", fmt.Errorf("column %q cannot be a Protobuf field: rename it with a select", c.Name)
		}
		// proto3 represents an optional field as a synthetic oneof.
		f := &descriptorpb.FieldDescriptorProto{
			Name:           &c.Name,
			Number:         proto.Int32(int32(i + 1)),
			Label:          descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum(),
			Proto3Optional: proto.Bool(true),
			OneofIndex:     proto.Int32(int32(i)),
		}
		kind := typeOf(c.Type)
		word := strings.ToLower(strings.TrimPrefix(kind.String(), "TYPE_"))
		if f.Type = kind.Enum(); kind == descriptorpb.FieldDescriptorProto_TYPE_MESSAGE {
			f.TypeName = proto.String(".google.protobuf.Timestamp")
			word = "google.protobuf.Timestamp"
		}
		m.Field = append(m.Field, f)
		m.OneofDecl = append(m.OneofDecl, &descriptorpb.OneofDescriptorProto{Name: proto.String("_" + c.Name)})
		text += fmt.Sprintf("  optional %s %s = %d;\n", word, c.Name, i+1)
	}
	file := &descriptorpb.FileDescriptorProto{
		Name:        proto.String(name + ".proto"),
		Syntax:      proto.String("proto3"),
		Dependency:  []string{"google/protobuf/timestamp.proto"},
		MessageType: []*descriptorpb.DescriptorProto{m},
	}
	d, err := newFile(file, &protoregistry.Files{})
	if err != nil {
		return nil, "", fmt.Errorf("make a Protobuf schema for the columns: %w", err)
	}
	return d.Messages().Get(0), text + "}\n", nil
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

// typeOf maps a column type to a field type. Types without an equivalent become strings.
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
		return descriptorpb.FieldDescriptorProto_TYPE_MESSAGE
	}
	return descriptorpb.FieldDescriptorProto_TYPE_STRING
}

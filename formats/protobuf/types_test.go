package protobuf

import (
	"testing"

	"google.golang.org/protobuf/types/descriptorpb"
)

func TestFieldsInAnyCase(t *testing.T) {
	m := (&descriptorpb.FieldDescriptorProto{}).ProtoReflect().Descriptor()
	for _, name := range []string{"typename", "TYPE_NAME"} {
		if f, err := fieldFor(m, name, true); err != nil || f == nil || f.Name() != "type_name" {
			t.Errorf("%s: got the field %v and the error %v", name, f, err)
		}
		if f, _ := fieldFor(m, name, false); f != nil {
			t.Errorf("the exact name %s finds %s", name, f.Name())
		}
	}
}

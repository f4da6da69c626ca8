package protobuf

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
)

// maxDepth limits the nesting of message types and imports.
const maxDepth = 100

// read appends a value, which is a number or bytes.
type read func(to *batch.Builder, number uint64, b []byte) error

func invalid(format string, args ...any) error {
	return &formats.Bad{Reason: "it is not a valid Protobuf message: " + fmt.Sprintf(format, args...)}
}

// write appends a field with the value of a row.
type write func(dst []byte, i int) ([]byte, error)

func describe(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return "a map"
	case f.IsList():
		return "repeated " + f.Kind().String()
	case f.Message() != nil:
		return string(f.Message().FullName())
	}
	return f.Kind().String()
}

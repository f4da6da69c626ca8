package protobuf

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/internal/base"
)

// Format is the Protobuf format. Set exactly one of Registry, Descriptors and Type.
type Format struct {
	// Registry selects Confluent's wire format, in which each message starts with a schema id.
	Registry *registry.Client
	Subject  string // defaults to TOPIC-value or TOPIC-key
	Create   bool   // a sink registers its own schema instead of using the latest

	// Descriptors is the path of a FileDescriptorSet that includes its imports, as protoc writes it. It
	// is used for messages without a header.
	Descriptors string
	Message     string // fully qualified type name; optional if the schema has only one

	// Type is the descriptor of a generated message, instead of Descriptors.
	Type protoreflect.MessageDescriptor
}

// Validate implements formats.Format.
func (f Format) Validate() error {
	n := 0
	for _, set := range []bool{f.Registry != nil, f.Descriptors != "", f.Type != nil} {
		if set {
			n++
		}
	}
	var errs []error
	if n != 1 {
		errs = append(errs, errors.New("protobuf needs either a schema registry or a file of descriptors, "+
			"which protoc --include_imports --descriptor_set_out=FILE writes"))
	}
	if f.Registry != nil {
		errs = append(errs, f.Registry.Validate())
	} else if f.Subject != "" || f.Create {
		errs = append(errs, errors.New("protobuf has a subject or create, which need a schema registry"))
	}
	return base.WithKind(base.Invalid, errors.Join(errs...))
}

func (f Format) subject(t formats.Topic) string { return schemas.Subject(f.Subject, t) }

// message returns the configured message type, and its schema id if it comes from a registry.
func (f Format) message(ctx context.Context, t formats.Topic) (protoreflect.MessageDescriptor, int, error) {
	switch {
	case f.Type != nil:
		return f.Type, 0, nil
	case f.Registry == nil:
		d, err := f.fromFile()
		return d, 0, base.WithKind(base.Invalid, err)
	}
	r, err := f.Registry.Latest(ctx, f.subject(t))
	if errors.Is(err, registry.ErrNotFound) {
		err = fmt.Errorf("%w: the subject is named after the topic unless you set Subject (subject in a job file)", err)
	}
	if err != nil {
		return nil, 0, err
	}
	file, err := f.registered(ctx, r.ID)
	if err != nil {
		return nil, 0, invalidIfBad(err)
	}
	d, err := f.choose(allMessages(file))
	return d, r.ID, base.WithKind(base.Invalid, err)
}

// invalidIfBad marks an unusable schema as Invalid. Transport errors keep their kind.
func invalidIfBad(err error) error {
	if formats.AsBad(err) != nil {
		return base.WithKind(base.Invalid, err)
	}
	return err
}

// choose returns the type named by Message, or else the only top-level type.
func (f Format) choose(all []protoreflect.MessageDescriptor) (protoreflect.MessageDescriptor, error) {
	var names []string
	var outer []protoreflect.MessageDescriptor
	for _, d := range all {
		if string(d.FullName()) == f.Message {
			return d, nil
		}
		names = append(names, string(d.FullName()))
		if _, ok := d.Parent().(protoreflect.FileDescriptor); ok {
			outer = append(outer, d)
		}
	}
	if f.Message == "" && len(outer) == 1 {
		return outer[0], nil
	}
	return nil, fmt.Errorf("set Message (message in a job file) to one of the Protobuf messages %s",
		strings.Join(names, ", "))
}

// Describe implements formats.Format.
func (f Format) Describe(ctx context.Context, t formats.Topic) (*arrow.Schema, error) {
	if t.Columns != nil {
		f.Registry.Probe(ctx, f.subject(t))
		return batch.NormalizeSchema(t.Columns), nil
	}
	d, _, err := f.message(ctx, t)
	if err != nil {
		return nil, err
	}
	return columnsOf(d), nil
}

func columnsOf(d protoreflect.MessageDescriptor) *arrow.Schema {
	fields := make([]arrow.Field, d.Fields().Len())
	for i := range fields {
		field := d.Fields().Get(i)
		fields[i] = arrow.Field{Name: string(field.Name()), Type: new(typeMapper).fieldType(field, 0), Nullable: true}
	}
	return arrow.NewSchema(fields, nil)
}

// NewDecoder implements formats.Format.
func (f Format) NewDecoder(ctx context.Context, t formats.Topic, columns []formats.Column) (formats.Decoder, error) {
	d := &decoder{format: f, topic: t, columns: columns, Plans: schemas.Plans[*plan]{}}
	if f.Registry != nil {
		return d, nil
	}
	m, _, err := f.message(ctx, t)
	if err != nil {
		return nil, err
	}
	d.only, err = d.Get(nil, func(int) (*plan, error) {
		return newPlan(m, columns, t)
	})
	return d, invalidIfBad(err)
}

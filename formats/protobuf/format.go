package protobuf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/internal/base"
)

// Format is the Protobuf format. Set exactly one of Registry, Descriptors and Type.
type Format struct {
	// Registry is for messages that start with a schema id: a *registry.Client or a *glue.Registry.
	Registry registry.Registry
	Subject  string // defaults to TOPIC-value, or in Glue to TOPIC; for keys, to TOPIC-key
	Create   bool   // a sink registers its own schema instead of using the latest

	// Descriptors is the path of a FileDescriptorSet that includes its imports, as protoc writes it. It
	// is used for messages without a header.
	Descriptors string
	Message     string // fully qualified type name; optional if one type contains all others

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

func (f Format) subject(t formats.Topic) string { return schemas.Subject(f.Registry, f.Subject, t) }

// SchemaUse implements formats.Registered.
func (f Format) SchemaUse(id formats.SchemaID) func() connectors.SchemaUse {
	if f.Registry == nil {
		return nil
	}
	return f.Registry.SchemaUse(id)
}

// KeyFormat implements formats.Registered.
func (f Format) KeyFormat() formats.Format {
	if f.Registry == nil {
		return nil
	}
	return Format{Registry: f.Registry}
}

// message returns the configured message type, and its schema id if it comes from a registry.
func (f Format) message(ctx context.Context, t formats.Topic) (
	m protoreflect.MessageDescriptor, id formats.SchemaID, err error) {
	switch {
	case f.Type != nil:
		return f.Type, id, nil
	case f.Registry == nil:
		m, err = f.fromFile(t)
		return m, id, base.WithKind(base.Invalid, err)
	}
	r, err := schemas.Latest(ctx, f.Registry, f.subject(t))
	if err != nil {
		return nil, id, err
	}
	file, err := f.registered(ctx, r.ID)
	if err != nil {
		return nil, id, schemas.InvalidIfBad(err)
	}
	m, err = f.choose(allMessages(file), t)
	return m, r.ID, base.WithKind(base.Invalid, err)
}

// errWhichType is wrapped by the error for a schema in which choose finds no type.
var errWhichType = errors.New("set format.protobuf.message to one of the Protobuf messages")

// choose returns the type named by Message. Its default is the only top-level type that no other
// contains, or the only one of those that has a declared column.
func (f Format) choose(all []protoreflect.MessageDescriptor, t formats.Topic) (protoreflect.MessageDescriptor, error) {
	var names []string
	var roots []protoreflect.MessageDescriptor
	for _, d := range all {
		if string(d.FullName()) == f.Message {
			return d, nil
		}
		names = append(names, string(d.FullName()))
		_, isOuter := d.Parent().(protoreflect.FileDescriptor)
		isPart := slices.ContainsFunc(all, func(other protoreflect.MessageDescriptor) bool {
			return reaches(other, d) && !reaches(d, other)
		})
		if isOuter && !isPart {
			roots = append(roots, d)
		}
	}
	if len(roots) > 1 && t.Columns != nil {
		roots = slices.DeleteFunc(roots, func(d protoreflect.MessageDescriptor) bool {
			return !slices.ContainsFunc(t.Columns.Fields(), func(c arrow.Field) bool {
				field, _ := fieldFor(d, c.Name, formats.IgnoresCase(c))
				return field != nil
			})
		})
	}
	if f.Message == "" && len(roots) == 1 {
		return roots[0], nil
	}
	return nil, fmt.Errorf("%w %s", errWhichType, strings.Join(names, ", "))
}

// Describe implements formats.Format.
func (f Format) Describe(ctx context.Context, t formats.Topic) (*arrow.Schema, error) {
	return schemas.Describe(ctx, t, func() (*arrow.Schema, connectors.Identity, error) {
		m, err := f.newest(ctx, t)
		if errors.Is(err, errWhichType) && t.ReadsAllTypes() && schemas.HasDeclaredFields(t) {
			return nil, connectors.Identity{}, nil
		}
		if err != nil {
			return nil, connectors.Identity{}, err
		}
		identity := connectors.Identity{Fields: fieldIdentities(m)}
		if f.Registry != nil && !t.ReadsAllTypes() {
			identity.Objects = []connectors.Object{schemas.TypeObject(f.subject(t), string(m.FullName()))}
		}
		return columnsOf(m), identity, nil
	})
}

// newest returns the newest version of a source's message type, which the latest schema may lack.
func (f Format) newest(ctx context.Context, t formats.Topic) (protoreflect.MessageDescriptor, error) {
	if f.Registry != nil {
		f.Message = cmp.Or(f.Message, schemas.RecordedType(t, f.subject(t)))
	}
	m, _, err := f.message(ctx, t)
	if !errors.Is(err, errWhichType) || f.Registry == nil || f.Message == "" {
		return m, err
	}
	versions, historyErr := f.history(ctx, t, protoreflect.FullName(f.Message))
	for _, v := range slices.Backward(versions) {
		if v.Schema != nil {
			return v.Schema, nil
		}
	}
	return nil, cmp.Or(historyErr, err)
}

// history returns a message type as each version of the topic's subject defines it.
func (f Format) history(ctx context.Context, t formats.Topic, name protoreflect.FullName) (history, error) {
	return schemas.History(ctx, f.Registry, f.subject(t),
		func(ctx context.Context, r registry.Schema) (protoreflect.MessageDescriptor, error) {
			file, err := f.registered(ctx, r.ID)
			if err != nil {
				return nil, err
			}
			for _, m := range allMessages(file) {
				if m.FullName() == name {
					return m, nil
				}
			}
			return nil, nil
		})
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
	d.only, err = d.Get(schemas.Writer{}, func() (*plan, error) { return newPlan(m, columns, newScope(m, t)) })
	return d, schemas.InvalidIfBad(err)
}

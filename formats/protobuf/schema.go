package protobuf

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	// Schemas import these files without bringing them along.
	_ "google.golang.org/protobuf/types/known/anypb"
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/emptypb"
	_ "google.golang.org/protobuf/types/known/fieldmaskpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"
	_ "google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/registry"
)

// fromFile loads the message type from a descriptor set.
func (f Format) fromFile() (protoreflect.MessageDescriptor, error) {
	b, err := os.ReadFile(f.Descriptors)
	if err != nil {
		return nil, fmt.Errorf("read the Protobuf descriptors: %w", err)
	}
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(b, &set); err != nil || len(set.File) == 0 {
		return nil, fmt.Errorf("%s has no Protobuf descriptors (%v): "+
			"write it with protoc --include_imports --descriptor_set_out=%s", f.Descriptors, err, f.Descriptors)
	}
	files := &protoregistry.Files{}
	var main protoreflect.FileDescriptor // the last one, because protoc writes imports first
	for _, file := range set.File {
		if main, err = newFile(file, files); err != nil {
			return nil, fmt.Errorf("read the Protobuf descriptors in %s: %w", f.Descriptors, err)
		}
	}
	if f.Message != "" {
		if d, err := files.FindDescriptorByName(protoreflect.FullName(f.Message)); err == nil {
			if m, ok := d.(protoreflect.MessageDescriptor); ok {
				return m, nil
			}
		}
	}
	return f.choose(allMessages(main))
}

// registered loads a registered schema. An unusable schema is a *formats.Bad.
func (f Format) registered(ctx context.Context, id int) (protoreflect.FileDescriptor, error) {
	return f.load(ctx, id, fmt.Sprintf("schema-%d.proto", id), &protoregistry.Files{}, 0)
}

// load adds a schema to files under its import path.
func (f Format) load(ctx context.Context, id int, name string, files *protoregistry.Files, depth int) (
	protoreflect.FileDescriptor, error) {
	r, err := f.Registry.Serialized(ctx, id)
	if err != nil {
		return nil, err
	}
	if r.Type != registry.Protobuf {
		return nil, &formats.Bad{Reason: fmt.Sprintf("schema %d is of type %s, not Protobuf", id, r.Type)}
	}
	b, err := base64.StdEncoding.DecodeString(r.Text)
	var file descriptorpb.FileDescriptorProto
	if err == nil {
		err = proto.Unmarshal(b, &file)
	}
	if err != nil {
		return nil, &formats.Bad{
			Reason: fmt.Sprintf("the registry does not return schema %d as a descriptor", id),
			Remedy: "set descriptors instead of registry",
		}
	}
	// Imports must be registered before the file that uses them.
	for _, ref := range r.References {
		if _, err := files.FindFileByPath(ref.Name); err == nil {
			continue
		}
		// A file is registered only after its imports, so the check above cannot stop an import
		// cycle.
		if depth > maxDepth {
			return nil, &formats.Bad{Reason: fmt.Sprintf("schema %d has too many levels of references", id)}
		}
		other, err := f.Registry.Version(ctx, ref.Subject, ref.Version)
		if err != nil {
			return nil, err
		}
		if _, err := f.load(ctx, other.ID, ref.Name, files, depth+1); err != nil {
			return nil, err
		}
	}
	// Importers find the file by the name in their reference, which may differ from its own.
	file.Name = &name
	d, err := newFile(&file, files)
	if err != nil {
		return nil, &formats.Bad{Reason: fmt.Sprintf("schema %d is not valid: %v", id, err)}
	}
	return d, nil
}

// newFile links and registers a file. Many imports only supply field options, so a missing import
// is an error only if a column needs it; see unresolved.
func newFile(file *descriptorpb.FileDescriptorProto, files *protoregistry.Files) (protoreflect.FileDescriptor, error) {
	d, err := protodesc.FileOptions{AllowUnresolvable: true}.New(file, resolver{files})
	if err != nil {
		return nil, err
	}
	return d, files.RegisterFile(d)
}

// unresolved returns an undefined message type reachable from m, or nil.
func unresolved(m protoreflect.MessageDescriptor, seen map[protoreflect.FullName]bool) protoreflect.MessageDescriptor {
	if m == nil || seen[m.FullName()] {
		return nil
	}
	if m.IsPlaceholder() {
		return m
	}
	seen[m.FullName()] = true
	for i := range m.Fields().Len() {
		if d := unresolved(m.Fields().Get(i).Message(), seen); d != nil {
			return d
		}
	}
	return nil
}

// resolver falls back to the well-known types.
type resolver struct{ files *protoregistry.Files }

// FindFileByPath implements protodesc.Resolver.
func (r resolver) FindFileByPath(path string) (protoreflect.FileDescriptor, error) {
	if d, err := r.files.FindFileByPath(path); err == nil {
		return d, nil
	}
	return protoregistry.GlobalFiles.FindFileByPath(path)
}

// FindDescriptorByName implements protodesc.Resolver.
func (r resolver) FindDescriptorByName(name protoreflect.FullName) (protoreflect.Descriptor, error) {
	if d, err := r.files.FindDescriptorByName(name); err == nil {
		return d, nil
	}
	return protoregistry.GlobalFiles.FindDescriptorByName(name)
}

// allMessages returns a file's message types, including nested types.
func allMessages(parent interface {
	Messages() protoreflect.MessageDescriptors
}) (all []protoreflect.MessageDescriptor) {
	for i := range parent.Messages().Len() {
		if m := parent.Messages().Get(i); !m.IsMapEntry() {
			all = append(append(all, m), allMessages(m)...)
		}
	}
	return all
}

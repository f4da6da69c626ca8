package schemas

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

// Subject returns the configured subject, or else the registry's default. The registry may be nil.
func Subject(r registry.Registry, configured string, t formats.Topic) string {
	switch {
	case configured != "":
		return configured
	case r == nil:
		return t.Name
	}
	return r.Subject(t)
}

// Latest returns the newest schema of a subject.
func Latest(ctx context.Context, r registry.Registry, subject string) (registry.Schema, error) {
	s, err := r.Latest(ctx, subject)
	if errors.Is(err, registry.ErrNotFound) {
		err = fmt.Errorf("%w: the subject is named after the topic unless you set the format's option subject", err)
	}
	return s, err
}

// SuggestCreate adds the remedy to a sink's error for a missing subject.
func SuggestCreate(err error) error {
	if errors.Is(err, registry.ErrNotFound) {
		return fmt.Errorf("%w; to register a schema for the columns, set the format's option create, as in "+
			"format.avro.create = true", err)
	}
	return err
}

// InvalidIfBad marks an unusable schema as Invalid. Transport errors keep their kind.
func InvalidIfBad(err error) error {
	if formats.AsBad(err) != nil {
		return base.WithKind(base.Invalid, err)
	}
	return err
}

// Version is one parsed version of a subject.
type Version[S any] struct {
	ID     formats.SchemaID
	Schema S
}

// History returns the versions of a subject from oldest to newest, or none if it does not exist. It
// omits those for which parse returns a *formats.Bad.
func History[S any](ctx context.Context, r registry.Registry, subject string,
	parse func(context.Context, registry.Schema) (S, error)) (history []Version[S], err error) {
	numbers, err := r.Versions(ctx, subject)
	if err != nil && !errors.Is(err, registry.ErrNotFound) {
		return nil, err
	}
	for _, n := range numbers {
		var parsed S
		s, err := r.Version(ctx, subject, n)
		if err == nil {
			parsed, err = parse(ctx, s)
		}
		if err == nil {
			history = append(history, Version[S]{s.ID, parsed})
		} else if formats.AsBad(err) == nil && !errors.Is(err, registry.ErrNotFound) {
			return nil, err
		}
	}
	return history, nil
}

// Removed returns an error as from connectors.Changed if a version before the writer's has a field
// that the writer's lacks, and that no later version has brought back.
func Removed[S any](history []Version[S], writer formats.SchemaID, column string, has func(S) bool) error {
	at := slices.IndexFunc(history, func(v Version[S]) bool { return v.ID == writer })
	in := func(v Version[S]) bool { return has(v.Schema) }
	if at < 0 || !slices.ContainsFunc(history[:at], in) || slices.ContainsFunc(history[at:], in) {
		return nil
	}
	return connectors.Changed(connectors.Dropped, fmt.Sprintf("column %q", column), "in schema "+writer.String())
}

// TypeObject returns the part of an identity that names the type of a subject's messages. The subject
// is part of the name because a pattern of topics has several.
func TypeObject(subject, name string) connectors.Object {
	return connectors.Object{Name: fmt.Sprintf("the message type of %q", subject), ID: name}
}

// RecordedType returns the name that was passed to TypeObject for a subject, or "".
func RecordedType(t formats.Topic, subject string) string {
	for _, o := range connectors.IdentityOf(t.Described).Objects {
		if o.Name == TypeObject(subject, "").Name {
			return o.ID
		}
	}
	return ""
}

// OtherType returns the error for a message that has another type than its source.
func OtherType(name, expected string) error {
	return &formats.Bad{
		Reason: fmt.Sprintf("it has the type %s, but the source reads %s", name, expected),
		Remedy: "to read all types, declare the text column " + formats.TypeColumn + ", and filter on it",
	}
}

// Describe implements formats.Format.Describe, given a function that returns the columns and the
// identity of the newest schema.
//
// The result keeps every recorded field, because a newer schema may remove a field from a stream of
// events. Declared columns need no schema, so the identity may have to wait for a later start.
//
// The identity is needed because names alone would turn a renamed field into nulls, and would
// accept a record of another type.
func Describe(ctx context.Context, t formats.Topic, newest func() (*arrow.Schema, connectors.Identity, error)) (
	*arrow.Schema, error) {
	declared := HasDeclaredFields(t)
	columns, now, err := newest()
	switch {
	case err == nil:
	case declared && errors.Is(err, registry.ErrNotFound):
		// Producers have not registered a schema yet, or use other subjects.
	case declared && connectors.IsTransient(err):
		dryrun.Problem(ctx, err)
	default:
		return nil, InvalidIfBad(err)
	}
	if declared {
		columns = batch.NormalizeSchema(t.Columns)
	} else if t.ReadsAllTypes() && !columns.HasField(formats.TypeColumn) {
		columns = arrow.NewSchema(append(columns.Fields(), TypeField), nil)
	}
	recorded := connectors.IdentityOf(t.Described)
	identity := connectors.Identity{Objects: now.Objects, Fields: recorded.Fields}
	for _, f := range now.Fields {
		if _, known := recorded.IDOf(f.Path...); !known {
			identity.Fields = append(identity.Fields, f)
		}
	}
	return connectors.WithIdentity(columns, identity), nil
}

// TypeField is formats.TypeColumn with its type.
var TypeField = arrow.Field{Name: formats.TypeColumn, Type: types.String, Nullable: true}

// HasDeclaredFields reports whether the user has declared any column besides formats.TypeColumn.
func HasDeclaredFields(t formats.Topic) bool {
	return t.Columns != nil && (!t.ReadsAllTypes() || t.Columns.NumFields() > 1)
}

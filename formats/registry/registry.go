package registry

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// Registry stores the schemas of messages. [Client] and the Registry of package glue implement it.
//
// Implementations are safe for concurrent use, and cache what is immutable. Their errors are of kind
// Retry if they are known to be transient. A missing schema matches ErrNotFound.
type Registry interface {
	// Validate reports all invalid options. It does no I/O.
	Validate() error
	// Subject returns the name under which the registry's own serializers keep a topic's schemas.
	Subject(formats.Topic) string
	// ByID returns the schema with the given id. An id from another kind of registry is a *formats.Bad.
	ByID(context.Context, formats.SchemaID) (Schema, error)
	// Serialized is like ByID, but may return a Protobuf schema as a base64 file descriptor.
	Serialized(context.Context, formats.SchemaID) (Schema, error)
	// SchemaUse returns nil if the schema has not been looked up, or if its id can never be reused. It does
	// no I/O. Otherwise, each call of the result describes the use of the cached schema up to that moment.
	SchemaUse(formats.SchemaID) func() connectors.SchemaUse
	// Versions returns a subject's version numbers in ascending order. Some may have been deleted.
	Versions(ctx context.Context, subject string) ([]int, error)
	// Version returns one version of a subject.
	Version(ctx context.Context, subject string, version int) (Schema, error)
	// Latest returns the newest version of a subject.
	Latest(ctx context.Context, subject string) (Schema, error)
	// Register adds a schema to a subject and returns the schema's id. It is idempotent.
	Register(ctx context.Context, subject string, s Schema) (formats.SchemaID, error)
}

// Schema languages.
const (
	Avro     = sr.TypeAvro
	Protobuf = sr.TypeProtobuf
	JSON     = sr.TypeJSON
)

// Language is one of Avro, Protobuf and JSON.
type Language = sr.SchemaType

// Schema is a registered schema.
type Schema struct {
	ID         formats.SchemaID
	Type       Language
	Text       string
	References []Reference
}

// Reference locates a schema's dependency: a named type in Avro, or an imported file in Protobuf.
type Reference = sr.SchemaReference

// ErrNotFound matches the error for an unknown subject, version or id.
var ErrNotFound = errors.New("not found in the schema registry")

// NotFound returns an error with the text of err that matches ErrNotFound.
func NotFound(err error) error { return notFound{err} }

type notFound struct{ error }

func (e notFound) Unwrap() error { return e.error }

func (notFound) Is(target error) bool { return target == ErrNotFound }

// ErrNeedsGlue is the error for a message with AWS Glue's header in a format without that registry.
var ErrNeedsGlue = &formats.Bad{
	Reason: "it has the header of AWS Glue's schema registry, but the format lacks the option glue",
	Remedy: "set the format's option glue to the registry's name, in place of any other registry or schema, as in " +
		"format.avro.glue = 'default-registry'",
}

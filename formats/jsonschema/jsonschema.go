// Package jsonschema connects the JSON format to a schema registry.
//
//	formats.JSON{Schema: jsonschema.Registered{Registry: &glue.Registry{Name: "shop"}}}
//
// A source takes its columns from the properties of the subject's latest schema. A sink starts each
// message with the id of that schema, or of one that it registers.
//
// This is not a validator. A sink checks names, types and nulls against the schema, but not
// constraints such as pattern, enum or minimum. Reading needs no schema, so formats.JSON skips the
// header by itself.
package jsonschema

import (
	"context"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/internal/base"
)

// Registered is a formats.JSONSchema in a registry.
type Registered struct {
	Registry registry.Registry // a *registry.Client or a *glue.Registry
	Subject  string            // defaults to TOPIC-value, or in Glue to TOPIC; for keys, to TOPIC-key
	Create   bool              // a sink registers its own schema instead of using the latest
}

// Validate implements formats.JSONSchema.
func (r Registered) Validate() error {
	if r.Registry == nil {
		return base.WithKind(base.Invalid, errors.New("json has a subject or create, which need a schema registry"))
	}
	return r.Registry.Validate()
}

func (r Registered) subject(t formats.Topic) string { return schemas.Subject(r.Registry, r.Subject, t) }

// latest returns the subject's newest schema and its id.
func (r Registered) latest(ctx context.Context, t formats.Topic) (*node, formats.SchemaID, error) {
	s, err := schemas.Latest(ctx, r.Registry, r.subject(t))
	if err != nil {
		return nil, s.ID, err
	}
	if s.Type != registry.JSON {
		return nil, s.ID, base.WithKind(base.Invalid, fmt.Errorf("schema %s is of type %s, not JSON", s.ID, s.Type))
	}
	root, err := parse(s.Text)
	if err != nil {
		return nil, s.ID, base.WithKind(base.Invalid, fmt.Errorf("schema %s: %w", s.ID, err))
	}
	return root, s.ID, nil
}

// Describe implements formats.JSONSchema.
func (r Registered) Describe(ctx context.Context, t formats.Topic) (*arrow.Schema, error) {
	root, id, err := r.latest(ctx, t)
	if err != nil {
		return nil, err
	}
	if len(root.properties) == 0 {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("the JSON schema %s has no properties: declare the "+
			"table's columns", id))
	}
	return arrow.NewSchema(root.fields(), nil), nil
}

// NewEncoder implements formats.JSONSchema.
func (r Registered) NewEncoder(ctx context.Context, t formats.Topic, rows *arrow.Schema) (formats.Encoder, error) {
	var err error
	e := &encoder{root: &node{}} // a generated schema accepts all rows
	if r.Create {
		schema := registry.Schema{Type: registry.JSON, Text: generate(rows, t.Lossless)}
		e.id, err = r.Registry.Register(ctx, r.subject(t), schema)
	} else {
		e.root, e.id, err = r.latest(ctx, t)
	}
	if err != nil {
		return nil, schemas.SuggestCreate(err)
	}
	if err := e.root.checkFields(rows.Fields()); err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("the JSON schema of %s: %w", r.subject(t), err))
	}
	e.plain, err = formats.JSON{}.NewEncoder(ctx, t, rows)
	return e, err
}

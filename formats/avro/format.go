package avro

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/internal/base"
)

// Format is the Avro format. Set exactly one of Registry, Schema and SchemaFile.
type Format struct {
	// Registry is for messages that start with a schema id: a *registry.Client or a *glue.Registry.
	Registry registry.Registry
	Subject  string // defaults to TOPIC-value, or in Glue to TOPIC; for keys, to TOPIC-key
	Create   bool   // a sink registers its own schema instead of using the latest

	// Schema is the JSON schema of messages without a header.
	Schema     string
	SchemaFile string // like Schema, but read from a file

	parsed *schema // replaces Schema for the records of a container file
}

// Validate implements formats.Format.
func (f Format) Validate() error {
	n := 0
	for _, set := range []bool{f.Registry != nil, f.Schema != "", f.SchemaFile != ""} {
		if set {
			n++
		}
	}
	var errs []error
	if n != 1 {
		errs = append(errs, errors.New("avro needs either a schema registry, a schema or a schema file"))
	}
	if f.Registry != nil {
		errs = append(errs, f.Registry.Validate())
	} else if f.Subject != "" || f.Create {
		errs = append(errs, errors.New("avro has a subject or create, which need a schema registry"))
	}
	if f.Schema != "" {
		_, err := parse(f.Schema)
		errs = append(errs, err)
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

// latest returns the configured schema, or the subject's newest schema and its id.
func (f Format) latest(ctx context.Context, t formats.Topic) (s *schema, id formats.SchemaID, err error) {
	if f.Registry == nil {
		s, err = f.configured()
		return s, id, err
	}
	r, err := schemas.Latest(ctx, f.Registry, f.subject(t))
	if err == nil {
		s, err = f.load(ctx, r)
	}
	return s, r.ID, schemas.InvalidIfBad(err)
}

// history returns the versions of the topic's subject.
func (f Format) history(ctx context.Context, t formats.Topic) (history, error) {
	return schemas.History(ctx, f.Registry, f.subject(t), f.load)
}

func (f Format) configured() (*schema, error) {
	if f.parsed != nil {
		return f.parsed, nil
	}
	text := f.Schema
	if f.SchemaFile != "" {
		b, err := os.ReadFile(f.SchemaFile)
		if err != nil {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("read the Avro schema: %w", err))
		}
		text = string(b)
	}
	s, err := parse(text)
	return s, base.WithKind(base.Invalid, err)
}

// load parses a registered schema and its references. An unusable schema is a *formats.Bad.
func (f Format) load(ctx context.Context, r registry.Schema) (*schema, error) {
	if r.Type != registry.Avro {
		return nil, &formats.Bad{Reason: fmt.Sprintf("schema %s is of type %s, not Avro", r.ID, r.Type)}
	}
	others, err := f.references(ctx, r, map[string]bool{})
	if err != nil {
		return nil, err
	}
	s, err := parse(r.Text, others...)
	if err != nil {
		return nil, &formats.Bad{Reason: err.Error()}
	}
	return s, nil
}

// references returns a schema's transitive references in dependency order.
func (f Format) references(ctx context.Context, r registry.Schema, seen map[string]bool) (
	definitions []string, err error) {
	for _, ref := range r.References {
		if seen[ref.Name] {
			continue
		}
		seen[ref.Name] = true
		other, err := f.Registry.Version(ctx, ref.Subject, ref.Version)
		if err != nil {
			return nil, err
		}
		more, err := f.references(ctx, other, seen)
		if err != nil {
			return nil, err
		}
		definitions = append(append(definitions, more...), other.Text)
	}
	return definitions, nil
}

// Describe implements formats.Format.
func (f Format) Describe(ctx context.Context, t formats.Topic) (*arrow.Schema, error) {
	return schemas.Describe(ctx, t, func() (*arrow.Schema, connectors.Identity, error) {
		s, err := f.newest(ctx, t)
		if err != nil {
			return nil, connectors.Identity{}, err
		}
		identity := identityOf(s, f.subject(t), t)
		if f.Registry == nil { // the messages do not name their type, so the user may rename it
			identity.Objects = nil
		}
		return columnsFor(s, t), identity, nil
	})
}

// newest returns the newest schema that has the recorded type, or else the latest.
func (f Format) newest(ctx context.Context, t formats.Topic) (*schema, error) {
	s, _, err := f.latest(ctx, t)
	expected := schemas.RecordedType(t, f.subject(t))
	if err != nil || expected == "" || f.Registry == nil || s.hasRecord(expected, nil) {
		return s, err
	}
	versions, err := f.history(ctx, t)
	for _, v := range versions {
		if v.Schema.hasRecord(expected, versions) {
			s = v.Schema
		}
	}
	return s, err
}

// NewDecoder implements formats.Format.
func (f Format) NewDecoder(_ context.Context, t formats.Topic, columns []formats.Column) (formats.Decoder, error) {
	d := &decoder{format: f, topic: t, columns: columns, Plans: schemas.Plans[*plan]{}}
	if f.Registry != nil {
		return d, nil
	}
	s, err := f.configured()
	if err != nil {
		return nil, err
	}
	d.only, err = d.Get(schemas.Writer{}, func() (*plan, error) { return newResolver(t).rootPlan(s, columns) })
	return d, base.WithKind(base.Invalid, err)
}

// NewEncoder implements formats.Format.
func (f Format) NewEncoder(ctx context.Context, t formats.Topic, rows *arrow.Schema) (formats.Encoder, error) {
	var err error
	e := &encoder{header: f.Registry != nil}
	if f.Create {
		e.s, e.id, err = f.register(ctx, t, rows)
	} else {
		e.s, e.id, err = f.latest(ctx, t)
	}
	if err != nil {
		return nil, schemas.SuggestCreate(err)
	}
	if rows.NumFields() == 1 {
		e.s = e.s.asRecord(rows.Field(0).Name)
	}
	if e.s.kind != record {
		return nil, base.WithKind(base.Invalid,
			fmt.Errorf("the Avro schema of %s is %s, which does not hold %d columns", f.subject(t), e.s, rows.NumFields()))
	}
	return e, checkWritable(e.s, rows)
}

// register registers a schema for rows. A new field without a default is not backward compatible,
// so if the registry rejects a value schema, all its fields are made optional.
func (f Format) register(ctx context.Context, t formats.Topic, rows *arrow.Schema) (
	s *schema, id formats.SchemaID, err error) {
	for _, column := range rows.Fields() {
		if t.Lossless && !validName.MatchString(column.Name) {
			return nil, id, base.WithKind(base.Invalid, fmt.Errorf("an Avro name has only ASCII letters, digits and "+
				"underscores, and no digit first: rename column %q, or use another format", column.Name))
		}
	}
	text := (&generator{wide: t.Lossless}).schemaText(t, rows)
	if s, err = parse(text); err != nil {
		return nil, id, err
	}
	id, err = f.Registry.Register(ctx, f.subject(t), registry.Schema{Type: registry.Avro, Text: text})
	fields, required := rows.Fields(), false
	for i := range fields {
		required, fields[i].Nullable = required || !fields[i].Nullable, true
	}
	if base.KindOf(err) == base.Invalid && required && !t.Key {
		return f.register(ctx, t, arrow.NewSchema(fields, nil))
	}
	return s, id, err
}

// checkWritable finds type mismatches before the job starts.
func checkWritable(s *schema, rows *arrow.Schema) error {
	none := array.NewRecordBuilder(memory.DefaultAllocator, rows)
	defer none.Release()
	empty := none.NewRecordBatch()
	defer empty.Release()
	_, err := writersOf(s, rows.Fields(), empty.Columns())
	return base.WithKind(base.Invalid, err)
}

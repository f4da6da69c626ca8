package debezium

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
)

// TimeColumn is a timestamp with the time of the change in the database, from source.ts_ms. A source
// has it only if it is declared.
const TimeColumn = "_source_time"

// Options describe the changes of one table.
type Options struct {
	Format    formats.Format // of the values: JSON or a BinaryFormat, or any format with Upserts
	KeyFormat formats.Format // of the record keys; nil: detected
	Key       []string       // the columns that identify a row
	Upserts   bool           // values are rows instead of change events
	// Encodings resolves ambiguous values in messages without a schema, by column. It has s, ms, us
	// or ns for timestamps and times, and base64 or string for decimals.
	Encodings map[string]string
}

// String describes the options that cannot change while a job keeps its state.
func (o Options) String() string {
	if o.Upserts {
		return "upserts by " + strings.Join(o.Key, ", ")
	}
	return "Debezium events by " + strings.Join(o.Key, ", ")
}

func (o Options) isJSON() bool {
	_, ok := o.Format.(formats.JSON)
	return ok
}

// keySchema returns the key's columns in the order of Key.
func (o Options) keySchema(columns []formats.Column) *arrow.Schema {
	fields := make([]arrow.Field, len(o.Key))
	for _, c := range columns {
		fields[slices.Index(o.Key, c.Name)] = c.Field
	}
	return arrow.NewSchema(fields, nil)
}

func (o Options) validate(req connectors.DescribeRequest) error {
	var errs []error
	if len(o.Key) == 0 || len(slices.Compact(slices.Sorted(slices.Values(o.Key)))) < len(o.Key) {
		errs = append(errs, errors.New("the key must list each column of the table's primary key once, as in "+
			"PRIMARY KEY (id)"))
	}
	if _, binary := o.Format.(BinaryFormat); !o.Upserts && !binary && !o.isJSON() {
		errs = append(errs, errors.New("debezium needs the format json or avro"))
	}
	if req.Lookup {
		errs = append(errs, errors.New("a stream of changes cannot be a lookup table: use a join"))
	}
	for _, name := range slices.Sorted(maps.Keys(o.Encodings)) {
		if e := o.Encodings[name]; units[e] == 0 && e != asBase64 && e != asString {
			errs = append(errs,
				fmt.Errorf("column %q has the unknown encoding %q: use s, ms, us, ns, base64 or string", name, e))
		}
	}
	return base.WithKind(base.Invalid, errors.Join(errs...))
}

// Sampler passes some of a source's records to observe, which does not retain them.
type Sampler func(observe func(Record)) error

// ErrNoSample is returned by a Sampler whose source may have records, but cannot look ahead.
var ErrNoSample = errors.New("the source cannot be sampled")

// Describe returns the schema of a source of change events. The table's columns are t.Columns, or
// else the run's columns, or else derived from the format's schema or from a sample. The connector's
// metadata columns follow. If there is nothing to sample, the error wraps connectors.ErrNoInput.
func (o Options) Describe(ctx context.Context, req connectors.DescribeRequest, t formats.Topic, metadata []arrow.Field,
	sampler Sampler) (*arrow.Schema, error) {
	if err := o.validate(req); err != nil {
		return nil, err
	}
	var fields []arrow.Field
	if t.Columns != nil {
		fields = formats.Marked(batch.NormalizeSchema(t.Columns), t.Columns).Fields()
	}
	if i := indexOf(fields, TimeColumn); i >= 0 {
		metadata = append(slices.Clip(metadata), arrow.Field{Name: TimeColumn, Type: types.TimestampTZ})
		fields = slices.Delete(fields, i, i+1)
	}
	var encodings map[string]string
	var identity connectors.Identity
	var err error
	events := &presence{reader: newEventReader(o.Format, t, nil), byTable: map[uint32][]eventColumns{}}
	resumed := false
	if req.Known != nil && req.Known.Schema != nil {
		_, resumed = connectors.ChangeKey(req.Known.Schema)
	}
	if req.ColumnsOnly && len(fields) > 0 { // a sample would decide nothing else
		sampler = func(func(Record)) error { return ErrNoSample }
	}
	isNew, sampled := !resumed, false
	sample := func(observe func(Record)) error {
		sampled = true
		err := sampler(func(r Record) {
			observe(r)
			if !o.Upserts {
				events.observe(ctx, r)
			}
		})
		if errors.Is(err, ErrNoSample) {
			isNew, err = false, nil
		}
		return cmp.Or(err, events.err)
	}
	switch {
	case resumed:
		identity = connectors.IdentityOf(req.Known.Schema)
		encodings = connectors.Encodings(req.Known.Schema)
		if len(fields) == 0 {
			fields = req.Known.Schema.Fields()
		}
	case o.isJSON():
		fields, encodings, err = o.infer(ctx, req, t, fields, sample)
	case len(fields) == 0:
		if t.Columns, err = o.registered(ctx, formats.Topic{Name: t.Name}); err == nil {
			fields = t.Columns.Fields()
		}
	}
	if err != nil {
		return nil, err
	}
	fields = slices.DeleteFunc(fields, func(f arrow.Field) bool { return indexOf(metadata, f.Name) >= 0 })
	if _, registered := o.Format.(formats.Registered); o.Upserts && registered {
		t.Columns = arrow.NewSchema(fields, nil)
		described, err := o.Format.Describe(ctx, t)
		if err != nil {
			return nil, err
		}
		identity = connectors.IdentityOf(described)
	}
	if !o.Upserts {
		unrecorded := slices.ContainsFunc(fields, func(f arrow.Field) bool {
			_, ok := identity.IDOf(f.Name)
			return !ok
		})
		if unrecorded && !sampled {
			if err := sample(func(Record) {}); err != nil {
				return nil, err
			}
		}
		identity = events.identity(identity, fields, isNew)
	}
	fields = append(fields, metadata...)
	if err := o.checkColumns(fields); err != nil {
		return nil, base.WithKind(base.Invalid, err)
	}
	for i := range fields {
		fields[i].Metadata = arrow.Metadata{}
		fields[i].Nullable = true // deletes and truncations have no values
	}
	schema := connectors.WithEncodings(connectors.ChangeSchema(fields, o.Key), encodings)
	return connectors.WithIdentity(schema, identity), nil
}

// registered returns the columns from the format's own schema.
func (o Options) registered(ctx context.Context, t formats.Topic) (*arrow.Schema, error) {
	if o.Upserts {
		return o.Format.Describe(ctx, t)
	}
	schema, err := o.Format.(BinaryFormat).ConnectSchema(ctx, t)
	if err != nil {
		return nil, err
	}
	return schema.Table()
}

func (o Options) checkColumns(fields []arrow.Field) error {
	var names []string
	for _, f := range fields {
		names = append(names, f.Name)
	}
	for _, name := range slices.Concat(o.Key, slices.Sorted(maps.Keys(o.Encodings))) {
		if !slices.Contains(names, name) || name == TimeColumn {
			return fmt.Errorf("key or encodings names %q, but the table's columns are %s%s", name,
				cmp.Or(strings.Join(names, ", "), "unknown"), base.DidYouMean(name, names))
		}
	}
	return nil
}

func indexOf(fields []arrow.Field, name string) int {
	return slices.IndexFunc(fields, func(f arrow.Field) bool { return f.Name == name })
}

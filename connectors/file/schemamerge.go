package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/conform"
)

// missingColumnsError lists columns that a Parquet or Arrow file lacks or stores with the null
// type.
type missingColumnsError struct {
	path   string
	fields []arrow.Field
}

func (e *missingColumnsError) Error() string {
	return fmt.Sprintf("read %s: it has no column %q of type %s",
		e.path, e.fields[0].Name, types.Name(e.fields[0].Type))
}

// checkColumns returns a missingColumnsError unless the file schema has all wanted columns.
func checkColumns(path string, wanted, has *arrow.Schema) error {
	e := &missingColumnsError{path: path}
	for _, f := range wanted.Fields() {
		at, _, err := conform.Find(f, has)
		if err != nil {
			return invalidf("read %s: %v", path, err)
		}
		if at < 0 || (has.Field(at).Type.ID() == arrow.NULL && f.Type.ID() != arrow.STRING) {
			e.fields = append(e.fields, f)
		}
	}
	if e.fields == nil {
		return nil
	}
	return sabot.WithKind(sabot.Invalid, e)
}

// openPresent opens a file for the columns that it has, and returns the absent columns. A file with
// none of the source's columns probably does not belong to the source, so it is an error.
func (s Source) openPresent(ctx context.Context, req connectors.OpenRequest, schema *arrow.Schema,
	split connectors.Split,
	at connectors.Position) (r *guardedReader, absent []arrow.Field, err error) {
	r, err = s.openColumns(ctx, req, schema, split, at)
	var lacks *missingColumnsError
	if !errors.As(err, &lacks) {
		return r, nil, err
	}
	own := slices.DeleteFunc(schema.Fields(), func(f arrow.Field) bool {
		return slices.ContainsFunc(lacks.fields, func(x arrow.Field) bool { return x.Name == f.Name })
	})
	if len(own) == 0 { // a reader needs a column to count the rows
		any, other := s.anyColumn(ctx, string(split.ID), req.Columns)
		if other != nil {
			return r, nil, err
		}
		own = any.Fields()
	}
	r, err = s.openColumns(ctx, req, arrow.NewSchema(own, nil), split, at)
	return r, lacks.fields, err
}

// nullColumns returns n rows of columns without values.
func nullColumns(fields []arrow.Field, n int) map[string]arrow.Array {
	out := map[string]arrow.Array{}
	for _, f := range fields {
		out[f.Name] = batch.Nulls(f.Type, n)
	}
	return out
}

// mergeSchemas unions the file schemas by column name. Every file must have all flat columns of
// the first file. conform.Merge combines the types, and the null type is compatible with any type.
func (s Source) mergeSchemas(files []connectors.Split, schemas []*arrow.Schema) (*arrow.Schema, error) {
	var fields []arrow.Field
	from := map[string]string{} // the file that determined each column's type
	for i, schema := range schemas {
		file := string(files[i].ID)
		if f, _ := formatOf(file, s.Format); i > 0 && f != Avro { // Avro schemas may drop fields
			if err := hasAll(string(files[0].ID), schemas[0], file, schema); err != nil {
				return nil, err
			}
		}
		for k, f := range fields {
			fields[k].Nullable = f.Nullable || !schema.HasField(f.Name)
		}
		for _, f := range schema.Fields() {
			k := slices.IndexFunc(fields, func(x arrow.Field) bool { return x.Name == f.Name })
			switch {
			case k < 0:
				// The earlier files lack this column, so their rows need nulls.
				f.Nullable = f.Nullable || i > 0
				fields, from[f.Name] = append(fields, f), file
			case fields[k].Type.ID() == arrow.NULL:
				f.Nullable = true
				fields[k], from[f.Name] = f, file
			case f.Type.ID() == arrow.NULL:
				fields[k].Nullable = true
			// A conflict with an unsupported type is tolerated, because the job may never read the
			// column.
			case isFlat(f.Type) && conform.Merge(fields[k].Type, f.Type) == nil:
				return nil, invalidf("column %q is %s in %s and %s in %s; if the files are CSV or JSON lines, "+
					"declare the table's columns",
					f.Name, types.Name(fields[k].Type), from[f.Name], types.Name(f.Type), file)
			default:
				fields[k].Type = cmp.Or(conform.Merge(fields[k].Type, f.Type), fields[k].Type)
				fields[k].Nullable = fields[k].Nullable || f.Nullable
			}
		}
	}
	return batch.NormalizeSchema(arrow.NewSchema(fields, nil)), nil
}

func isFlat(t arrow.DataType) bool { return batch.Supported(t) && !types.IsNested(t) }

// hasAll checks that schema b has every flat column of schema a.
func hasAll(first string, a *arrow.Schema, other string, b *arrow.Schema) error {
	for _, f := range a.Fields() {
		if isFlat(f.Type) && !b.HasField(f.Name) {
			return lacksColumn(first, f.Name, other)
		}
	}
	return nil
}

// normalizeFileSchema normalizes a schema but preserves the null type, for mergeSchemas.
func normalizeFileSchema(schema *arrow.Schema) *arrow.Schema {
	fields := batch.NormalizeSchema(schema).Fields()
	for i, f := range schema.Fields() {
		fields[i].Type = conform.Mergeable(f.Type)
	}
	return arrow.NewSchema(fields, nil)
}

func allNullable(schema *arrow.Schema) *arrow.Schema {
	fields := schema.Fields()
	for i := range fields {
		fields[i].Nullable = true
	}
	return arrow.NewSchema(fields, nil)
}

// overrideTypes replaces the merged types of some columns. A run keeps the nested types of its first
// start. A declaration applies where the file's type is open to interpretation, such as for JSON or
// intervals that are stored as text. It may also widen a number, or add a column.
func (s Source) overrideTypes(req connectors.DescribeRequest, merged *arrow.Schema) (*arrow.Schema, error) {
	declared, err := s.declared()
	if err != nil {
		return nil, err
	}
	fields, names := merged.Fields(), columnNames(merged)
	if err := s.respell(s.URL, names); err != nil {
		return nil, err
	}
	for i := range fields {
		fields[i].Name = names[i]
	}
	fields = req.Known.KeepTypes(fields, declared)
	for i, f := range fields {
		now := merged.Field(i).Type
		kept := !arrow.TypeEqual(now, f.Type) && !arrow.TypeEqual(now, batch.Canonical(f.Type))
		if req.Notice != nil && types.IsNested(now) && kept {
			req.Notice(fmt.Sprintf("Column %q keeps its type %s for this run, but the files now have %s. "+
				"To read a new field, declare the column and name the field in an operator.",
				f.Name, types.Name(f.Type), types.Name(now)))
		}
		if s.Schema == nil {
			continue
		}
		if d, ok := declared.FieldsByName(f.Name); ok && (conform.Declarable(f.Type, d[0].Type) || widens(f, d[0])) {
			fields[i].Type = d[0].Type
		}
	}
	if s.Schema != nil && s.Watch > 0 { // it learns of new columns in no other way
		for _, f := range s.withoutVirtual(declared).Fields() {
			if !slices.Contains(names, f.Name) {
				fields = append(fields, arrow.Field{Name: f.Name, Type: f.Type, Nullable: true})
			}
		}
	}
	return arrow.NewSchema(fields, nil), nil
}

// widens reports whether the declared type would also be chosen for files of both types.
func widens(stored, declared arrow.Field) bool {
	return types.IsNumeric(stored.Type) && types.IsNumeric(declared.Type) &&
		arrow.TypeEqual(conform.Merge(stored.Type, declared.Type), declared.Type)
}

// checkLike compares Like with the start of the first JSON file. A field that the records lack would
// otherwise be null without any sign.
func (s Source) checkLike(ctx context.Context, req connectors.DescribeRequest, first connectors.Split) error {
	path := string(first.ID)
	f, _ := formatOf(path, s.Format)
	if s.Like == nil || s.Schema != nil || req.Known != nil || (f != JSONL && f != JSON) || isStream(path) {
		return nil
	}
	sampled, err := s.infer(ctx, req, []*textFile{{path: path, format: f, size: min(first.Bytes, 4*sampleRangeBytes)}})
	if err == nil {
		sampled, err = s.withVirtual(path, sampled)
	}
	if err != nil {
		return nil // the reader reports problems with the file
	}
	const remedy = `correct the name with a json or sabot tag, or add the tag sabot:",optional"`
	misspelled, absent := structs.Unmatched(reflect.TypeOf(s.Like), sampled)
	if misspelled != nil {
		return invalidf("read %s: %s: %s", first.ID, strings.Join(misspelled, "; "), remedy)
	}
	if absent != nil && req.Notice != nil {
		req.Notice(fmt.Sprintf("In %s, %s: %s.", first.ID, strings.Join(absent, "; "), remedy))
	}
	return nil
}

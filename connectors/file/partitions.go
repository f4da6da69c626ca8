package file

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// isPartition reports whether a column comes from the names of folders.
func (s Source) isPartition(name string) bool {
	return s.Partitions != nil && s.Partitions.HasField(name)
}

// withoutPartitions returns the columns that the files themselves have.
func (s Source) withoutPartitions(schema *arrow.Schema) *arrow.Schema {
	if schema == nil || s.Partitions == nil {
		return schema
	}
	fields := slices.DeleteFunc(schema.Fields(), func(f arrow.Field) bool { return s.isPartition(f.Name) })
	return arrow.NewSchema(fields, nil)
}

// withPartitions adds the columns that come from folders to those of the files.
func (s Source) withPartitions(file string, schema *arrow.Schema) (*arrow.Schema, error) {
	if s.Partitions == nil {
		return schema, nil
	}
	fields := schema.Fields()
	for _, f := range s.Partitions.Fields() {
		if schema.HasField(f.Name) {
			return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("column %q is in %s as well as in the names of folders: "+
				"remove it from the partitions to read it from the files", f.Name, file))
		}
		if !batch.Supported(f.Type) {
			return nil, sabot.WithKind(sabot.Invalid,
				fmt.Errorf("partition %q has type %s, which cannot be read from the name of a folder", f.Name, f.Type))
		}
		f.Nullable = true
		fields = append(fields, f)
	}
	return batch.NormalizeSchema(arrow.NewSchema(fields, nil)), nil
}

// partitionsOf returns n rows of each column in schema that comes from the folders of a path. If a
// folder is missing or its value does not fit, the error is a *formats.Bad.
func (s Source) partitionsOf(path string, schema *arrow.Schema, n int) (map[string]arrow.Array, error) {
	columns := map[string]arrow.Array{}
	for _, f := range s.Partitions.Fields() {
		if i := schema.FieldIndices(f.Name); len(i) > 0 { // a run keeps the types of its first start
			f = schema.Field(i[0])
		}
		value, ok := partitionValue(path, f.Name)
		if !ok {
			return nil, &formats.Bad{
				Reason: fmt.Sprintf("%s is not in a folder %s=VALUE", path, f.Name),
				Column: f.Name,
				Remedy: fmt.Sprintf("move the file into such a folder, or remove %q from the partitions", f.Name),
			}
		}
		f.Nullable = true
		one := arrow.NewSchema([]arrow.Field{f}, nil)
		column, build := &formats.Columns(one)[0], batch.NewBuilder(one)
		for range n {
			appendValue := func() error { return formats.AppendText(build, column, value) }
			if value == nil {
				appendValue = func() error { return formats.AppendNull(build, column) }
			}
			if err := appendValue(); err != nil {
				bad := *formats.AsBad(err)
				bad.Reason = fmt.Sprintf("the folder of %s: %s", path, bad.Reason)
				bad.Remedy = fmt.Sprintf("rename the folder, or give partition %q another type", f.Name)
				return nil, &bad
			}
		}
		columns[f.Name] = build.Build()[0]
	}
	return columns, nil
}

// checkPartitions checks that every file lies in folders for all partitions.
func (s Source) checkPartitions(files []connectors.Split) error {
	if s.Partitions == nil {
		return nil
	}
	for _, f := range files {
		if _, err := s.partitionsOf(string(f.ID), s.Partitions, 1); err != nil {
			return sabot.WithKind(sabot.Invalid, fmt.Errorf("%w; %s", err, formats.AsBad(err).Remedy))
		}
	}
	return nil
}

// openPartitioned opens a file whose folders have columns.
func (s Source) openPartitioned(ctx context.Context, env connectors.Env, schema *arrow.Schema, split connectors.Split,
	at connectors.Position) (connectors.Reader, error) {
	columns, err := s.partitionsOf(string(split.ID), schema, 1)
	if bad := formats.AsBad(err); bad != nil {
		return &misplaced{path: string(split.ID), why: bad, read: at != ""}, nil
	}
	s.known = slices.DeleteFunc(slices.Clone(s.known), s.isPartition)
	own := s.withoutPartitions(schema)
	if own.NumFields() == 0 { // a reader needs a column to count the rows
		if own, err = s.anyColumn(ctx, withQuery(string(split.ID), s.URL), nil); err != nil {
			return nil, err
		}
		s.Schema, s.Like = nil, nil // a CSV file need not have it
	}
	r, absent, err := s.openSplit(ctx, env, own, split, at)
	if err != nil {
		return nil, err
	}
	maps.Copy(columns, nullColumns(absent, 1))
	more := func(n int) (map[string]arrow.Array, error) {
		columns, err := s.partitionsOf(string(split.ID), schema, n)
		if err == nil {
			maps.Copy(columns, nullColumns(absent, n))
		}
		return columns, err
	}
	return &partitioned{guardedReader: r, schema: schema, columns: columns, rows: 1, more: more}, nil
}

// anyColumn returns a column that every record of a file has. For text, whose records may be of any
// kind, this is a column that is always null. Unless among is nil, the column is one of them.
func (s Source) anyColumn(ctx context.Context, path string, among []string) (*arrow.Schema, error) {
	f, err := formatOf(path, s.Format)
	if err != nil {
		return nil, err
	}
	schema, err := s.schemaOf(ctx, path, f)
	if err != nil {
		return nil, err
	}
	if f == CSV || f == JSONL {
		return arrow.NewSchema([]arrow.Field{{Name: "\x00", Type: arrow.BinaryTypes.String, Nullable: true}}, nil), nil
	}
	for _, c := range batch.NormalizeSchema(schema).Fields() {
		if batch.Supported(c.Type) && (among == nil || slices.Contains(among, c.Name)) {
			return arrow.NewSchema([]arrow.Field{c}, nil), nil
		}
	}
	return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("read %s: it has no column of a type that jobs support", path))
}

// partitioned adds columns to the rows of a file: the columns of its folders, and the columns that the file lacks.
type partitioned struct {
	*guardedReader
	schema  *arrow.Schema
	columns map[string]arrow.Array // which it adds
	rows    int64                  // of these columns: as many as the largest chunk so far
	more    func(rows int) (map[string]arrow.Array, error)
}

// Read implements connectors.Reader.
func (r *partitioned) Read(ctx context.Context) (connectors.Chunk, error) {
	c, err := r.guardedReader.Read(ctx)
	if c.Rows == nil {
		return c, err
	}
	own, n := c.Rows, c.Rows.NumRows()
	defer own.Release()
	if n > r.rows {
		columns, err := r.more(int(n))
		if err != nil {
			return connectors.Chunk{}, err
		}
		r.release()
		r.columns, r.rows = columns, n
	}
	all := make([]arrow.Array, r.schema.NumFields())
	for i, f := range r.schema.Fields() {
		if column := r.columns[f.Name]; column != nil {
			all[i] = array.NewSlice(column, 0, n)
			defer all[i].Release()
			continue
		}
		all[i] = own.Column(own.Schema().FieldIndices(f.Name)[0])
	}
	c.Rows = array.NewRecordBatch(batch.SchemaOf(r.schema, all), all, n)
	return c, err
}

// Close implements connectors.Reader.
func (r *partitioned) Close() error {
	r.release()
	return r.guardedReader.Close()
}

func (r *partitioned) release() {
	for _, c := range r.columns {
		c.Release()
	}
	r.columns = nil
}

// misplacedPosition is the position after the dead letter of a misplaced file.
const misplacedPosition = "misplaced"

// misplaced reads a file that lacks a folder for a partition, or has one with an invalid value. The
// file becomes a single dead letter, so that the job goes on with the others.
type misplaced struct {
	path string
	why  *formats.Bad
	read bool
}

// Read implements connectors.Reader.
func (r *misplaced) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	if r.read {
		return connectors.Chunk{}, io.EOF
	}
	r.read = true
	bad := r.why.Record([]byte(r.path), "the whole file")
	return connectors.Chunk{Bad: []connectors.BadRecord{bad}, After: misplacedPosition, Done: 1}, nil
}

// Close implements connectors.Reader.
func (r *misplaced) Close() error { return nil }

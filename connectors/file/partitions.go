package file

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// isVirtual reports whether a column is a partition or metadata column, which files do not store.
func (s Source) isVirtual(name string) bool {
	return (s.Partitions != nil && s.Partitions.HasField(name)) || s.hasMetadata(name)
}

// withoutVirtual returns the columns stored in the files.
func (s Source) withoutVirtual(schema *arrow.Schema) *arrow.Schema {
	if schema == nil {
		return nil
	}
	fields := slices.DeleteFunc(schema.Fields(), func(f arrow.Field) bool { return s.isVirtual(f.Name) })
	if len(fields) == schema.NumFields() {
		return schema
	}
	return arrow.NewSchema(fields, new(schema.Metadata()))
}

// withVirtual appends the partition and metadata columns to a file schema.
func (s Source) withVirtual(file string, schema *arrow.Schema) (*arrow.Schema, error) {
	var virtual []arrow.Field
	if s.Partitions != nil {
		virtual = s.Partitions.Fields()
	}
	for _, f := range metadataColumns {
		if s.hasMetadata(f.Name) {
			virtual = append(virtual, f)
		}
	}
	if len(virtual) == 0 {
		return schema, nil
	}
	fields := schema.Fields()
	for _, f := range virtual {
		switch {
		case schema.HasField(f.Name) && s.hasMetadata(f.Name):
			return nil, invalidf("column %q is in %s and also a metadata column: to read it from the files, "+
				"neither declare it nor set metadata", f.Name, file)
		case schema.HasField(f.Name):
			return nil, invalidf("column %q is in %s and also a partition column: "+
				"remove it from the partitions to read it from the files", f.Name, file)
		case !isFlat(f.Type):
			return nil, invalidf("partition %q has type %s, which cannot be read from a folder name",
				f.Name, types.Name(f.Type))
		}
		f.Nullable = true
		fields = append(fields, f)
	}
	return connectors.KeepAnnotations(batch.NormalizeSchema(arrow.NewSchema(fields, nil)), schema), nil
}

// partitionsOf returns the partition values of a path as constant columns of n rows. If a value is
// missing or cannot be parsed, the error is a *formats.Bad.
func (s Source) partitionsOf(path string, schema *arrow.Schema, n int) (map[string]arrow.Array, error) {
	columns := map[string]arrow.Array{}
	if s.Partitions == nil {
		return columns, nil
	}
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

// checkPartitions checks that every path has a valid value for every partition column.
func (s Source) checkPartitions(files []connectors.Split) error {
	if _, err := s.withVirtual(s.URL, arrow.NewSchema(nil, nil)); err != nil { // validates the types
		return err
	}
	for _, f := range files {
		if _, err := s.partitionsOf(string(f.ID), s.Partitions, 1); err != nil {
			return invalidf("%w; %s", err, formats.AsBad(err).Remedy)
		}
	}
	return nil
}

// openSplit opens a file and supplies the columns that it does not store.
func (s Source) openSplit(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	path, schema := string(req.Split.ID), req.Schema
	at, counted := splitCount(path, req.Position)
	columns, err := s.partitionsOf(path, schema, 1)
	if bad := formats.AsBad(err); bad != nil {
		// Only the first part of a divided file becomes a dead letter.
		return &misplaced{path: path, why: bad, read: at != "" || s.part.number > 1}, nil
	}
	release(columns)
	s.known = slices.DeleteFunc(slices.Clone(s.known), s.isVirtual)
	own := s.withoutVirtual(schema)
	hasVirtual := own.NumFields() < schema.NumFields()
	if own.NumFields() == 0 && hasVirtual { // a reader needs a column to count the rows
		if own, err = s.anyColumn(ctx, path, nil); err != nil {
			return nil, err
		}
	}
	file, absent, err := s.openPresent(ctx, req, own, req.Split, at)
	if err != nil {
		return nil, err
	}
	if p, ok := file.Reader.(*parquetReader); ok { // a part begins in the middle of its file
		counted = p.row
	}
	r := &constantReader{guardedReader: file, schema: schema, counted: counted}
	r.counts = schema.HasField(RowColumn) && s.hasMetadata(RowColumn)
	r.more = func(n int) (map[string]arrow.Array, error) { return s.constantsOf(path, schema, absent, n) }
	if at == "" {
		r.namesakes = s.namesakes(path, own, absent)
	}
	if !hasVirtual && len(absent)+len(r.namesakes) == 0 {
		return file, nil
	}
	return r, nil
}

// constantsOf returns n rows of the columns that have one value throughout a file.
func (s Source) constantsOf(path string, schema *arrow.Schema, absent []arrow.Field, n int) (map[string]arrow.Array,
	error) {
	columns, err := s.partitionsOf(path, schema, n)
	if err != nil {
		return nil, err
	}
	maps.Copy(columns, nullColumns(absent, n))
	if schema.HasField(FileColumn) && s.hasMetadata(FileColumn) {
		b := batch.NewBuilder(arrow.NewSchema(metadataColumns[:1], nil))
		for range n {
			b.AppendString(0, strings.ToValidUTF8(path, "\uFFFD"))
		}
		columns[FileColumn] = b.Build()[0]
	}
	return columns, nil
}

// namesakes returns the declared columns that a file may lack, and for which its path has a folder such
// as dt=2026-01-01. The user probably expects the folder's value, and must not get nulls instead.
func (s Source) namesakes(path string, stored *arrow.Schema, absent []arrow.Field) (names []string) {
	if s.Schema == nil && s.Like == nil {
		return nil
	}
	// Only the values tell whether the records of other formats have a field.
	if f, _ := formatOf(path, s.Format); f != Parquet && f != Arrow {
		absent = stored.Fields()
	}
	for _, f := range absent {
		if value, _ := partitionValue(path, f.Name); len(value) > 0 {
			names = append(names, f.Name)
		}
	}
	return names
}

func undeclaredPartition(path, column string) error {
	return fatal(fmt.Errorf("read %s: it has no values for the column %q, but lies in a folder of that name: to read "+
		"the folder's value, declare it as a partition column, as in partitions.%[2]s = 'string'", path, column))
}

func release(columns map[string]arrow.Array) {
	for _, c := range columns {
		c.Release()
	}
}

// dummyColumn is null in all records of a text file.
const dummyColumn = "\x00"

// anyColumn returns a column with which to count a file's rows. For text formats it is dummyColumn.
// A non-nil among restricts the choice.
func (s Source) anyColumn(ctx context.Context, path string, among []string) (*arrow.Schema, error) {
	f, err := formatOf(path, s.Format)
	if err != nil {
		return nil, err
	}
	schema, err := s.schemaOf(ctx, path, f)
	if err != nil {
		return nil, err
	}
	if f.isText() {
		return arrow.NewSchema([]arrow.Field{{Name: dummyColumn, Type: types.String, Nullable: true}}, nil), nil
	}
	for _, c := range batch.NormalizeSchema(schema).Fields() {
		if batch.Supported(c.Type) && (among == nil || slices.Contains(among, c.Name)) {
			return arrow.NewSchema([]arrow.Field{c}, nil), nil
		}
	}
	return nil, invalidf("read %s: it has no column of a type that jobs support", path)
}

// constantReader adds the columns that a file does not store to each chunk: partition values, metadata,
// and nulls for missing columns.
type constantReader struct {
	*guardedReader
	schema  *arrow.Schema
	columns map[string]arrow.Array // sliced for each chunk
	rows    int64                  // length of the constant columns
	more    func(rows int) (map[string]arrow.Array, error)

	counts    bool     // the schema has RowColumn
	counted   int64    // records before the next chunk
	namesakes []string // see Source.namesakes; nil after the first rows
}

// Read implements connectors.Reader.
func (r *constantReader) Read(ctx context.Context) (connectors.Chunk, error) {
	c, err := r.guardedReader.Read(ctx)
	var n int64
	if c.Rows != nil {
		n = c.Rows.NumRows()
	}
	var numbers arrow.Array
	if r.counts {
		numbers = numberRecords(r.counted, n, c.Bad)
		defer numbers.Release()
		r.counted += n + int64(len(c.Bad))
	}
	if r.counts && c.After != "" {
		c.After = withCount(c.After, r.counted)
	}
	if c.Rows == nil {
		return c, err
	}
	own := c.Rows
	defer own.Release()
	if n > r.rows {
		columns, err := r.more(int(n))
		if err != nil {
			return connectors.Chunk{}, err
		}
		release(r.columns)
		r.columns, r.rows = columns, n
	}
	all := make([]arrow.Array, r.schema.NumFields())
	for i, f := range r.schema.Fields() {
		if column := r.columns[f.Name]; column != nil {
			all[i] = array.NewSlice(column, 0, n)
			defer all[i].Release()
			continue
		}
		if r.counts && f.Name == RowColumn {
			all[i] = numbers
			continue
		}
		all[i] = own.Column(own.Schema().FieldIndices(f.Name)[0])
	}
	for _, name := range r.namesakes {
		if i := r.schema.FieldIndices(name); len(i) > 0 && int64(all[i[0]].NullN()) == n {
			return connectors.Chunk{}, undeclaredPartition(r.path, name)
		}
	}
	r.namesakes = nil
	c.Rows = array.NewRecordBatch(batch.SchemaOf(r.schema, all), all, n)
	return c, err
}

// Close implements connectors.Reader.
func (r *constantReader) Close() error {
	release(r.columns)
	r.columns = nil
	return r.guardedReader.Close()
}

// misplacedPosition is the position after the dead letter of a misplaced file.
const misplacedPosition = "misplaced"

// misplaced is the reader for a file with a missing or invalid partition value. It returns a single
// dead letter for the whole file, so that the job can continue.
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
	bad.Incomplete = "it stands for a whole file: move the file to a valid folder to have it read"
	return connectors.Chunk{Bad: []connectors.BadRecord{bad}, After: misplacedPosition, Done: 1}, nil
}

// Close implements connectors.Reader.
func (r *misplaced) Close() error { return nil }

package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/codec/jsonstream"
	"github.com/sabot-stream/sabot/internal/codec/parquet"
	"github.com/sabot-stream/sabot/internal/storage/frames"
)

// Source reads Parquet, Arrow IPC, Avro, CSV, JSON or plain text files. Only URL is required.
type Source struct {
	URL    string        // a file, a folder or a glob: path, file:// or bucket URL
	Format Format        // defaults to the format of each file's extension
	Schema *arrow.Schema // columns of CSV and JSON lines; if nil, taken from Like or inferred
	Like   any           // a struct or struct pointer whose fields define the columns
	CSV    CSVOptions
	// Records is the dotted path of the array in each JSON document whose elements are the rows,
	// such as "Records" for CloudTrail. A document may be larger than memory.
	Records string
	// Avro must be avro.Files{} to read Avro files. Other programs do not link that format.
	Avro formats.Container
	// Partitions declares Hive-style partition columns, such as dt in in/dt=2026-01-01/a.parquet.
	// Every path must have a value for each column.
	Partitions *arrow.Schema
	// Metadata adds FileColumn and RowColumn. Declaring one of them in Schema or Like adds it too.
	Metadata bool
	// Watch is the interval between polls for new and changed files. A watched source never ends.
	// If Watch is 0, the source reads the files that exist at each start.
	Watch time.Duration
	Order Order // reading order of new files; defaults to ByTime
	// Settle is how long a watched local text file must be unchanged before an unterminated last
	// line is read. It must exceed the writer's longest pause, and defaults to 20 seconds.
	Settle time.Duration

	// Debezium reads change events, one file at a time. The job sees the table's current rows,
	// whose columns Schema and Like then describe.
	Debezium  bool
	Key       []string          // with Debezium: the table's primary key
	Encodings map[string]string // with Debezium: see debezium.Options

	known     []string            // all columns of the run if they were inferred; set by Open
	described *arrow.Schema       // their types
	timeZone  string              // as in connectors.OpenRequest; set by Open
	own       ownFiles            // set by Describe and Discover
	observe   func(record []byte) // takes the sampled records in place of type inference
	bucket    *bucketCall         // set by connect
	part      part                // of the file that is read; set by Open
	isQueried bool                // set by Current: the rows serve only one query
}

// CSVOptions describe the format of CSV files.
type CSVOptions struct {
	Comma    rune     // field separator; defaults to ','
	NoHeader bool     // the first line is data; names come from the schema, or are column_1, ...
	Header   bool     // the first line is a header even if it looks like a row, as with a column for each year
	Null     []string // values read as null, in addition to the empty field
}

// defaultRows is the maximum number of rows in a chunk if the engine does not set one.
const defaultRows = 8192

func (s Source) location() string {
	if s.Debezium {
		s.URL += " as " + s.changes().String()
	}
	if s.Records != "" {
		s.URL += " with records " + s.Records
	}
	if s.Partitions == nil {
		return s.URL
	}
	return s.URL + " with partitions " + strings.Join(columnNames(s.Partitions), ", ")
}

// Capabilities implements connectors.Source.
func (s Source) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{
		Location:      s.location(),
		Columns:       connectors.DeclaredIf(s.Schema != nil || s.Like != nil),
		DiscoverEvery: max(0, s.Watch),
		Archives:      true,
		Fixed:         s.isOneFile(),
		Supplied:      frames.IsURL(s.URL),
		Extends:       extendsVersion,
		WholeOf:       wholeOf,
		OrderedSplits: true,
		StrictOrder:   s.Order != "",
		Changes:       s.Debezium,
		Prunes:        true,
	}
}

// Describe implements connectors.Source.
func (s Source) Describe(ctx context.Context, req connectors.DescribeRequest) (
	schema *arrow.Schema, splits []connectors.Split, err error) {
	if req.Known != nil {
		req.Known = new(*req.Known)
	}
	s.own = ownFilesOf(req.Env)
	parts := newDivider(req.Known, req.MayDivide, req.Twins)
	err = s.connected(ctx, nil, func(s Source) (err error) {
		if schema, splits, err = s.describe(ctx, req); err == nil {
			splits = parts.splits(ctx, s, splits)
		}
		return err
	})
	return schema, splits, err
}

func (s Source) describe(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	if err := jsonstream.CheckPath(s.Records); err != nil {
		return nil, nil, invalidf("%w", err)
	}
	if s.Debezium || len(s.Key)+len(s.Encodings) > 0 {
		return s.describeChanges(ctx, req)
	}
	describe := s.describeUnwatched
	if s.Watch > 0 && !isStream(s.URL) {
		describe = s.describeWatched
	}
	schema, splits, err := describe(ctx, req)
	if err == nil && !isStream(s.URL) {
		schema = s.withAvroIdentity(ctx, req.Known, schema, splits)
	}
	return schema, splits, err
}

// columnsOf returns the merged schema of the files, including partition columns.
func (s Source) columnsOf(ctx context.Context, req connectors.DescribeRequest,
	files []connectors.Split) (*arrow.Schema, error) {
	if err := s.checkPartitions(files); err != nil {
		return nil, err
	}
	// Collect the text files first, because one schema is inferred for all of them.
	schemas := make([]*arrow.Schema, len(files)) // nil: to be inferred
	formatOfFile := make([]Format, len(files))
	err := concurrently(len(files), func(i int) (err error) {
		path := string(files[i].ID)
		if formatOfFile[i], err = formatOf(path, s.Format); err == nil {
			schemas[i], err = s.schemaOf(ctx, path, formatOfFile[i])
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	var textFiles []*textFile
	for i, split := range files {
		if schemas[i] == nil {
			textFiles = append(textFiles, &textFile{path: string(split.ID), format: formatOfFile[i], size: split.Bytes})
		}
	}
	var inferred *arrow.Schema
	if _, ok := req.Known.Version(files[0].ID); ok {
		inferred = s.withoutVirtual(req.Known.Schema) // inference happens once per run
	}
	if inferred == nil && len(textFiles) > 0 {
		if inferred, err = s.infer(ctx, req, textFiles); err != nil {
			return nil, err
		}
		if req.Notice != nil {
			req.Notice(fmt.Sprintf("Types inferred from %s, and kept for this run: %s.", describeSample(textFiles),
				columns(inferred)))
		}
	}
	for i, split := range files {
		if schemas[i] == nil {
			schemas[i] = inferred
		}
		if name := duplicate(schemas[i]); name != "" {
			return nil, duplicateColumnError(string(split.ID), name)
		}
	}
	schema, err := s.mergeSchemas(files, schemas)
	if err == nil {
		schema, err = s.overrideTypes(req, schema)
	}
	if err = cmp.Or(err, s.checkLike(ctx, req, files[0])); err != nil {
		return nil, err
	}
	return s.withVirtual(string(files[0].ID), schema)
}

func duplicateColumnError(path, name string) error {
	return invalidf("%s has two columns %q; give each column its own name", path, name)
}

func lacksColumn(first, name, other string) error {
	return invalidf("%s has a column %q, but %s does not", first, name, other)
}

// declared returns the file schema set by Schema or Like, or nil. It omits the columns that files do not store.
func (s Source) declared() (*arrow.Schema, error) {
	if s.Format == Lines {
		s.Format = ""
		columns, err := s.declared()
		if err != nil {
			return nil, err
		}
		return formats.Lines{}.Describe(context.Background(), formats.Topic{Columns: columns})
	}
	all, err := s.declaration()
	return s.withoutVirtual(all), cmp.Or(err, metadataColumns.Check(all))
}

// tableColumns is like declared, but returns the inferred columns once there are any.
func (s Source) tableColumns() (*arrow.Schema, error) {
	if declared, err := s.declared(); declared != nil || err != nil || s.described == nil {
		return declared, err
	}
	fields := s.withoutVirtual(s.described).Fields()
	for i, ignoresCase := range formats.MayIgnoreCase(fields) {
		fields[i] = formats.InferredColumn(fields[i], ignoresCase)
	}
	return arrow.NewSchema(fields, nil), nil
}

// declaration returns all columns that Schema or Like sets, or nil.
func (s Source) declaration() (*arrow.Schema, error) {
	if s.Schema != nil {
		for _, f := range s.Schema.Fields() {
			if !batch.Supported(f.Type) {
				return nil, invalidf("column %q has type %s, which cannot be read from text",
					f.Name, types.Name(f.Type))
			}
		}
		return formats.Marked(batch.NormalizeSchema(s.Schema), s.Schema), nil
	}
	if s.Like == nil {
		return nil, nil
	}
	t := reflect.TypeOf(s.Like)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	schema, err := structs.Schema(t)
	return schema, sabot.WithKind(sabot.Invalid, err)
}

// schemaOf returns the columns of a file, or nil if they must be inferred.
func (s Source) schemaOf(ctx context.Context, path string, f Format) (*arrow.Schema, error) {
	if s.Records != "" && !f.isJSON() {
		return nil, invalidf("%s has the format %s, but records applies only to JSON: remove it, and use unnest", path, f)
	}
	if f.isText() {
		return s.declared()
	}
	in, err := s.openInput(ctx, path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	schema, err := s.storedSchema(path, f, in)
	return schema, causeOf(in, err)
}

// storedSchema is schemaOf for the formats that store their schema.
func (s Source) storedSchema(path string, f Format, in input) (*arrow.Schema, error) {
	if f == Avro {
		return s.avroSchema(path, in)
	}
	if f == Parquet {
		p, err := parquet.Open(path, in)
		if err != nil {
			return nil, err
		}
		return normalizeFileSchema(p.Schema()), nil
	}
	a, err := newArrowFile(path, borrowed{in})
	if err != nil {
		return nil, err
	}
	defer a.close()
	return normalizeFileSchema(a.schema()), nil
}

func columns(s *arrow.Schema) string {
	parts := make([]string, s.NumFields())
	for i, f := range s.Fields() {
		parts[i] = f.Name + ": " + types.Name(f.Type)
	}
	return strings.Join(parts, ", ")
}

// duplicate returns a duplicate column name, or "".
func duplicate(s *arrow.Schema) string {
	for _, f := range s.Fields() {
		if len(s.FieldIndices(f.Name)) > 1 {
			return f.Name
		}
	}
	return ""
}

// forReading returns the source with the parts of a request that its decoders need.
func (s Source) forReading(req connectors.OpenRequest) Source {
	s.timeZone = req.TimeZone
	if s.Schema == nil && s.Like == nil { // with a declared schema, extra fields are not reported
		s.known, s.described = req.Columns, req.Described
	} else if s.Debezium {
		s.described = req.Described
	}
	return s
}

// Open implements connectors.Source.
func (s Source) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	if req.MaxRows <= 0 {
		req.MaxRows = defaultRows
	}
	s = s.forReading(req)
	if strings.HasPrefix(req.Split.Version, streamVersion) {
		return s.openStream(req)
	}
	req.Split.ID, s.part = cutPart(req.Split.ID)
	r, err := s.openPrefetched(ctx, req)
	switch {
	case err != nil && s.Watch > 0:
		return nil, setAside(err)
	case err != nil:
		return nil, err
	case s.Watch > 0:
		return watchedReader{r}, nil
	}
	return r, nil
}

// openPrefetched returns the reader of a file. Its requests end with ctx during this call, and
// afterwards with Close.
func (s Source) openPrefetched(ctx context.Context, req connectors.OpenRequest) (*prefetcher, error) {
	s, err := s.connect(ctx, req.SharedClient)
	if err != nil {
		return nil, err
	}
	if s.bucket != nil {
		v, _ := parseVersion(req.Split.Version) // openColumns reports the error
		s.bucket.reading = true
		s.bucket.expect(string(req.Split.ID), v)
		s.requestUpcoming(req)
	}
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	file, err := s.openSplit(life, req)
	if !stop() && err == nil {
		err = errors.Join(ctx.Err(), file.Close())
	}
	if err != nil {
		cancel()
		return nil, errors.Join(s.bucket.explain(ctx, err), s.bucket.release())
	}
	r := newPrefetcher(life, cancel, file)
	r.bucket = s.bucket
	return r, nil
}

// openColumns opens a file that must have all columns of schema.
func (s Source) openColumns(ctx context.Context, req connectors.OpenRequest, schema *arrow.Schema,
	split connectors.Split,
	at connectors.Position) (r *guardedReader, err error) {
	path := string(split.ID)
	was, err := parseVersion(split.Version)
	if err != nil {
		return r, fmt.Errorf("open %s: %w", path, err)
	}
	in, err := s.openInput(ctx, path)
	if err != nil {
		return r, err
	}
	in = s.pinned(path, in, was)
	at, was.content = splitChecksum(at)
	opened, err := s.openFile(ctx, req, path, in, schema, was, at)
	if err != nil {
		in.Close()
		return r, causeOf(in, err)
	}
	return s.guard(opened, req.Log, path, in, was, at), nil
}

// openFile returns a reader of the file, or an error if the file has changed.
func (s Source) openFile(
	ctx context.Context, req connectors.OpenRequest, path string, in input,
	schema *arrow.Schema, was version, at connectors.Position,
) (connectors.Reader, error) {
	f, err := formatOf(path, s.Format)
	if err != nil {
		return nil, err
	}
	if err := s.checkChanges(path, f); err != nil {
		return nil, err
	}
	if f != Parquet && !s.part.isWhole() { // each part would return all rows
		return nil, invalidf("%s was a Parquet file when the job found it, but has the format %s now", path, f)
	}
	changed, err := was.changes(in)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	if at == "" && errors.Is(changed, errTouched) {
		changed = nil // no row has been consumed yet
	}
	text := f.isText()
	// A text position has a checksum of the consumed prefix, so the text reader can verify a
	// touched file.
	if changed != nil && !(text && errors.Is(changed, errTouched)) {
		return nil, changedError(path, was, changed)
	}
	if text {
		return s.openTextFile(ctx, req, path, in, schema, was, at, changed != nil)
	}
	local, err := s.localTimes(path, f, in, schema)
	if err != nil {
		return nil, err
	}
	if local == nil {
		return s.openBinaryFile(req, path, f, in, schema, at)
	}
	req.Predicate, req.Excludes, req.TimeColumn = nil, nil, "" // They would compare instants with local times.
	r, err := s.openBinaryFile(req, path, f, in, schema, at)
	zone, _ := calendar.SQLZone(calendar.SettingZone(s.timeZone)) // SET has checked it
	return zonedReader{r, zone, local}, err
}

// openBinaryFile is openFile for the formats that store their schema.
func (s Source) openBinaryFile(req connectors.OpenRequest, path string, f Format, in input, schema *arrow.Schema,
	at connectors.Position) (connectors.Reader, error) {
	switch f {
	case Parquet:
		return openParquet(path, s.part, in, formats.Marked(schema, s.Schema), s.checkedColumns(req), req, at)
	case Avro:
		return s.openAvro(path, in, schema, req, at)
	}
	return openArrow(path, in, formats.Marked(schema, s.Schema), s.checkedColumns(req), req, at)
}

// openTextFile is openFile for CSV and JSON lines. A touched file may differ from its version.
func (s Source) openTextFile(ctx context.Context, req connectors.OpenRequest, path string, in input,
	schema *arrow.Schema, was version, at connectors.Position, touched bool) (connectors.Reader, error) {
	f, err := formatOf(path, s.Format)
	if err == nil && s.Watch > 0 && at == "" && !dryrun.Active(ctx) {
		err = verifyCompressed(ctx, path, in)
	}
	if err != nil {
		return nil, err
	}
	t, err := newText(path, in)
	if err != nil {
		return nil, err
	}
	// Disable seeking, which forces the reader to verify the consumed prefix.
	if touched {
		t = unseekableText{t}
		if req.Log != nil {
			req.Log.Warn("an input file was modified after the job's first start: "+
				"the part that the job has read must be unchanged, "+
				"and the rest is read as it is now", "file", path)
		}
	}
	r, err := s.newTextReader(path, t, f, schema, req, at, &header{})
	if err == nil {
		r.in.growing = was.role == roleGrowing && s.Watch > 0
		err = r.begin(ctx)
	}
	if other := (*prefixMismatchError)(nil); errors.As(err, &other) {
		err = changedError(path, was, other)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

// Current implements connectors.Queryable.
func (s Source) Current() connectors.Current {
	s.Watch = 0
	s.Settle = 0
	s.Order = ""
	s.isQueried = true
	return connectors.Current{Source: s}
}

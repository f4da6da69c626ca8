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
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// Source reads files.
type Source struct {
	URL    string        // a file, a folder or a glob: path, file:// or bucket URL
	Format Format        // empty: by extension
	Schema *arrow.Schema // columns of CSV and JSON lines; nil: Like, or inferred
	Like   any           // like Schema, but a struct or a pointer to one; its fields are the columns
	CSV    CSVOptions
	// Partitions are columns whose values are in the names of folders: dt in
	// in/dt=2026-01-01/a.parquet. Every file must lie in a folder for each of them.
	Partitions *arrow.Schema
	// Watch is how often to look for new files. The source then never
	// ends. 0: read the files that exist at each start.
	Watch time.Duration
	Order Order // in which new files are read; empty: ByTime
	// Settle is how long a watched local text must be unchanged before a last line without a line end
	// counts as complete. Set it above the longest pause of the writer. 0: 20 seconds.
	Settle time.Duration

	known []string // all columns of the run if they were inferred; set by Open
}

// CSVOptions describe the format of CSV files.
type CSVOptions struct {
	Comma    rune     // separates fields; 0: ','
	NoHeader bool     // the first line is a row; columns are named by the schema, or column_1 and so on
	Null     []string // fields that stand for null, in addition to the empty one
}

// defaultRows is the maximum number of rows in a chunk if the engine does not set one.
const defaultRows = 8192

// Identity implements connectors.Identifier.
func (s Source) Identity() string {
	if s.Partitions == nil {
		return s.URL
	}
	return s.URL + " with partitions " + strings.Join(columnNames(s.Partitions), ", ")
}

// Describe implements connectors.Source.
func (s Source) Describe(ctx context.Context, env connectors.Env) (*arrow.Schema, []connectors.Split, error) {
	if s.Watch > 0 && !isStream(s.URL) {
		return s.describeWatched(ctx, env)
	}
	return s.describeUnwatched(ctx, env)
}

// columnsOf returns the columns that all of the given files have.
func (s Source) columnsOf(ctx context.Context, env connectors.Env, files []connectors.Split) (*arrow.Schema, error) {
	if err := s.checkPartitions(files); err != nil {
		return nil, err
	}
	// Read the columns of all files first: inference needs all text files at once, so that one schema
	// fits them all.
	schemas := make([]*arrow.Schema, len(files)) // nil: to be inferred
	var texts []*textFile
	for i, split := range files {
		p := withQuery(string(split.ID), s.URL)
		f, err := formatOf(p, s.Format)
		if err != nil {
			return nil, err
		}
		if schemas[i], err = s.schemaOf(ctx, p, f); err != nil {
			return nil, err
		}
		if schemas[i] == nil {
			texts = append(texts, &textFile{path: p, format: f, size: split.Bytes})
		}
	}
	var inferred *arrow.Schema // one schema for all files, wide enough for each
	if _, ok := env.Known.Version(files[0].ID); ok {
		inferred = s.withoutPartitions(env.Known.Schema) // a run keeps its columns
	}
	if inferred == nil && len(texts) > 0 {
		var err error
		if inferred, err = s.infer(ctx, texts); err != nil {
			return nil, err
		}
		if env.Notice != nil {
			env.Notice(fmt.Sprintf("Types inferred from %s, and kept for this run: %s.", sampled(texts),
				columns(inferred)))
		}
	}
	for i, split := range files {
		if schemas[i] == nil {
			schemas[i] = inferred
		}
		if name := duplicate(schemas[i]); name != "" {
			return nil, twoColumns(string(split.ID), name)
		}
	}
	schema, err := united(files, schemas)
	if err != nil {
		return nil, err
	}
	return s.withPartitions(string(files[0].ID), schema)
}

func twoColumns(path, name string) error {
	return sabot.WithKind(sabot.Invalid, fmt.Errorf("%s has two columns %q; give each column its own name", path, name))
}

func lacksColumn(first, name, other string) error {
	return sabot.WithKind(sabot.Invalid, fmt.Errorf("%s has a column %q, but %s does not", first, name, other))
}

// declared returns the columns of the files that the user has set, or nil. Like may also have those
// of the folders.
func (s Source) declared() (*arrow.Schema, error) {
	if s.Schema != nil {
		for _, f := range s.Schema.Fields() {
			if !batch.Supported(f.Type) {
				return nil, sabot.WithKind(sabot.Invalid,
					fmt.Errorf("column %q has type %s, which cannot be read from text", f.Name, f.Type))
			}
		}
		return batch.NormalizeSchema(s.Schema), nil
	}
	if s.Like == nil {
		return nil, nil
	}
	t := reflect.TypeOf(s.Like)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	schema, err := structs.Schema(t)
	return s.withoutPartitions(schema), sabot.WithKind(sabot.Invalid, err)
}

// schemaOf returns the columns of a file, or nil if they must be inferred.
func (s Source) schemaOf(ctx context.Context, path string, f Format) (*arrow.Schema, error) {
	switch f {
	case Parquet:
		return parquetSchema(ctx, path)
	case Arrow:
		return arrowSchema(ctx, path)
	}
	return s.declared()
}

func columns(s *arrow.Schema) string {
	parts := make([]string, s.NumFields())
	for i, f := range s.Fields() {
		parts[i] = f.Name + ": " + types.Name(f.Type)
	}
	return strings.Join(parts, ", ")
}

// duplicate returns a name that two columns share, or "".
func duplicate(s *arrow.Schema) string {
	for _, f := range s.Fields() {
		if len(s.FieldIndices(f.Name)) > 1 {
			return f.Name
		}
	}
	return ""
}

// Open implements connectors.Source.
func (s Source) Open(
	ctx context.Context, env connectors.Env, schema *arrow.Schema, split connectors.Split, at connectors.Position,
) (connectors.Reader, error) {
	if env.MaxRows <= 0 {
		env.MaxRows = defaultRows
	}
	if s.Schema == nil && s.Like == nil { // a user who declares columns leaves out other fields on purpose
		s.known = env.Columns
	}
	if strings.HasPrefix(split.Version, streamVersion) {
		return s.openStream(schema, env.MaxRows, split, at)
	}
	var r connectors.Reader
	var err error
	if s.Partitions != nil {
		r, err = s.openPartitioned(ctx, env, schema, split, at)
	} else {
		r, err = s.openWhole(ctx, env, schema, split, at)
	}
	switch {
	case err != nil && s.Watch > 0:
		return nil, setAside(err)
	case err != nil:
		return nil, err
	case s.Watch > 0:
		return watchedReader{readAheadOf(ctx, r)}, nil
	}
	return readAheadOf(ctx, r), nil
}

// openWhole opens a file whose folders have no columns.
func (s Source) openWhole(ctx context.Context, env connectors.Env, schema *arrow.Schema, split connectors.Split,
	at connectors.Position) (connectors.Reader, error) {
	r, absent, err := s.openSplit(ctx, env, schema, split, at)
	if err != nil || absent == nil {
		return r, err
	}
	more := func(n int) (map[string]arrow.Array, error) { return nullColumns(absent, n), nil }
	return &partitioned{guardedReader: r, schema: schema, columns: nullColumns(absent, 1), rows: 1, more: more}, nil
}

// openColumns opens a file for columns that it has.
func (s Source) openColumns(ctx context.Context, env connectors.Env, schema *arrow.Schema, split connectors.Split,
	at connectors.Position) (r *guardedReader, err error) {
	path := withQuery(string(split.ID), s.URL)
	was, err := parseVersion(split.Version)
	if err != nil {
		return r, fmt.Errorf("open %s: %w", path, err)
	}
	in, err := openInput(ctx, path)
	if err != nil {
		return r, err
	}
	in = s.pinned(path, in, was)
	at, known := cutSum(at)
	was.content = cmp.Or(was.content, known)
	opened, err := s.openFile(ctx, env, path, in, schema, was, at)
	if err != nil {
		in.Close()
		return r, causeOf(in, err)
	}
	return s.guard(opened, env.Log, path, in, was, at), nil
}

// openFile returns a reader of the file, or an error if the file has changed.
func (s Source) openFile(
	ctx context.Context, env connectors.Env, path string, in input,
	schema *arrow.Schema, was version, at connectors.Position,
) (connectors.Reader, error) {
	f, err := formatOf(path, s.Format)
	if err != nil {
		return nil, err
	}
	changed, err := was.changes(in)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	if at == "" && errors.Is(changed, errTouched) {
		changed = nil // the job has used none of its rows
	}
	text := f == CSV || f == JSONL
	// Each position in a text has a checksum of the part before it, so a text reader can decide whether a touched file
	// still has the content that the job has read.
	if changed != nil && !(text && errors.Is(changed, errTouched)) {
		return nil, changedError(path, was, changed)
	}
	switch f {
	case Parquet:
		return openParquet(path, in, schema, env, at)
	case Arrow:
		return openArrow(path, in, schema, env.MaxRows, at)
	}
	return s.openTextFile(ctx, env, path, in, schema, was, at, changed != nil)
}

// openTextFile is openFile for CSV and JSON lines. A touched file may differ from its version.
func (s Source) openTextFile(ctx context.Context, env connectors.Env, path string, in input,
	schema *arrow.Schema, was version, at connectors.Position, touched bool) (connectors.Reader, error) {
	f, err := formatOf(path, s.Format)
	if err == nil && s.Watch > 0 && at == "" {
		err = verifyCompressed(ctx, path, in)
	}
	if err != nil {
		return nil, err
	}
	t, err := newText(path, in)
	if err != nil {
		return nil, err
	}
	// Without random access, the reader has to read the part before its position, and compares its
	// checksum.
	if touched {
		t = touchedText{t}
		if env.Log != nil {
			env.Log.Warn("an input file was modified after the job's first start: "+
				"the part that the job has read must be unchanged, "+
				"and the rest is read as it is now", "file", path)
		}
	}
	r, err := s.newTextReader(path, t, f, schema, env.MaxRows, at, &header{})
	if err == nil {
		r.in.growing = was.role == roleGrowing && s.Watch > 0
		err = r.begin(ctx)
	}
	if other := (*otherTextError)(nil); errors.As(err, &other) {
		err = changedError(path, was, other)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

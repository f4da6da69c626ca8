package nexmark

import (
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/internal/testutil/oracle"
)

// Published reads a query's output from the Parquet files under dir, and materializes it if it is a
// changelog.
func Published(query, dir string) ([]Row, error) { return published(query, dir, kinds) }

// PublishedByFlink is like Published, but expects Flink's timestamp and decimal types.
func PublishedByFlink(query, dir string) ([]Row, error) {
	types := maps.Clone(kinds)
	types["time"] = &arrow.TimestampType{Unit: arrow.Microsecond}
	types["int32"] = arrow.PrimitiveTypes.Int64
	types["decimal"] = &arrow.Decimal128Type{Precision: 24, Scale: 3}
	return published(query, dir, types)
}

func published(query, dir string, types map[string]arrow.DataType) ([]Row, error) {
	q, ok := Queries[query]
	if !ok {
		return nil, fmt.Errorf("there is no query %q", query)
	}
	log := changelog{query: q, types: types}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case path != dir && strings.ContainsRune("_.", rune(d.Name()[0])):
			if d.IsDir() {
				return filepath.SkipDir
			}
			return nil
		case d.IsDir() || filepath.Ext(path) != ".parquet":
			return nil
		}
		if err := log.read(dir, path); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return log.final()
}

// changelog has all published rows.
type changelog struct {
	query   Query
	types   map[string]arrow.DataType // by kind of column
	changes []change
}

type change struct {
	row Row
	op  string // empty: the row is final
	seq int64  // -1: none
}

// read adds the rows of a file.
func (l *changelog) read(dir, path string) error {
	t, err := oracle.ReadTable(path)
	if err != nil {
		return err
	}
	defer t.Release()
	first := len(l.changes)
	for range t.NumRows() {
		l.changes = append(l.changes, change{seq: -1})
	}
	rows := l.changes[first:]
	for _, c := range l.query.columns() {
		if slices.Contains(strings.Fields(l.query.Folders), c.name) {
			value, err := folder(dir, path, c.name)
			if err != nil {
				return err
			}
			for i := range rows {
				rows[i].row = append(rows[i].row, value)
			}
			continue
		}
		if err := l.values(t, c, func(i int, v any) { rows[i].row = append(rows[i].row, v) }); err != nil {
			return err
		}
	}
	if !t.Schema().HasField("op") {
		return nil
	}
	if err := l.values(t, column{name: "op", kind: "text"}, func(i int, v any) { rows[i].op = v.(string) }); err != nil {
		return err
	}
	if l.query.Key == "" || !t.Schema().HasField("seq") {
		return nil
	}
	return l.values(t, column{name: "seq", kind: "int"}, func(i int, v any) { rows[i].seq = v.(int64) })
}

// folder returns the value of a Hive-style partition column from a file's path.
func folder(dir, path, column string) (string, error) {
	below, err := filepath.Rel(dir, path)
	if err != nil {
		return "", err
	}
	for part := range strings.SplitSeq(filepath.ToSlash(below), "/") {
		if value, ok := strings.CutPrefix(part, column+"="); ok {
			return url.PathUnescape(value)
		}
	}
	return "", fmt.Errorf("the path has no partition folder for %s", column)
}

// kinds are the types in which columns are published.
var kinds = map[string]arrow.DataType{
	"int":     arrow.PrimitiveTypes.Int64,
	"int32":   arrow.PrimitiveTypes.Int32,
	"text":    arrow.BinaryTypes.String,
	"time":    arrow.FixedWidthTypes.Timestamp_us,
	"decimal": &arrow.Decimal128Type{Precision: 23, Scale: 3},
}

// values calls f with every value of a column.
func (l *changelog) values(t arrow.Table, c column, f func(i int, v any)) error {
	at := t.Schema().FieldIndices(c.name)
	if len(at) != 1 {
		var names []string
		for _, f := range t.Schema().Fields() {
			names = append(names, f.Name)
		}
		return fmt.Errorf("it has %d columns %s, want one; its columns are %s", len(at), c.name, strings.Join(names, ", "))
	}
	if have := t.Schema().Field(at[0]).Type; !arrow.TypeEqual(have, l.types[c.kind]) {
		return fmt.Errorf("the column %s has type %s, want %s", c.name, have, l.types[c.kind])
	}
	row := 0
	for _, chunk := range t.Column(at[0]).Data().Chunks() {
		for i := range chunk.Len() {
			if chunk.IsNull(i) {
				return fmt.Errorf("the column %s has a null", c.name)
			}
			f(row, value(chunk, i))
			row++
		}
	}
	return nil
}

func value(chunk arrow.Array, i int) any {
	switch chunk := chunk.(type) {
	case *array.Int32:
		return int64(chunk.Value(i))
	case *array.Int64:
		return chunk.Value(i)
	case *array.Timestamp:
		return Time(chunk.Value(i))
	case *array.Decimal128:
		return Decimal(chunk.Value(i).BigInt().Int64())
	}
	return strings.Clone(chunk.(*array.String).Value(i))
}

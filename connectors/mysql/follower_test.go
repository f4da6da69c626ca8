package mysql_test

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/internal/worker/readerstate"
)

// follower is a model of the engine: it applies the chunks of a LogReader to tables in memory.
type follower struct {
	t        *testing.T
	db       *session
	maxRows  int
	rowLimit connectors.RowLimit
	tables   []*replica
	mirror   *mysql.Database // if it is set, plan lists the tables
	exclude  []string        // columns
	replans  int
	aside    map[string]string // the problems of tables that are not mirrored

	reader connectors.LogReader
	log    logText
}

// logText collects a reader's log. A test may read it while the reader is open.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *logText) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text.Reset()
}

// replica holds the rows of a table, with their values as text.
type replica struct {
	connectors.CapturedTable
	rows        map[string]map[string]string // by key and column; nulls are absent
	state       *readerstate.Store
	events      []string // instead of rows, with InsertsOnly or without a key
	bad         []connectors.BadRecord
	truncations int
	dropped     []string // columns

	repeatedInserts int // of keys that the table had
}

// follow returns a follower of ordinary sources, which have the options of source.
func follow(t *testing.T, db *session, source mysql.Source, tables ...string) *follower {
	t.Helper()
	f := &follower{t: t, db: db}
	t.Cleanup(f.stop)
	for _, name := range tables {
		f.add(source, name)
	}
	return f
}

func (f *follower) add(source mysql.Source, table string) {
	f.t.Helper()
	source.URL, source.Table = f.db.URL, table
	schema, _, err := source.Describe(f.t.Context(), connectors.DescribeRequest{})
	if err != nil {
		f.t.Fatal(err)
	}
	key, _ := connectors.ChangeKey(schema)
	captured := connectors.CapturedTable{Name: table, Source: source, Schema: schema, Key: key}
	f.tables = append(f.tables, &replica{CapturedTable: captured, rows: map[string]map[string]string{}})
}

// followMirror returns a follower of all tables of the database.
func followMirror(t *testing.T, db *session, exclude ...string) *follower {
	f := follow(t, db, mysql.Source{})
	f.mirror, f.exclude = &mysql.Database{URL: db.URL}, exclude
	return f
}

func all(connectors.TableName) bool { return true }

// plan lists the tables of a mirror. It keeps their positions wherever the reader must be able to
// cope.
func (f *follower) plan() {
	f.t.Helper()
	listed, err := f.mirror.Tables(f.t.Context(), connectors.TablesRequest{Matches: all})
	if err != nil {
		f.t.Fatal(err)
	}
	var tables []*replica
	f.aside = map[string]string{}
	for _, l := range listed {
		if l.Problem != "" {
			f.aside[l.Name.Table] = l.Problem
			continue
		}
		isExcluded := func(c arrow.Field) bool { return slices.Contains(f.exclude, c.Name) }
		schema := arrow.NewSchema(slices.DeleteFunc(l.Schema.Fields(), isExcluded), nil)
		r := f.table(l.Name.Table)
		if r == nil {
			r = &replica{rows: map[string]map[string]string{}}
			r.Schema = schema
		}
		r.Name = l.Name.Table
		r.Source = f.mirror.Mirrored(connectors.MirroredTable{Name: l.Name, Excluded: f.exclude})
		for _, c := range r.Schema.Fields() {
			if !schema.HasField(c.Name) {
				r.dropped = append(r.dropped, c.Name)
			}
		}
		if slices.ContainsFunc(r.dropped, schema.HasField) {
			r.Position, r.dropped = r.Source.Resnapshot(r.Position), nil
		}
		r.Schema, r.Described = schema, schema
		r.Key, _ = connectors.ChangeKey(l.Schema)
		tables = append(tables, r)
	}
	f.tables = tables
}

func (f *follower) table(name string) *replica {
	if i := slices.IndexFunc(f.tables, func(r *replica) bool { return r.Name == name }); i >= 0 {
		return f.tables[i]
	}
	return nil
}

func (f *follower) stop() {
	if f.reader != nil {
		f.reader.Close()
		f.reader = nil
	}
}

func (f *follower) start() {
	f.t.Helper()
	if f.mirror != nil {
		f.plan()
	}
	req := connectors.LogRequest{MaxRows: f.maxRows}
	req.RowLimit = f.rowLimit
	req.Log = slog.New(slog.NewTextHandler(io.MultiWriter(f.t.Output(), &f.log), nil))
	for _, r := range f.tables {
		if r.state == nil {
			r.state = readerstate.New(r.Name, readerstate.Options{})
		}
		r.state.Rewind()
		r.State = r.state
		req.Tables = append(req.Tables, r.CapturedTable)
	}
	var err error
	if f.reader, err = f.tables[0].Source.OpenLog(req); err != nil {
		f.t.Fatal(err)
	}
}

// read applies one result of Read, and reports whether it had positions.
func (f *follower) read() (moved bool, err error) {
	f.t.Helper()
	if f.reader == nil {
		f.start()
	}
	chunks, err := f.reader.Read(f.t.Context())
	if err != nil {
		f.stop()
	}
	if errors.Is(err, connectors.ErrReplan) {
		f.replans++
		return true, nil
	}
	for i, chunk := range chunks {
		if chunk.After != "" {
			f.tables[i].apply(chunk)
			moved = true
		}
	}
	return moved, err
}

// readUntil reads until a condition holds or the reader fails.
func (f *follower) readUntil(what string, done func() bool) error {
	f.t.Helper()
	for deadline := time.Now().Add(tier.Timeout); time.Now().Before(deadline); {
		moved, err := f.read()
		if err != nil || (f.reader != nil && done()) {
			return err
		}
		if !moved {
			time.Sleep(time.Millisecond)
		}
	}
	f.t.Fatalf("timed out waiting for %s", what)
	return nil
}

func (f *follower) isIdle() bool { return f.reader.(connectors.Lagger).Lag().Empty() }

// catchUp reads everything with a new reader.
func (f *follower) catchUp() error {
	f.t.Helper()
	f.stop()
	defer f.stop()
	return f.readUntil("the end of the log", f.isIdle)
}

// expect catches up, and compares all tables with the server's. Their values must have the same
// text there.
func (f *follower) expect() {
	f.t.Helper()
	if err := f.catchUp(); err != nil {
		f.t.Fatal(err)
	}
	for _, r := range f.tables {
		if d := f.difference(r); d != "" {
			f.t.Fatalf("table %s (-want +got):\n%.3000s", r.Name, d)
		}
		if r.isCopying() {
			f.t.Fatalf("table %s is still being copied at %s", r.Name, r.Position)
		}
	}
}

func (f *follower) difference(r *replica) string {
	var columns []string
	for _, name := range r.columns() {
		columns = append(columns, "`"+name+"`")
	}
	want := f.db.Rows(fmt.Sprintf("select %s from `%s`", strings.Join(columns, ", "), r.Name))
	return cmp.Diff(slices.Sorted(slices.Values(want)), r.lines())
}

// stops expects an error that contains the given words. The engine's remedy counts as part of it.
func (f *follower) stops(words ...string) {
	f.t.Helper()
	err := f.tables[0].Source.Capabilities().Advise(f.catchUp(), f.tables[0].Name)
	for _, word := range words {
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), word) {
			f.t.Fatalf("the error is %v, want an invalid job and %q", err, word)
		}
	}
}

func (f *follower) resnapshot() {
	for _, r := range f.tables {
		r.Position = r.Source.Resnapshot(r.Position)
	}
}

func (r *replica) isCopying() bool { return r.Source.Capabilities().Capture.Copying(r.Position) }

func (r *replica) apply(chunk connectors.Chunk) {
	r.Position, r.bad = chunk.After, append(r.bad, chunk.Bad...)
	r.state.Take(chunk.State)
	if chunk.Rows == nil {
		return
	}
	defer chunk.Rows.Release()
	for i := range int(chunk.Rows.NumRows()) {
		row := map[string]string{}
		for c, column := range chunk.Rows.Columns() {
			if column.IsValid(i) {
				field := r.Schema.Field(c)
				row[field.Name] = strings.Clone(types.Format(field.Type, vector.ValueAt(column, i)))
			}
		}
		var key string
		for _, name := range r.Key {
			key += row[name] + "\x00"
		}
		switch {
		case chunk.Changes.Ops == nil:
			r.events = append(r.events, r.line(row))
		case chunk.Changes.Ops[i] == connectors.OpTruncate:
			clear(r.rows)
			r.events = nil
			r.truncations++
		case len(r.Key) == 0 && chunk.Changes.Ops[i] == connectors.OpDelete:
			if at := slices.Index(r.events, r.line(row)); at >= 0 {
				r.events = slices.Delete(r.events, at, at+1)
			}
		case len(r.Key) == 0:
			r.events = append(r.events, r.line(row))
		case chunk.Changes.Ops[i] == connectors.OpDelete:
			delete(r.rows, key)
		default:
			if chunk.Changes.Ops[i] == connectors.OpInsert && r.rows[key] != nil {
				r.repeatedInserts++
			}
			r.rows[key] = row
		}
	}
}

// columns returns the names of the columns that the server has.
func (r *replica) columns() (names []string) {
	for _, c := range r.Schema.Fields() {
		if c.Name != connectors.RowID {
			names = append(names, c.Name)
		}
	}
	return names
}

func (r *replica) line(row map[string]string) string {
	values := r.columns()
	for c, name := range values {
		var ok bool
		if values[c], ok = row[name]; !ok {
			values[c] = "NULL"
		}
	}
	return strings.Join(values, ",")
}

// lines returns the rows in sorted order.
func (r *replica) lines() []string {
	lines := slices.Clone(r.events)
	for row := range maps.Values(r.rows) {
		lines = append(lines, r.line(row))
	}
	slices.Sort(lines)
	return lines
}

package postgres

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/internal/worker/readerstate"
)

// excludedText is in every value that a test excludes.
const excludedText = "hunter2"

// mirrorRig lists and reads the tables of a Database as the engine does, and applies their changes
// to maps. It requests a snapshot only for a table that it has set aside. A column named password
// is excluded, and stays so under any name.
type mirrorRig struct {
	*servertest.Database
	t            testing.TB
	source       Database
	maxRows      int
	discards     bool     // the rows, in a benchmark
	comparesOnly []string // columns; nil: all

	others  []*replica // further sources of the reader, whose plan never changes
	listed  bool
	tables  []*replica // the tables in the plan
	known   map[connectors.TableName]*replica
	aside   map[string]string // problems by table
	reader  connectors.LogReader
	woken   chan struct{}
	replans int // in a row, without a delivery
}

// replica is the destination of a table. It keeps the values of dropped columns.
type replica struct {
	connectors.CapturedTable
	name     connectors.TableName
	excluded map[string]bool // by the id of the column
	rows     map[string]map[string]string
	state    *readerstate.Store
	copies   int // after the first
	done     float64
	bad      []connectors.BadRecord
}

func newMirrorRig(t testing.TB, server *servertest.Postgres, setup ...string) *mirrorRig {
	db := server.Database(t)
	db.Exec(setup...)
	return newMirrorRigOn(t, db)
}

func newMirrorRigOn(t testing.TB, db *servertest.Database) *mirrorRig {
	m := &mirrorRig{Database: db, t: t, source: Database{URL: db.URL, Create: true}, maxRows: 100,
		known: map[connectors.TableName]*replica{}}
	t.Cleanup(func() {
		m.stop()
		db.DropSlots()
	})
	return m
}

func (m *mirrorRig) env() connectors.Env {
	return connectors.Env{Job: "test", Run: "run1", Log: slog.New(slog.NewTextHandler(m.t.Output(), nil))}
}

func (m *mirrorRig) list() ([]connectors.ListedTable, error) {
	return m.source.Tables(m.t.Context(), connectors.TablesRequest{Env: m.env(), Mirror: "shop", First: !m.listed,
		Matches: func(n connectors.TableName) bool { return n.Schema == "public" }})
}

// plan lists the tables, and keeps the positions of known tables.
func (m *mirrorRig) plan() {
	m.t.Helper()
	listed, err := m.list()
	if err != nil {
		m.t.Fatal(err)
	}
	previous := m.known
	m.listed, m.tables, m.aside, m.known = true, nil, map[string]string{}, map[connectors.TableName]*replica{}
	for _, l := range listed {
		r := previous[l.Name]
		if r == nil {
			r = &replica{name: l.Name, excluded: map[string]bool{}, rows: map[string]map[string]string{}}
		}
		m.known[l.Name] = r
		identity := connectors.IdentityOf(l.Schema)
		table := connectors.MirroredTable{Mirror: "shop", Name: l.Name,
			Excluded: slices.Collect(maps.Keys(l.Unreadable))}
		var fields []arrow.Field
		for _, f := range l.Schema.Fields() {
			id, _ := identity.IDOf(f.Name)
			if r.excluded[id] || f.Name == "password" {
				r.excluded[id], table.Excluded = true, append(table.Excluded, f.Name)
			} else {
				fields = append(fields, f)
			}
		}
		if l.Problem != "" {
			m.aside[l.Name.Table] = l.Problem
			if r.Position != "" {
				r.Position = r.Source.Resnapshot(r.Position)
			}
			continue
		}
		schema := arrow.NewSchema(fields, nil)
		key, _ := connectors.ChangeKey(l.Schema)
		r.CapturedTable = connectors.CapturedTable{Name: l.Name.String(), Source: m.source.Mirrored(table), Key: key,
			Schema: schema, Described: connectors.KeepAnnotations(schema, l.Schema), Position: r.Position}
		m.tables = append(m.tables, r)
	}
	m.tables = append(m.tables, m.others...)
}

// start opens a reader with a new plan, unless there are no tables.
func (m *mirrorRig) start() {
	m.t.Helper()
	m.plan()
	m.open()
}

func (m *mirrorRig) open() {
	m.t.Helper()
	if len(m.tables) == 0 {
		return
	}
	req := connectors.LogRequest{Env: m.env(), MaxRows: m.maxRows}
	for _, r := range m.tables {
		if r.state == nil {
			r.state = readerstate.New(r.Name, readerstate.Options{})
		}
		r.state.Rewind()
		r.State = r.state
		req.Tables = append(req.Tables, r.CapturedTable)
	}
	var err error
	if m.reader, err = req.Tables[0].Source.OpenLog(req); err != nil {
		m.t.Fatal(err)
	}
	woken := make(chan struct{}, 1)
	m.woken = woken
	m.reader.(connectors.Notifier).Notify(func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	})
}

func (m *mirrorRig) stop() {
	if m.reader != nil {
		if err := m.reader.Close(); err != nil {
			m.t.Error(err)
		}
		m.reader = nil
	}
}

// step applies one delivery, and reports whether there was one. Otherwise it waits briefly for the
// next.
func (m *mirrorRig) step() (bool, error) {
	m.t.Helper()
	if m.reader == nil {
		m.start()
		return false, nil
	}
	chunks, err := m.reader.Read(m.t.Context())
	if errors.Is(err, connectors.ErrReplan) {
		m.t.Log(err)
		m.stop()
		m.replans++
		if m.replans > 20 {
			return false, fmt.Errorf("the reader keeps asking for a plan: %v", err)
		}
		return false, nil
	} else if err != nil {
		return false, err
	}
	if chunks[0].After == "" {
		select {
		case <-m.woken:
		case <-time.After(20 * time.Millisecond):
		}
		return false, nil
	}
	m.replans = 0
	for i, c := range chunks {
		m.apply(m.tables[i], c)
		m.reader.(connectors.CommitListener).Committed(c.After)
	}
	return true, nil
}

func (m *mirrorRig) apply(r *replica, c connectors.Chunk) {
	m.t.Helper()
	r.Position, r.done = c.After, c.Done
	r.state.Take(c.State)
	r.bad = append(r.bad, c.Bad...)
	for _, bad := range c.Bad {
		if text := fmt.Sprintf("%s %s", bad.Raw, bad.Reason); strings.Contains(text, excludedText) {
			m.t.Fatalf("a bad record of %s has an excluded value: %s", r.Name, text)
		}
	}
	if c.Rows == nil {
		return
	}
	defer c.Rows.Release()
	if m.discards {
		return
	}
	for i, op := range c.Changes.Ops {
		row := map[string]string{}
		for j, col := range c.Rows.Columns() {
			text := ""
			if col.IsValid(i) {
				text = types.Format(col.DataType(), vector.ValueAt(col, i))
			}
			if strings.Contains(text, excludedText) {
				m.t.Fatalf("column %s of %s has an excluded value", c.Rows.ColumnName(j), r.Name)
			}
			row[c.Rows.ColumnName(j)] = text
		}
		key := cells(row, r.Key)
		switch _, exists := r.rows[key]; {
		case op == connectors.OpTruncate:
			clear(r.rows)
			if r.copying() {
				r.copies++
			}
		case op == connectors.OpDelete:
			delete(r.rows, key)
		case exists:
			maps.Copy(r.rows[key], row)
		default:
			r.rows[key] = row
		}
	}
}

func (r *replica) copying() bool { return isCopying(r.Position) }

func cells(row map[string]string, columns []string) string {
	var out []string
	for _, name := range columns {
		out = append(out, row[name])
	}
	return strings.Join(out, "|")
}

func (m *mirrorRig) table(name string) *replica {
	return m.known[connectors.TableName{Schema: "public", Table: name}]
}

// until reads until a condition holds. It tests it whenever there is nothing to read.
func (m *mirrorRig) until(what string, holds func() bool) {
	m.t.Helper()
	for end := time.Now().Add(tier.Timeout); ; {
		delivered, err := m.step()
		switch {
		case err != nil:
			m.t.Fatal(err)
		case !delivered && holds():
			return
		case time.Now().After(end):
			m.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// catchUp reads up to the present. The reader has then also verified the catalog.
func (m *mirrorRig) catchUp() {
	m.t.Helper()
	now := uint64(m.Int("select (pg_current_wal_flush_lsn() - '0/0')::bigint"))
	m.until("the reader to catch up", func() bool {
		r, open := m.reader.(*reader)
		return (m.listed && len(m.tables) == 0) || (open && r.feed.end.Load() >= now && r.Lag().Empty())
	})
}

// expect catches up, and compares each table with its source.
func (m *mirrorRig) expect() {
	m.t.Helper()
	m.catchUp()
	for _, r := range m.tables {
		if d := m.diff(r); d != "" {
			m.t.Fatalf("table %s (-want +got):\n%.3000s", r.Name, d)
		}
		if r.copying() || r.done != 1 {
			m.t.Fatalf("table %s is complete, but its progress is %v at %s", r.Name, r.done, r.Position)
		}
	}
}

func (m *mirrorRig) diff(r *replica) string {
	m.t.Helper()
	var names, values, got, want []string
	for _, f := range r.Schema.Fields() {
		if f.Name != connectors.RowID && (m.comparesOnly == nil || slices.Contains(m.comparesOnly, f.Name)) {
			names, values = append(names, f.Name), append(values, "concat("+identifier(f.Name)+")")
		}
	}
	query := fmt.Sprintf("select encode(convert_to(coalesce(json_agg(concat_ws('|', %s)), '[]')::text, 'UTF8'), 'hex') from %s",
		strings.Join(values, ", "), identifier(r.name.Schema, r.name.Table))
	var encoded []byte
	if _, err := fmt.Sscanf(m.Rows(query)[0], "%x", &encoded); err != nil {
		m.t.Fatal(err)
	}
	if err := json.Unmarshal(encoded, &want); err != nil {
		m.t.Fatal(err)
	}
	for _, row := range r.rows {
		got = append(got, cells(row, names))
	}
	slices.Sort(got)
	slices.Sort(want)
	if slices.Equal(want, got) {
		return ""
	}
	return cmp.Diff(want, got)
}

// published returns the tables of the mirror's publication.
func (m *mirrorRig) published() string {
	return strings.Join(m.Rows("select tablename from pg_publication_tables where pubname = 'sabot_test_shop' order by 1"), " ")
}

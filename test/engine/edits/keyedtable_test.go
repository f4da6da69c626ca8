package edits

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
)

// keyedTables is a database in memory, for sinks with a key. Its zero value is empty.
type keyedTables struct {
	mu     sync.Mutex
	byName map[string]*keyedTable
}

// connector returns the connector "keyed", which has the options table and key.
func (d *keyedTables) connector() option.Connector {
	return option.Connector{Name: "keyed", Sink: func(v option.Value) option.Sink {
		sink := &keyedSink{database: d}
		v.Decode(option.Fields{"table": &sink.name, "key": &sink.key})
		return option.Sink{Committed: sink}
	}}
}

// table returns a table, which it creates if necessary.
func (d *keyedTables) table(name string) *keyedTable {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byName == nil {
		d.byName = map[string]*keyedTable{}
	}
	if d.byName[name] == nil {
		d.byName[name] = &keyedTable{rows: map[string]string{}, published: map[string]bool{}}
	}
	return d.byName[name]
}

func (d *keyedTables) all() map[string]*keyedTable {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.byName)
}

// foreignRow is the key and the text of a row that the job has not written.
const foreignRow = "row of another writer"

type keyedTable struct {
	mu          sync.Mutex
	rows        map[string]string // by key
	published   map[string]bool   // by ID of the output
	truncations int
}

func (t *keyedTable) addForeignRow() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rows[foreignRow] = foreignRow
}

func (t *keyedTable) content() wholeResult {
	t.mu.Lock()
	defer t.mu.Unlock()
	return wholeResult{identity: strconv.Itoa(t.truncations), rows: slices.Sorted(maps.Values(t.rows))}
}

// keyedSink writes to a keyedTable, with the capabilities of the Postgres sink.
type keyedSink struct {
	database *keyedTables
	name     string
	key      []string
}

// Capabilities implements connectors.Sink.
func (s *keyedSink) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Location: s.name, Key: s.key, Truncates: true, Ordered: true, Transactional: true}
}

// Inspect implements connectors.Inspector.
func (s *keyedSink) Inspect(context.Context, connectors.InspectRequest) (connectors.Inspection, error) {
	rows := s.database.table(s.name).content().rows
	if slices.Contains(rows, foreignRow) {
		return connectors.Inspection{ForeignRows: 1}, nil
	}
	return connectors.Inspection{Empty: len(rows) == 0, OnlyOwnRows: true}, nil
}

// Publish implements connectors.Sink.
func (s *keyedSink) Publish(_ context.Context, out connectors.Output) error {
	batch, err := out.Collect()
	if err != nil {
		return err
	}
	table := s.database.table(s.name)
	table.mu.Lock()
	defer table.mu.Unlock()
	if table.published[out.ID.String()] {
		return nil
	}
	table.published[out.ID.String()] = true
	opColumn := -1
	var columns []string
	for i, field := range batch.Schema().Fields() {
		if field.Name == connectors.OpColumn {
			opColumn = i
		} else {
			columns = append(columns, field.Name)
		}
	}
	for row := range int(batch.NumRows()) {
		switch connectors.OpAt(batch, opColumn, row) {
		case connectors.OpTruncate:
			clear(table.rows)
			table.truncations++
		case connectors.OpDelete:
			delete(table.rows, formatRow(batch, row, s.key))
		default:
			table.rows[formatRow(batch, row, s.key)] = formatRow(batch, row, columns)
		}
	}
	return nil
}

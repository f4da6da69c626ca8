package conntest

import (
	"maps"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// TableChange is a statement that Capture asks the database to execute.
type TableChange struct {
	Table     int    // 0 or 1
	Op        string // as in connectors.Changes
	ID, Value string
}

// Capture checks two sources that share a change log. Their tables must be empty and have two
// string columns, the first of which is unique. A source may have it as its key. Commit applies
// changes in one transaction.
//
// Between transactions and copies, the rows read so far must equal a state that the database had. The reader
// is reopened at every position, including during the initial snapshot and a resnapshot.
func Capture(t *testing.T, sources [2]connectors.CaptureSource, commit func([]TableChange)) {
	const insert, update, remove = connectors.OpInsert, connectors.OpUpdate, connectors.OpDelete
	c := &captureTrial{t: t, env: connectors.Env{Job: "conntest"}, got: tableRows{}, want: tableRows{}}
	if sources[0].Capabilities().Capture.Log != sources[1].Capabilities().Capture.Log {
		t.Fatal("the sources do not share a change log")
	}
	for _, source := range sources {
		schema, splits, err := source.Describe(t.Context(), connectors.DescribeRequest{Env: c.env})
		if err != nil {
			t.Fatal(err)
		}
		key, ok := connectors.ChangeKey(schema)
		if !ok || len(key) > 1 || len(splits) != 1 {
			t.Fatalf("Describe returns the key %q and %d splits, want a ChangeSchema and one split", key,
				len(splits))
		}
		table := connectors.CapturedTable{Source: source, Schema: schema, Key: key}
		c.tables = append(c.tables, table)
	}
	for i, changes := range [][]TableChange{
		{{0, insert, "a", "1"}, {0, insert, "b", "2"}, {1, insert, "a", "3"}}, // before the snapshot
		{{0, update, "a", "0"}, {1, update, "a", "4"}, {0, remove, "b", ""}},
		{{1, insert, "c", "5"}, {1, connectors.OpTruncate, "", ""}, {1, insert, "d", "6"}, {0, insert, "e", "7"}},
		{{0, remove, "a", ""}, {1, update, "d", "8"}}, // before a resnapshot
	} {
		before := maps.Clone(c.want)
		commit(changes)
		for _, change := range changes {
			c.want.apply(change)
		}
		if i == 3 {
			c.tables[0].Position = sources[0].Resnapshot(c.tables[0].Position)
		}
		for inside := true; inside || c.snapshot || !maps.Equal(c.got, c.want); {
			if inside = c.step(); !inside && !maps.Equal(c.got, before) && !maps.Equal(c.got, c.want) {
				t.Fatalf("between transactions, the rows are %v, want %v or %v", c.got, before, c.want)
			}
		}
	}
}

// tableRows maps a change with only Table and ID to the row's value.
type tableRows map[TableChange]string

func (rows tableRows) apply(c TableChange) {
	key := (TableChange{Table: c.Table, ID: c.ID})
	switch c.Op {
	case connectors.OpTruncate:
		maps.DeleteFunc(rows, func(key TableChange, _ string) bool { return key.Table == c.Table })
	case connectors.OpDelete:
		delete(rows, key)
	default:
		rows[key] = c.Value
	}
}

type captureTrial struct {
	t         *testing.T
	env       connectors.Env
	tables    []connectors.CapturedTable
	got, want tableRows
	inside    bool // the previous reader ended inside a transaction
	snapshot  bool // or inside a snapshot
}

// step opens a reader, reads until it returns rows or completes a transaction, and reports whether
// it is inside a transaction or a copy then.
func (c *captureTrial) step() bool {
	// A new reader for every step simulates a restart, so the positions must carry all the state.
	r, err := c.tables[0].Source.OpenLog(connectors.LogRequest{Env: c.env, Tables: c.tables, MaxRows: 1})
	if err != nil {
		c.t.Fatal(err)
	}
	defer r.Close()
	if c.inside && !r.InTransaction() {
		c.t.Fatal("a reader that is opened inside a transaction does not report it")
	}
	tier.Wait(c.t, "the next change", func() (progress bool) {
		chunks, err := r.Read(c.t.Context())
		if err != nil {
			c.t.Fatal(err)
		}
		// The end of a snapshot may come without rows. It must count as progress, or the wait could
		// hang.
		if chunks[0].After != "" {
			was := c.snapshot
			c.snapshot = chunks[0].Unordered || chunks[1].Unordered
			progress = was && !c.snapshot
		}
		for i, chunk := range chunks {
			if chunk.After != "" {
				c.tables[i].Position = chunk.After
			}
			if chunk.Rows != nil {
				progress = true
				c.add(i, chunk)
			}
		}
		return progress || (c.inside && !r.InTransaction())
	})
	c.inside = r.InTransaction()
	for _, t := range c.tables {
		if copying := t.Source.Capabilities().Capture.Copying; copying != nil && copying(t.Position) {
			return true
		}
	}
	return c.inside
}

func (c *captureTrial) add(table int, chunk connectors.Chunk) {
	rows := chunk.Rows
	defer rows.Release()
	for i := range int(rows.NumRows()) {
		change := TableChange{table, chunk.Changes.Ops[i], rows.Column(0).ValueStr(i), rows.Column(1).ValueStr(i)}
		// Without a key, a new version of a row may arrive before the old one is deleted.
		isOldVersion := change.Op == connectors.OpDelete && len(c.tables[table].Key) == 0 &&
			c.got[TableChange{Table: table, ID: change.ID}] != change.Value
		if !isOldVersion {
			c.got.apply(change)
		}
	}
}

package session

import (
	"context"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/parser"
)

// Contents is a snapshot of a table in memory. Its batches are immutable, and need no release.
type Contents struct {
	Schema  *arrow.Schema
	Key     []string // the primary key; may be nil
	Batches []arrow.RecordBatch
}

// Table returns the table in memory that has exactly the given name, and reports whether there is one.
func (db *DB) Table(name string) (Contents, bool) {
	_ = db.lock(context.Background()) // it cannot fail
	defer db.unlock()
	for _, r := range db.relations {
		if r.name == name && r.table != nil && r.scope == &db.shared {
			return Contents{r.schema, r.table.key, slices.Clone(r.table.chunks)}, true
		}
	}
	return Contents{}, false
}

// SetTable replaces the rows of a table in memory, which it creates if necessary. The DB keeps the
// batches. An existing table must have the same columns. If the rows violate its constraints, it is
// left empty.
func (db *DB) SetTable(name string, schema *arrow.Schema, batches []arrow.RecordBatch) error {
	_ = db.lock(context.Background()) // it cannot fail
	defer db.unlock()
	defer func() { db.version++ }()
	i := slices.IndexFunc(db.relations, func(r *relation) bool { return r.name == name && r.scope == &db.shared })
	if i < 0 {
		i = len(db.relations)
		t := &memoryTable{schema: schema, defaults: make([]parser.Expr, schema.NumFields())}
		db.relations = append(db.relations, &relation{name: name, schema: schema, table: t, scope: &db.shared})
	}
	r := db.relations[i]
	same := func(a, b arrow.Field) bool { return a.Name == b.Name && arrow.TypeEqual(a.Type, b.Type) }
	if r.table == nil || !slices.EqualFunc(r.schema.Fields(), schema.Fields(), same) {
		return fmt.Errorf("there is already a %s %q with other columns", r.kind(), name)
	}
	db.truncate(r)
	return db.change(r, nil, batches)
}

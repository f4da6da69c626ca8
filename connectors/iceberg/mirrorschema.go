package iceberg

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
)

// requireKey makes the columns of a key required, and returns their IDs. It does nothing if one of them has a
// type that Iceberg forbids for identifier fields.
func requireKey(fields []ice.NestedField, key []string) (ids []int) {
	var at []int
	for _, name := range key {
		i := slices.IndexFunc(fields, func(f ice.NestedField) bool { return f.Name == name })
		switch fields[i].Type.(type) {
		case ice.NestedType, ice.Float32Type, ice.Float64Type:
			return nil
		}
		at = append(at, i)
	}
	for _, i := range at {
		fields[i].Required = true
		ids = append(ids, fields[i].ID)
	}
	return ids
}

// keyMayBeNull reports whether the table of a mirror must do without identifier fields, which are required.
func (s *Sink) keyMayBeNull() bool {
	return s.mirrored.IsView && !slices.Contains(s.Key, connectors.RowID)
}

// followSource proposes the schema with which the loaded table holds the rows of a mirror, and returns their
// converter. If replaces is set, no stored row remains, so the columns get exactly the types of the rows. If
// it is not set and must be, the error is from connectors.Changed.
func (s *Sink) followSource(t *lake.Table, rows *arrow.Schema, replaces bool) (*converter, error) {
	if err := t.CheckWritable(); err != nil {
		return nil, err
	}
	_, wanted, err := s.newSchema(rows)
	if err != nil {
		return nil, err
	}
	lastID := t.LastColumnID()
	f := schemaFollower{table: t, replaces: replaces, nextID: func() int { lastID++; return lastID }}
	fields := t.CurrentSchema().Fields()
	for _, column := range wanted.Fields() {
		if fields, err = f.follow(fields, column); err != nil {
			return nil, err
		}
	}

	// Only the key is required. Stored rows may have nulls in it, unless it has been required all along.
	var identifiers []int
	for i, field := range fields {
		fields[i].Required = field.Required && slices.Contains(s.Key, field.Name) && !s.keyMayBeNull()
	}
	isOptional := func(name string) bool {
		field, _ := findField(fields, name)
		return !field.Required
	}
	if !s.keyMayBeNull() && (replaces || !slices.ContainsFunc(s.Key, isOptional)) {
		identifiers = requireKey(fields, s.Key)
	}
	if stored := t.CurrentSchema().IdentifierFieldIDs; slices.Equal(slices.Sorted(slices.Values(stored)),
		slices.Sorted(slices.Values(identifiers))) {
		identifiers = stored // a catalog may have reordered them
	}
	if err := t.Propose(fields, identifiers); err != nil {
		return nil, invalidf("change the schema: %w", err)
	}

	columns, _, _ := s.columns(rows) // newSchema has checked them
	c, err := newConverter(&matcher{current: t.CurrentSchema()}, rows, columns)
	if err == nil {
		err = s.followSpec(t, c)
	}
	if err != nil {
		return nil, err
	}
	return c, c.bind()
}

// followSpec proposes the partitioning of Sink.PartitionBy, unless that is empty. Existing files keep theirs.
func (s *Sink) followSpec(t *lake.Table, c *converter) error {
	if checkSpec(s.PartitionBy, t.Metadata, c.storedName) == nil {
		return nil
	}
	wanted, err := parseSpec(s.PartitionBy, t.CurrentSchema(), c.storedName)
	if err != nil {
		return err
	}
	if err := t.ProposeSpec(wanted); err != nil {
		return invalidf("change the partitioning: %w", err)
	}
	return nil
}

// schemaFollower changes a table's columns to match a mirror's source.
type schemaFollower struct {
	table    *lake.Table
	replaces bool
	nextID   func() int
}

// follow returns the fields with a column that holds the wanted one.
func (f schemaFollower) follow(fields []ice.NestedField, wanted ice.NestedField) ([]ice.NestedField, error) {
	subject := fmt.Sprintf("column %q", wanted.Name)
	stored, exists := findField(fields, wanted.Name)
	if !exists {
		if !f.replaces && f.hasHad(wanted.Name) { // a mirror never drops a column
			return nil, connectors.Changed(connectors.Dropped, subject, "")
		}
		return append(fields, f.withNewIDs(wanted)), nil
	}
	at := slices.IndexFunc(fields, stored.Equals)
	wide := widen(stored.Type, wanted.Type, f.nextID)
	switch {
	case stored.Name != wanted.Name:
		// The source has replaced it with a column whose name differs only in case. Readers could not tell
		// the two apart.
	case wide != nil && (!f.replaces || arrow.TypeEqual(scan.ArrowType(wide), scan.ArrowType(wanted.Type))):
		fields[at].Type = wide
		return fields, nil
	case !f.replaces:
		return nil, connectors.Changed(connectors.Retyped, subject,
			fmt.Sprintf("Iceberg cannot convert %s to %s without a new copy", stored.Type, wanted.Type))
	}
	if f.ordersFiles(stored.ID) {
		return nil, invalidf("%s must be replaced by %s %s, but the table is partitioned or sorted by it: drop the "+
			"table, and copy it again with --resnapshot", subject, wanted.Name, wanted.Type)
	}
	fields[at] = f.withNewIDs(wanted)
	return fields, nil
}

func (f schemaFollower) withNewIDs(field ice.NestedField) ice.NestedField {
	fresh, _ := ice.AssignFreshSchemaIDs(ice.NewSchema(0, field), f.nextID) // it is part of a valid schema
	return fresh.Field(0)
}

func (f schemaFollower) hasHad(name string) bool {
	return slices.ContainsFunc(f.table.Schemas(), func(s *ice.Schema) bool {
		_, found := findField(s.Fields(), name)
		return found
	})
}

// ordersFiles reports whether a partitioning or a sort order of the table has ever used a field. Some readers
// cannot load a table that lacks such a field.
func (f schemaFollower) ordersFiles(id int) bool {
	for _, spec := range f.table.PartitionSpecs() {
		for _, field := range spec.Fields() {
			if field.SourceID() == id {
				return true
			}
		}
	}
	for _, order := range f.table.SortOrders() {
		for _, field := range order.Fields() {
			if field.SourceID() == id {
				return true
			}
		}
	}
	return false
}

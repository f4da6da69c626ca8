package iceberg

import (
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
)

// Outgrown implements connectors.Recreator. The table counts as the job's own if Sabot has created
// it, and no other job has written to it.
func (s *Sink) Outgrown(ctx context.Context, req connectors.InspectRequest) (outgrown bool, err error) {
	if _, _, invalid := s.columns(req.Schema); invalid != nil || !s.creates() { // Inspect reports it
		return false, nil
	}
	err = s.update(ctx, func(t *lake.Table, st *state) error {
		isRecorded := connectors.Identity{Objects: req.Identity.Objects}.Compare(historyOf(t, nil), nil) == nil
		isShared := slices.ContainsFunc(st.Writers, func(w *writer) bool { return w.Job != req.Job })
		if !t.IsOwn() || !isRecorded || isShared {
			return nil
		}
		c, err := s.match(t.Metadata, req.Schema, connectors.Identity{})
		if err == nil && len(c.omitted) == 0 && evolve(ctx, t, c.kept, true, true) == nil {
			return nil
		}
		_, err = s.replacementFields(t, req.Schema)
		outgrown = err == nil
		return err
	})
	return outgrown, withoutNoTable(err)
}

// Recreate implements connectors.Recreator. Like CREATE OR REPLACE TABLE, it commits one snapshot
// that has the new schema and no files. The table keeps its identity and its earlier snapshots.
func (s *Sink) Recreate(ctx context.Context, req connectors.InspectRequest) error {
	return s.update(ctx, func(t *lake.Table, st *state) error {
		fields, err := s.replacementFields(t, req.Schema)
		if err != nil {
			return err
		}
		files, err := t.Files(ctx, 0)
		if err != nil {
			return err
		}
		if err := t.Propose(fields, nil); err != nil {
			return err
		}
		for _, w := range st.Writers {
			w.Rows = 0
		}
		return st.commit(ctx, t, lake.Change{Removed: files})
	})
}

// replacementFields returns the columns of a table that is replaced for some rows. A column that
// can hold its new values keeps its id, so that the partitioning still applies.
func (s *Sink) replacementFields(t *lake.Table, rows *arrow.Schema) ([]ice.NestedField, error) {
	_, wanted, err := s.newSchema(rows)
	if err != nil {
		return nil, err
	}
	lastID := t.LastColumnID()
	nextID := func() int { lastID++; return lastID }
	var fields []ice.NestedField
	for _, f := range wanted.Fields() {
		column, stored := &ice.StructType{FieldList: []ice.NestedField{f}}, &ice.StructType{}
		if was, exists := t.CurrentSchema().FindFieldByName(f.Name); exists {
			stored.FieldList = []ice.NestedField{was}
		}
		wide, fits := widenStruct(stored, column, nextID).(*ice.StructType)
		if !fits {
			wide = widenStruct(&ice.StructType{}, column, nextID).(*ice.StructType)
		}
		fields = append(fields, wide.FieldList...)
	}
	// Many readers cannot load a table in which any partitioning, even an earlier one, names a
	// dropped column.
	next, spec := ice.NewSchema(0, fields...), t.PartitionSpec()
	for _, f := range spec.Fields() {
		if _, stays := next.FindFieldByID(f.SourceID()); !stays {
			column, _ := t.CurrentSchema().FindColumnName(f.SourceID())
			return nil, invalidf("the table is partitioned by column %q, so not even --fresh can remove that column or "+
				"change its type: drop the table, or write to a new one", column)
		}
	}
	return fields, nil
}

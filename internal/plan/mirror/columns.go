package mirror

import (
	"fmt"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// readableColumns returns a table's schema without the excluded columns, or why it cannot be mirrored.
func readableColumns(listed connectors.ListedTable, excluded []plan.ExcludedColumn) (*arrow.Schema, string) {
	isExcluded := func(name string) bool { return hasColumn(excluded, name) }
	excludeIt := func(column string) string {
		return fmt.Sprintf("to mirror the other columns, add '%s.%s' to exclude", listed.Name, column)
	}
	for _, name := range slices.Sorted(maps.Keys(listed.Unreadable)) {
		if !isExcluded(name) {
			return nil, fmt.Sprintf("column %q cannot be read: %s; %s", name, listed.Unreadable[name], excludeIt(name))
		}
	}
	key, _ := connectors.ChangeKey(listed.Schema)
	if i := slices.IndexFunc(key, isExcluded); i >= 0 {
		return nil, fmt.Sprintf("column %q is excluded, but is part of its key: exclude the whole table, or none of its key",
			key[i])
	}
	schema := listed.Schema
	if len(excluded) > 0 {
		fields := slices.DeleteFunc(schema.Fields(), func(f arrow.Field) bool { return isExcluded(f.Name) })
		schema = arrow.NewSchema(fields, new(schema.Metadata()))
	}
	if schema.HasField(connectors.OpColumn) {
		return nil, fmt.Sprintf("the name of column %q is reserved: rename it, or, %s", connectors.OpColumn,
			excludeIt(connectors.OpColumn))
	}
	return arrow.NewSchema(batch.NormalizeSchema(schema).Fields(), new(schema.Metadata())), ""
}

func columnNames(s *arrow.Schema) []string {
	names := make([]string, s.NumFields())
	for i := range names {
		names[i] = s.Field(i).Name
	}
	return names
}

// definitionOf returns plan.MirrorSpec.Definition.
func definitionOf(s *arrow.Schema, excluded []plan.ExcludedColumn) string {
	h := xxh3.New()
	for _, f := range s.Fields() {
		fmt.Fprintf(h, "%q %s %t,", f.Name, types.ArrowName(f.Type), f.Nullable)
	}
	fmt.Fprint(h, s.Metadata().ToMap(), excluded) // maps are printed in the order of their keys
	return fmt.Sprintf("%016x", h.Sum64())
}

// droppedColumns returns the columns that the destination has, and the source no longer fills.
func droppedColumns(was, now plan.MirrorTable) (dropped []string) {
	for _, name := range slices.Concat(was.DroppedColumns, was.Columns) {
		if was.Destination != "" && !slices.Contains(now.Columns, name) && !slices.Contains(dropped, name) {
			dropped = append(dropped, name)
		}
	}
	return dropped
}

// follows reports whether the rows at the destination stay right if the table's schema changes from before,
// which may be nil, to after. Whether DDL has also changed their values is for the reader to find out.
func follows(before, after *arrow.Schema, was, now plan.MirrorTable) bool {
	if before == nil || was.Object != now.Object || !slices.Equal(was.Key, now.Key) {
		return false
	}
	oldIDs, newIDs := connectors.IdentityOf(before), connectors.IdentityOf(after)
	for _, f := range after.Fields() {
		id, hasID := newIDs.IDOf(f.Name)
		old, existed := before.FieldsByName(f.Name)
		if existed {
			oldID, _ := oldIDs.IDOf(f.Name)
			// Even a wider key may have other bytes in a message, or another equality.
			isNewKey := slices.Contains(now.Key, f.Name) && !arrow.TypeEqual(old[0].Type, f.Type)
			if oldID != id || isNewKey || !widens(old[0].Type, f.Type) {
				return false
			}
			continue
		}
		// Unless the column is really new, the destination lacks its values, or has the values of
		// an earlier column with the same name.
		isRenamed := hasID && slices.ContainsFunc(oldIDs.Fields, func(x connectors.Field) bool { return x.ID == id })
		if isRenamed || hasColumn(was.Excluded, f.Name) || slices.Contains(was.DroppedColumns, f.Name) {
			return false
		}
	}
	return true
}

// widens reports whether every destination can keep its values of one type in a column of another.
func widens(from, to arrow.DataType) bool {
	isPlainText := func(t arrow.DataType) bool { return types.IsText(t) && !types.IsPadded(t) }
	narrow, wasDecimal := from.(*arrow.Decimal128Type)
	wide, isDecimal := to.(*arrow.Decimal128Type)
	switch {
	case types.IsEnum(from) && types.IsEnum(to):
		return !slices.ContainsFunc(types.Labels(from), func(old types.Label) bool {
			return !slices.Contains(types.Labels(to), old)
		})
	case wasDecimal && isDecimal:
		return wide.Scale == narrow.Scale && wide.Precision >= narrow.Precision
	case isPlainText(from) && isPlainText(to):
		return true
	}
	return types.ArrowName(from) == types.ArrowName(to)
}

package pgcatalog

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/sql/internal/pgtypes"
)

// typesOf returns the built-in types, followed by the enums in the columns of the relations.
func typesOf(relations []Relation) []pgtypes.Type {
	all := slices.Clone(pgtypes.All)
	add := func(leaf arrow.DataType) arrow.DataType {
		if !types.IsEnum(leaf) {
			return leaf
		}
		enum, _ := pgtypes.Of(leaf)
		i := slices.IndexFunc(all, func(t pgtypes.Type) bool { return t.OID == enum.OID })
		if i < 0 {
			all = append(all, enum)
		} else if len(types.Labels(leaf)) > len(types.Labels(all[i].Column)) { // it was described later
			all[i] = enum
		}
		return leaf
	}
	for _, r := range relations {
		for _, f := range r.Columns.Fields() {
			types.MapLeaves(f.Type, add)
		}
	}
	return all
}

func schemaOf(t pgtypes.Type) string {
	switch {
	case types.IsEnum(t.Column):
		schema, _ := pgtypes.SplitName(t.Column)
		return schema
	case t.OID >= pgtypes.FirstUserOID: // an extension
		return "public"
	}
	return catalogSchema
}

// typeRows lists pg_type.
func typeRows(c *Catalog, row func(...any)) {
	for _, t := range c.types {
		input, kind, schema := t.Name+"in", "b", c.oids[schemaOf(t)]
		if types.IsEnum(t.Column) {
			input, kind = "enum_in", "e"
		} else if types.IsRange(t.Column) {
			input, kind = "range_in", "r"
		}
		row(t.OID, t.Name, t.Size, 0, t.ArrayOID, input, schema, kind)
		row(t.ArrayOID, "_"+t.Name, -1, t.OID, 0, "array_in", schema)
	}
}

// labelRows lists pg_enum. Nothing refers to the OID of a label, so it is merely a serial number.
func labelRows(c *Catalog, row func(...any)) {
	oid := pgtypes.FirstUserOID
	for _, t := range c.types {
		if !types.IsEnum(t.Column) {
			continue
		}
		for _, l := range types.Labels(t.Column) {
			row(oid, t.OID, l.Order, l.Text)
			oid++
		}
	}
}

// rangeRows lists pg_range.
func rangeRows(c *Catalog, row func(...any)) {
	for _, t := range c.types {
		if types.IsRange(t.Column) {
			element, _ := pgtypes.Of(types.RangeElement(t.Column))
			row(t.OID, element.OID)
		}
	}
}

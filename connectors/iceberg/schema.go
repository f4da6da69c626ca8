package iceberg

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
	"github.com/sabot-stream/sabot/connectors/internal/conform"
	"github.com/sabot-stream/sabot/formats"
)

// storedType returns the Arrow form of the narrowest type of Iceberg that holds all values of a scalar type.
func storedType(t arrow.DataType) arrow.DataType {
	switch t = batch.Canonical(t); {
	case t == nil:
		return arrow.Null
	case types.IsJSON(t):
		return types.String
	case types.IsExtension(t):
		return conform.ExportType(t)
	}
	switch t.ID() {
	case arrow.INT8, arrow.INT16, arrow.UINT8, arrow.UINT16:
		return arrow.PrimitiveTypes.Int32
	case arrow.UINT32:
		return types.Int64
	case arrow.UINT64:
		return &arrow.Decimal128Type{Precision: 20}
	}
	return t
}

// typeInColumn returns the type as which a scalar is written to an existing column. An extension adapts to
// the column, and its values that do not fit are rejected. If evolves is set, a decimal may be widened.
func typeInColumn(t arrow.DataType, column ice.Type, evolves bool) arrow.DataType {
	stored := scan.ArrowType(column)
	switch {
	case !types.IsExtension(t) || stored == nil:
		return t
	case stored.ID() == arrow.STRING:
		return stored
	case !types.IsBigNumeric(t) || !types.IsNumeric(stored) || stored.ID() == arrow.FLOAT32:
		return t
	case stored.ID() == arrow.FLOAT64 || formats.StoredDecimal(t) == nil:
		return stored
	case types.MaxScale(t) > types.Scale(stored): // refused at the start, like a decimal of that scale
		return t
	case evolves && stored.ID() == arrow.DECIMAL128:
		return decimal.Computed(types.Scale(stored))
	}
	return stored
}

// schemaFor returns the schema of a new table for rows. All columns are optional.
func schemaFor(rows []arrow.Field) (*ice.Schema, error) {
	fields := make([]arrow.Field, len(rows))
	for i, f := range rows {
		fields[i] = arrow.Field{Name: f.Name, Type: types.MapLeaves(f.Type, storedType), Nullable: true}
	}
	if err := checkNames(types.StructOf(fields...), "", map[string]string{}); err != nil {
		return nil, err
	}
	schema, err := table.ArrowSchemaToIcebergWithFreshIDs(arrow.NewSchema(fields, nil), false)
	if err != nil {
		return nil, invalidf("the rows cannot be stored in Iceberg: %w", err)
	}
	return schema, nil
}

// checkNames refuses fields that readers could not tell apart, because they ignore case and join the names of
// nested fields with dots. seen has the paths so far, by their lower case.
func checkNames(t arrow.DataType, prefix string, seen map[string]string) error {
	nested, ok := t.(arrow.NestedType)
	if !ok {
		return nil
	}
	for _, f := range nested.Fields() {
		path := prefix + f.Name
		if other, taken := seen[strings.ToLower(path)]; taken {
			return invalidf("readers of the table could not tell the columns %q and %q apart: rename one", other, path)
		}
		seen[strings.ToLower(path)] = path
		if err := checkNames(f.Type, path+".", seen); err != nil {
			return err
		}
	}
	return nil
}

// widen returns the type that holds the values of a column and of the rows, or nil if Iceberg cannot evolve
// the column to it. It returns the column's type if that is wide enough. New fields get IDs from nextID.
func widen(column, rows ice.Type, nextID func() int) ice.Type {
	switch c := column.(type) {
	case *ice.StructType:
		if r, ok := rows.(*ice.StructType); ok {
			return widenStruct(c, r, nextID)
		}
	case *ice.ListType:
		if r, ok := rows.(*ice.ListType); ok {
			wide := *c
			if wide.Element = widen(c.Element, r.Element, nextID); wide.Element != nil {
				return &wide
			}
		}
	case *ice.MapType:
		if r, ok := rows.(*ice.MapType); ok && c.KeyType.Equals(widen(c.KeyType, r.KeyType, nextID)) {
			wide := *c
			if wide.ValueType = widen(c.ValueType, r.ValueType, nextID); wide.ValueType != nil {
				return &wide
			}
		}
	case ice.DecimalType:
		// The scale of a column is fixed.
		if r, ok := rows.(ice.DecimalType); ok && r.Scale() <= c.Scale() {
			if digits := r.Precision() - r.Scale() + c.Scale(); digits <= decimal.MaxDigits {
				return ice.DecimalTypeOf(max(digits, c.Precision()), c.Scale())
			}
		}
	default:
		switch column.Type() + " " + rows.Type() {
		case "int long", "float double":
			return rows
		case "long int", "double float", "timestamp timestamptz", "timestamptz timestamp":
			return column
		}
		if column.Equals(rows) {
			return column
		}
	}
	return nil
}

func widenStruct(column, rows *ice.StructType, nextID func() int) ice.Type {
	fields := slices.Clone(column.FieldList)
	for _, f := range rows.FieldList {
		i := slices.IndexFunc(fields, func(c ice.NestedField) bool { return c.Name == f.Name })
		if i < 0 {
			fresh, _ := ice.AssignFreshSchemaIDs(ice.NewSchema(0, f), nextID) // f is part of a valid schema
			fields = append(fields, fresh.Field(0))
		} else if fields[i].Type = widen(fields[i].Type, f.Type, nextID); fields[i].Type == nil {
			return nil
		}
	}
	return &ice.StructType{FieldList: fields}
}

// evolve makes the table's schema hold the rows, whose names must be spelled like its columns. It changes
// the schema only if allowed, and only checks that it could in a dry run.
func evolve(ctx context.Context, t *lake.Table, rows []arrow.Field, allowed, dryRun bool) error {
	wanted, err := schemaFor(rows)
	if err != nil {
		return err
	}
	old, lastID := t.CurrentSchema(), t.LastColumnID()
	nextID := func() int { lastID++; return lastID }
	fields := old.Fields()
	var problems []error
	for _, f := range wanted.Fields() {
		was, _ := old.FindFieldByName(f.Name)
		wide, ok := widenStruct(&ice.StructType{FieldList: fields}, &ice.StructType{FieldList: []ice.NestedField{f}},
			nextID).(*ice.StructType)
		switch {
		case !ok && was.Type.Type() == "fixed":
			problems = append(problems, invalidf("column %q is %s, which the sink cannot write: use a "+
				"binary column instead", f.Name, was.Type))
		case !ok:
			problems = append(problems, invalidf("column %q is %s, which cannot hold the job's %s: cast it "+
				"in the job, give it another name, or write to a new table",
				f.Name, was.Type, types.Name(scan.ArrowType(f.Type))))
		case allowed || wide.Equals(&ice.StructType{FieldList: fields}):
			fields = wide.FieldList
		default:
			problems = append(problems, invalidf("the table needs a column %q that holds %s: alter the table, or set "+
				"create = true", f.Name, f.Type))
		}
	}
	for _, f := range old.Fields() {
		if f.Required && !slices.ContainsFunc(rows, func(r arrow.Field) bool { return r.Name == f.Name }) {
			problems = append(problems, invalidf("the rows lack the required column %q", f.Name))
		}
	}
	if problems != nil || dryRun {
		return errors.Join(problems...)
	}
	if err := t.Propose(fields, old.IdentifierFieldIDs); err != nil {
		return err
	}
	return t.CommitProposal(ctx)
}

// converter turns the batches of a job into the columns of data files.
type converter struct {
	*matcher
	columns []int         // of the batches, without the omitted ones
	spelled *arrow.Schema // those columns with the names of the table
	kept    []arrow.Field // the same without omitted fields at any depth
	file    *arrow.Schema // with the types, the required fields and the field IDs of the table
	values  *arrow.Schema // with the canonical form of those types
}

// newConverter returns a converter for some columns of rows. Until bind, it knows only their names.
func newConverter(m *matcher, rows *arrow.Schema, columns []int) (*converter, error) {
	var fields, spelled []arrow.Field
	for _, i := range columns {
		f := rows.Field(i)
		if d, ok := f.Type.(*arrow.DictionaryType); ok {
			f.Type = d.ValueType
		}
		fields = append(fields, f)
	}
	matched, err := m.matchFields(fields, topLevel, nil)
	if err != nil {
		return nil, err
	}
	c := &converter{matcher: m}
	for k, f := range matched {
		if !f.omitted {
			c.columns = append(c.columns, columns[k])
			spelled, c.kept = append(spelled, f.spelled), append(c.kept, f.kept)
		}
	}
	c.spelled = arrow.NewSchema(spelled, nil)
	return c, nil
}

// idsOf returns the sorted field IDs of columns of the rows. A new column has the ID 0.
func (c *converter) idsOf(names []string) (ids []int) {
	for _, name := range names {
		id, _ := c.find(name)
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// bind sets the types from the table's schema, which must hold the rows.
func (c *converter) bind() (err error) {
	var fields []ice.NestedField
	for _, f := range c.kept {
		match, _ := findField(c.current.Fields(), f.Name)
		fields = append(fields, match)
	}
	if c.file, err = table.SchemaToArrowSchema(ice.NewSchema(0, fields...), nil, true, false); err != nil {
		return err
	}
	values := batch.NormalizeSchema(c.file).Fields()
	for i := range values {
		values[i].Nullable = true
	}
	c.values = arrow.NewSchema(values, nil)
	return nil
}

// convert returns the columns of a batch as c.values. It does not consume the batch. If a value does not
// fit, the error wraps a *formats.Bad.
func (c *converter) convert(rows arrow.RecordBatch, dictionaries bool) (arrow.RecordBatch, error) {
	columns := make([]arrow.Array, len(c.columns))
	defer vector.Release(columns)
	for k, i := range c.columns {
		rows.Column(i).Retain()
		columns[k] = conform.Rename(rows.Column(i), c.spelled.Field(k).Type)
	}
	spelled := array.NewRecordBatch(batch.SchemaOf(c.spelled, columns), columns, rows.NumRows())
	defer spelled.Release()
	exported, err := conform.Export(spelled, c.spelled) // only removes duplicate keys from maps
	if err != nil {
		return nil, err
	}
	return conform.Batch(exported, c.values, dictionaries)
}

// missing marks the rows of a column that have a null in a required field, at any depth. It returns nil if
// there are none.
func missing(c arrow.Array, f arrow.Field) (rows []bool) {
	if !f.Nullable && c.NullN() > 0 {
		rows = slices.Clone(vector.Nulls(c))
	}
	if !types.IsNested(f.Type) {
		return rows
	}
	fields := f.Type.(arrow.NestedType).Fields()
	if m, ok := f.Type.(*arrow.MapType); ok {
		fields = []arrow.Field{m.KeyField(), m.ItemField()}
	}
	offsets, children := vector.Children(c)
	defer vector.Release(children)
	for k, child := range children {
		inner := missing(child, fields[k])
		for i := 0; inner != nil && i < c.Len(); i++ {
			from, to := int32(i), int32(i+1)
			if offsets != nil {
				from, to = offsets[i], offsets[i+1]
			}
			if c.IsValid(i) && slices.Contains(inner[from:to], true) {
				if rows == nil {
					rows = make([]bool, c.Len())
				}
				rows[i] = true
			}
		}
	}
	return rows
}

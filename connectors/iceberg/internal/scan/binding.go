package scan

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/conform"
)

// binding says where the values of a field are in one file.
type binding struct {
	field ice.NestedField

	// For a stored field:
	index    int            // among the file's columns, or the fields of its stored parent; -1 if it is not stored
	name     string         // in the file
	needed   arrow.DataType // the parts of it that are read, with the names of the file
	children []*binding

	// For any other field:
	value    *types.Value // nil for null
	repeated arrow.Array  // the longest column of it so far
}

// binder resolves the fields of a table in one file.
type binder struct {
	hasIDs    bool
	partition map[int]any // the values of identity partitions, by the ID of their source
}

// bind returns a binding for each field.
func (s *Scanner) bind(f ice.DataFile, stored *arrow.Schema, fields []ice.NestedField) ([]*binding, error) {
	b := binder{hasIDs: slices.ContainsFunc(stored.Fields(), func(f arrow.Field) bool { return FieldID(f) >= 0 })}
	if f.ContentType() == ice.EntryContentData {
		b.partition = map[int]any{}
		values := f.Partition()
		for _, field := range partitionFields(s.table, f) {
			if v, listed := values[field.FieldID]; listed && field.Transform == (ice.IdentityTransform{}) {
				b.partition[field.SourceID()] = v
			}
		}
	}
	mapping := s.mapping
	switch {
	case b.hasIDs: // the mapping is not used
	case f.ContentType() == ice.EntryContentPosDeletes: // its columns have fixed names
		mapping = ice.PositionalDeleteSchema.NameMapping()
	case mapping == nil:
		mapping = mappingByPosition(stored, s.table.CurrentSchema())
	}
	return b.fields(fields, stored.Fields(), mapping)
}

// mappingByPosition numbers the columns of a file from 1, as the Java reader does for a table without a name
// mapping. Nested fields are matched by name.
func mappingByPosition(stored *arrow.Schema, schema *ice.Schema) (mapping ice.NameMapping) {
	byName := schema.NameMapping()
	for i, f := range stored.Fields() {
		column := ice.MappedField{Names: []string{f.Name}, FieldID: new(i + 1)}
		if k := slices.IndexFunc(byName, func(m ice.MappedField) bool { return m.ID() == i+1 }); k >= 0 {
			column.Fields = byName[k].Fields
		}
		mapping = append(mapping, column)
	}
	return mapping
}

// FieldID returns the ID of a field of a Parquet file, or -1.
func FieldID(f arrow.Field) int {
	text, _ := f.Metadata.GetValue(table.ArrowParquetFieldIDKey)
	if id, err := strconv.Atoi(text); err == nil {
		return id
	}
	return -1
}

// mapped returns the entry for a stored name, or the zero value.
func mapped(mapping []ice.MappedField, name string) ice.MappedField {
	if i := slices.IndexFunc(mapping, func(m ice.MappedField) bool { return slices.Contains(m.Names, name) }); i >= 0 {
		return mapping[i]
	}
	return ice.MappedField{}
}

// fields binds the fields of a struct.
func (b binder) fields(wanted []ice.NestedField, stored []arrow.Field, mapping []ice.MappedField) ([]*binding, error) {
	indexOf := make(map[int]int, len(stored))
	for i, f := range stored {
		if b.hasIDs {
			indexOf[FieldID(f)] = i
		} else if id := mapped(mapping, f.Name).FieldID; id != nil {
			indexOf[*id] = i
		}
	}
	all := make([]*binding, len(wanted))
	for k, f := range wanted {
		var err error
		_, isPartition := b.partition[f.ID]
		if i, isStored := indexOf[f.ID]; isStored && !isPartition {
			all[k], err = b.stored(f, i, stored[i], mapped(mapping, stored[i].Name).Fields)
		} else {
			all[k], err = b.constant(f)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (b binder) constant(f ice.NestedField) (*binding, error) {
	x, convert := f.InitialDefault, defaultValue
	if v, isPartition := b.partition[f.ID]; isPartition {
		x, convert = v, identityValue
	}
	if x == nil {
		return &binding{field: f, index: -1}, nil
	}
	v, ok := convert(f.Type, x)
	if !ok {
		return nil, invalidf("its rows have the partition value or default %v in the column %q, which cannot be read as "+
			"%s: rewrite the file with another engine, or do not read the column", x, f.Name, f.Type)
	}
	return &binding{field: f, index: -1, value: &v}, nil
}

func (b binder) stored(f ice.NestedField, index int, stored arrow.Field, mapping []ice.MappedField) (
	_ *binding, err error) {
	out := &binding{field: f, index: index, name: stored.Name, needed: stored.Type}
	nested, isNested := f.Type.(ice.NestedType)
	if !isNested {
		return out, nil
	}
	if ArrowType(f.Type).ID() != stored.Type.ID() {
		return nil, invalidf("the column %q is %s, but is stored as %s", f.Name, f.Type, types.Name(stored.Type))
	}
	if s, isStruct := stored.Type.(*arrow.StructType); isStruct {
		out.children, err = b.fields(nested.Fields(), s.Fields(), mapping)
		var needed []arrow.Field
		for _, child := range out.children {
			if child.index >= 0 {
				needed = append(needed, arrow.Field{Name: child.name, Type: child.needed})
			}
		}
		out.needed = types.StructOf(needed...)
		return out, err
	}
	// The elements of a list, and the keys and values of a map, cannot be dropped or reordered.
	needed := types.Children(stored.Type)
	for i, part := range nested.Fields() {
		child, err := b.stored(part, i, arrow.Field{Type: needed[i]}, mapped(mapping, part.Name).Fields)
		if err != nil {
			return nil, err
		}
		out.children, needed[i] = append(out.children, child), child.needed
	}
	out.needed = types.WithChildren(stored.Type, needed)
	return out, nil
}

// fill returns n rows of a field that is not stored.
func (b *binding) fill(n int) arrow.Array {
	if b.repeated == nil || b.repeated.Len() < n {
		b.repeated = repeat(ArrowType(b.field.Type), b.value, n)
	}
	return array.NewSlice(b.repeated, 0, int64(n))
}

// project gives a stored column the fields and names of the table. It does not consume c.
func (b *binding) project(c arrow.Array) arrow.Array {
	if b.children == nil && !types.IsNested(c.DataType()) {
		c.Retain()
		return coerce(c, b.field.Type)
	}
	if _, isNested := b.field.Type.(ice.NestedType); !isNested {
		c.Retain()
		return c // the conversion reports the mismatch
	}
	offsets, stored := vector.Children(c)
	defer vector.Release(stored)
	s, isStruct := c.DataType().(*arrow.StructType)
	children := make([]arrow.Array, len(b.children))
	for i, child := range b.children {
		switch {
		case child.index < 0:
			children[i] = child.fill(c.Len())
		case isStruct: // the fields that are not needed are missing, so the index has changed
			k, _ := s.FieldIdx(child.name)
			children[i] = child.project(stored[k])
		default:
			children[i] = child.project(stored[i])
		}
	}
	fields := fieldsOf(b.children, children)
	t := arrow.DataType(types.StructOf(fields...))
	if !isStruct {
		t = types.WithChildren(c.DataType(), types.Children(t))
	}
	return vector.Nest(t, c.Len(), vector.Nulls(c), offsets, children)
}

func fieldsOf(bindings []*binding, columns []arrow.Array) []arrow.Field {
	fields := make([]arrow.Field, len(columns))
	for i, c := range columns {
		fields[i] = arrow.Field{Name: bindings[i].field.Name, Type: c.DataType(), Nullable: true}
	}
	return fields
}

// assemble returns n rows with one column per binding. The batch holds the stored columns in order,
// and may be nil if no column is stored. The caller releases the result.
func assemble(bindings []*binding, stored arrow.RecordBatch, n int) arrow.RecordBatch {
	columns, next := make([]arrow.Array, len(bindings)), 0
	defer vector.Release(columns)
	for i, b := range bindings {
		if b.index < 0 {
			columns[i] = b.fill(n)
		} else {
			columns[i] = b.project(stored.Column(next))
			next++
		}
	}
	return array.NewRecordBatch(arrow.NewSchema(fieldsOf(bindings, columns), nil), columns, int64(n))
}

// convert is like assemble, but converts the columns to the types of a schema.
func convert(bindings []*binding, stored arrow.RecordBatch, n int, schema *arrow.Schema, dictionaries bool) (
	arrow.RecordBatch, error) {
	rows, err := conform.Batch(assemble(bindings, stored, n), schema, dictionaries)
	if err == nil {
		return rows, nil
	}
	// If the rows fit the types of the table, it has widened a column since the job's first start.
	var fields []ice.NestedField
	for _, b := range bindings {
		fields = append(fields, b.field)
	}
	current, unsupported := SchemaOf(fields)
	if unsupported != nil {
		return nil, err
	}
	whole, stillFails := conform.Batch(assemble(bindings, stored, n), current, false)
	if stillFails != nil {
		return nil, err
	}
	whole.Release()
	return nil, connectors.Changed(connectors.Retyped, "a column",
		fmt.Sprintf("%v; a SQL job can declare the column with its new type and start once with "+
			"--allow-state-loss, which builds its results again", err))
}

// take returns some rows of a batch with canonical types, and consumes it.
func take(rows arrow.RecordBatch, indices []int32) arrow.RecordBatch {
	defer rows.Release()
	columns := make([]arrow.Array, rows.NumCols())
	defer vector.Release(columns)
	for i, c := range rows.Columns() {
		columns[i] = batch.Take(c, indices)
	}
	return array.NewRecordBatch(batch.SchemaOf(rows.Schema(), columns), columns, int64(len(indices)))
}

package iceberg

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
)

// tableObject names the table in an identity.
const tableObject = "the table"

// identityOf returns the UUID and the field IDs of the loaded table.
func identityOf(t *lake.Table) connectors.Identity {
	return connectors.Identity{
		Objects: []connectors.Object{{Name: tableObject, ID: t.TableUUID().String()}},
		Fields:  appendFieldIDs(nil, nil, new(t.CurrentSchema().AsStruct())),
	}
}

func appendFieldIDs(all []connectors.Field, path []string, t ice.Type) []connectors.Field {
	switch t := t.(type) {
	case *ice.StructType:
		for _, f := range t.FieldList {
			path := append(slices.Clip(path), f.Name)
			all = appendFieldIDs(append(all, connectors.Field{Path: path, ID: strconv.Itoa(f.ID)}), path, f.Type)
		}
	case *ice.ListType:
		return appendFieldIDs(all, path, t.Element)
	case *ice.MapType: // its keys cannot evolve
		return appendFieldIDs(all, path, t.ValueType)
	}
	return all
}

// resolver finds the fields that a job knows by their recorded names in the current schema of a table.
type resolver struct {
	table    *lake.Table
	recorded connectors.Identity
}

// newResolver takes the record from a source's schema, which may be nil.
func newResolver(t *lake.Table, described *arrow.Schema) resolver {
	r := resolver{t, connectors.IdentityOf(described)}
	if r.recorded.Compare(identityOf(t), nil) != nil {
		// The user has accepted a replacement, whose field IDs are unrelated.
		return resolver{table: t}
	}
	return r
}

// find returns the one of a struct's fields that the job knows by a path, under the job's name.
func (r resolver) find(path []string, fields []ice.NestedField) (ice.NestedField, bool) {
	name := path[len(path)-1]
	id, isRecorded := r.recorded.IDOf(path...)
	if !isRecorded {
		f, ok := findField(fields, name)
		f.Name = name
		return f, ok
	}
	for _, f := range fields {
		if strconv.Itoa(f.ID) == id {
			f.Name = name
			return f, true
		}
	}
	return ice.NestedField{}, false
}

// fields returns the fields to scan for the columns of a job. They have the job's names, and only its struct
// fields.
func (r resolver) fields(columns []arrow.Field) ([]ice.NestedField, error) {
	return r.structFields(nil, columns, r.table.CurrentSchema().Fields())
}

func (r resolver) structFields(parent []string, used []arrow.Field, current []ice.NestedField) (
	fields []ice.NestedField, err error) {
	for _, u := range used {
		path := append(slices.Clip(parent), u.Name)
		f, ok := r.find(path, current)
		if !ok {
			return nil, dropped(path)
		}
		if f.Type, err = r.project(path, u.Type, f.Type); err != nil {
			return nil, err
		}
		fields = append(fields, f)
	}
	return fields, nil
}

func (r resolver) project(path []string, used arrow.DataType, current ice.Type) (_ ice.Type, err error) {
	switch current := current.(type) {
	case *ice.StructType:
		if s, ok := used.(*arrow.StructType); ok {
			fields, err := r.structFields(path, s.Fields(), current.FieldList)
			return &ice.StructType{FieldList: fields}, err
		}
	case *ice.ListType:
		if l, ok := used.(*arrow.ListType); ok {
			list := *current
			list.Element, err = r.project(path, l.Elem(), current.Element)
			return &list, err
		}
	case *ice.MapType:
		if m, ok := used.(*arrow.MapType); ok {
			entries := *current
			entries.ValueType, err = r.project(path, m.ItemType(), current.ValueType)
			return &entries, err
		}
	}
	return current, nil
}

func dropped(path []string) error {
	return connectors.Changed(connectors.Dropped, fmt.Sprintf("column %q", strings.Join(path, ".")), "")
}

// withKnownNames returns the current type of a column, in which renamed struct fields have the names that they
// have in its known type.
func (r resolver) withKnownNames(path []string, current ice.Type, known arrow.DataType) ice.Type {
	switch current := current.(type) {
	case *ice.StructType:
		if s, ok := known.(*arrow.StructType); ok {
			return &ice.StructType{FieldList: r.renameFields(path, current.FieldList, s.Fields())}
		}
	case *ice.ListType:
		if l, ok := known.(*arrow.ListType); ok {
			list := *current
			list.Element = r.withKnownNames(path, current.Element, l.Elem())
			return &list
		}
	case *ice.MapType:
		if m, ok := known.(*arrow.MapType); ok {
			entries := *current
			entries.ValueType = r.withKnownNames(path, current.ValueType, m.ItemType())
			return &entries
		}
	}
	return current
}

func (r resolver) renameFields(parent []string, current []ice.NestedField, known []arrow.Field) (out []ice.NestedField) {
	renamed, taken := map[int]ice.NestedField{}, map[string]bool{}
	for _, k := range known {
		path := append(slices.Clip(parent), k.Name)
		if f, ok := r.find(path, current); ok {
			f.Type = r.withKnownNames(path, f.Type, k.Type)
			renamed[f.ID], taken[f.Name] = f, true
		}
	}
	for _, f := range current {
		if same, ok := renamed[f.ID]; ok {
			out = append(out, same)
		} else if !taken[f.Name] { // a new field cannot have a name by which the job knows another one
			out = append(out, f)
		}
	}
	return out
}

// declared returns a column that the user has listed. After the first start, the column and its
// fields keep their names, even if the table has renamed them.
func (r resolver) declared(name string, known *arrow.Schema) (arrow.Field, error) {
	current := r.table.CurrentSchema().Fields()
	was, isKnown := findColumn(known, name)
	if isKnown {
		if f, ok := r.find([]string{was.Name}, current); ok {
			f.Type = r.withKnownNames([]string{was.Name}, f.Type, was.Type)
			return columnFor(f)
		}
	}
	if f, ok := findField(current, name); ok {
		return columnFor(f)
	}
	if isKnown { // it has been dropped, which matters only if the job uses it
		return was, nil
	}
	return arrow.Field{}, invalidf("the table has no column %q", name)
}

// findColumn is like findField. The schema may be nil.
func findColumn(s *arrow.Schema, name string) (arrow.Field, bool) {
	if s == nil {
		return arrow.Field{}, false
	}
	i, err := types.FindField(arrow.StructOf(s.Fields()...), name, true)
	if err != nil {
		return arrow.Field{}, false
	}
	return s.Field(i), true
}

func columnFor(f ice.NestedField) (arrow.Field, error) {
	t := scan.ArrowType(f.Type)
	if t == nil {
		return arrow.Field{}, invalidf("column %q has the type %s, which jobs do not support: list the others in columns",
			f.Name, f.Type)
	}
	return arrow.Field{Name: f.Name, Type: t, Nullable: true}, nil
}

// columnsOf returns the columns to read. The known schema is nil at the first start.
func (s Source) columnsOf(t *lake.Table, known *arrow.Schema) (columns []arrow.Field, err error) {
	r := newResolver(t, known)
	for _, name := range s.Columns {
		column, err := r.declared(name, known)
		if err != nil {
			return nil, err
		}
		columns = append(columns, column)
	}
	if s.Columns != nil {
		return columns, nil
	}
	for _, f := range t.CurrentSchema().Fields() {
		column, err := columnFor(f)
		if err == nil {
			columns = append(columns, column)
		} else if known == nil { // a running job does not need a column that was added later
			return nil, err
		}
	}
	return columns, nil
}

// changeSchema returns the schema of a source that follows changes.
func (s Source) changeSchema(t *lake.Table, columns []arrow.Field, known *arrow.Schema) (*arrow.Schema, error) {
	r := newResolver(t, known)
	if s.Columns == nil { // the options name the key, so it keeps its names as declared columns do
		for _, name := range s.Key {
			column, err := r.declared(name, known)
			if err != nil {
				return nil, err
			}
			if current, _ := t.CurrentSchema().FindFieldByID(r.idOf(column.Name)); current.Name != column.Name {
				columns = slices.DeleteFunc(columns, func(f arrow.Field) bool {
					return f.Name == current.Name || f.Name == column.Name
				})
				columns = append(columns, column)
			}
		}
	}
	all := arrow.NewSchema(columns, nil)
	var key []string
	for _, name := range s.Key {
		column, ok := findColumn(all, name)
		if !ok {
			return nil, invalidf("the key column %q is not among the columns", name)
		}
		key = append(key, column.Name)
	}
	return connectors.WithIdentity(connectors.ChangeSchema(columns, key), identityOf(t)), nil
}

// idOf returns the ID of a column of the job, or 0 if it has been dropped.
func (r resolver) idOf(name string) int {
	f, _ := r.find([]string{name}, r.table.CurrentSchema().Fields())
	return f.ID
}

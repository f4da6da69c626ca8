package structs

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
)

// Unmatched describes the fields of the row type t, at any depth, that sampled data lacks. It is
// meant for a source that takes its columns from t, where such a field would always be null. A field
// is misspelled if the data has a similar name that t does not use. Optional fields are ignored.
func Unmatched(t reflect.Type, sampled *arrow.Schema) (misspelled, absent []string) {
	var visit func(f field, data arrow.DataType, at location)
	visit = func(f field, data arrow.DataType, at location) {
		object, isObject := data.(*arrow.StructType)
		if !isObject || f.arrow.ID() != arrow.STRUCT {
			if last := len(f.children) - 1; last >= 0 && f.arrow.ID() == data.ID() {
				visit(f.children[last], types.Children(data)[last], at.element())
			}
			return
		}
		unused := slices.DeleteFunc(namesOf(object.Fields()), func(name string) bool {
			return slices.ContainsFunc(f.children, func(c field) bool { return c.name == name })
		})
		for _, c := range f.children {
			at := at.member(c.name, c.goName)
			text := fmt.Sprintf("field %s of %s reads %q, which no sampled record has", at.field, t, at.column)
			switch found, ok := object.FieldByName(c.name); {
			case ok:
				visit(c, found.Type, at)
			case c.optional:
			case base.Misspelling(c.name, unused) >= 0:
				misspelled = append(misspelled, text+base.DidYouMean(c.name, unused))
			default:
				absent = append(absent, text+base.DidYouMean(c.name, unused))
			}
		}
	}
	if row := newField(t); row.resolve(nil) == nil {
		visit(row, arrow.StructOf(sampled.Fields()...), location{})
	}
	return misspelled, absent
}

// Projection returns the columns that T reads, without the struct fields that it does not read.
func (d *Decoder[T]) Projection() *arrow.Schema {
	row := newField(d.root)
	row.arrow = arrow.StructOf()
	for _, m := range d.members {
		row.children = append(row.children, m.field)
	}
	return arrow.NewSchema(project(row, arrow.StructOf(d.in.Fields()...)).(*arrow.StructType).Fields(), nil)
}

func project(f field, t arrow.DataType) arrow.DataType {
	if t.ID() == arrow.LIST && f.arrow.ID() == arrow.LIST {
		return types.ListOf(project(f.children[0], types.Children(t)[0]))
	}
	s, ok := t.(*arrow.StructType)
	if !ok || f.arrow.ID() != arrow.STRUCT {
		return t
	}
	var used []arrow.Field
	names := namesOf(s.Fields())
	for _, c := range f.children {
		if i := columnOf(c, f.children, names); i >= 0 {
			used = append(used, arrow.Field{Name: names[i], Type: project(c, s.Field(i).Type)})
		}
	}
	return types.StructOf(used...)
}

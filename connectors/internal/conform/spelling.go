package conform

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/formats"
)

// Find returns the index of a column in a file, or -1, and the column's type with the file's spelling of
// its fields; see formats.Match.
func Find(f arrow.Field, file *arrow.Schema) (at int, t arrow.DataType, err error) {
	ignoreCase := formats.IgnoresCase(f)
	at, err = formats.Match(f.Name, ignoreCase, file.NumFields(), func(i int) string { return file.Field(i).Name })
	t = f.Type
	if at >= 0 && ignoreCase {
		t, err = respell(t, file.Field(at).Type)
	}
	return at, t, err
}

func respell(t, stored arrow.DataType) (arrow.DataType, error) {
	switch stored := stored.(type) {
	case *arrow.StructType:
		if s, ok := t.(*arrow.StructType); ok {
			fields, file := s.Fields(), arrow.NewSchema(stored.Fields(), nil)
			for i, f := range fields {
				at, child, err := Find(formats.SQLColumn(f, true), file)
				if err != nil {
					return nil, err
				} else if at >= 0 {
					fields[i].Name, fields[i].Type = file.Field(at).Name, child
				}
			}
			return types.StructOf(fields...), nil
		}
	case *arrow.MapType:
		if m, ok := t.(*arrow.MapType); ok {
			item, err := respell(m.ItemType(), stored.ItemType())
			if err != nil {
				return nil, err
			}
			return types.MapOf(m.KeyType(), item), nil
		}
	case arrow.ListLikeType:
		if l, ok := t.(*arrow.ListType); ok {
			element, err := respell(l.Elem(), stored.Elem())
			if err != nil {
				return nil, err
			}
			return types.ListOf(element), nil
		}
	}
	return t, nil
}

// Rename returns c as a type that differs only in the names of its fields. It consumes c.
func Rename(c arrow.Array, to arrow.DataType) arrow.Array {
	if !types.IsNested(to) || arrow.TypeEqual(c.DataType(), to) {
		return c
	}
	defer c.Release()
	offsets, children := vector.Children(c)
	for i, t := range types.Children(to) {
		children[i] = Rename(children[i], t)
	}
	return vector.Nest(to, c.Len(), vector.Nulls(c), offsets, children)
}

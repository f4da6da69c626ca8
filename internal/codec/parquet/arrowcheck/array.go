package arrowcheck

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/sabot-stream/sabot/arrow/vector"
)

// maxElements bounds the lists of one batch. Elements of the null type take no space in a
// file, so their number is otherwise unlimited.
const maxElements = 1 << 26

// Nested checks that the lists and maps in a batch are small enough to convert.
func Nested(rec arrow.RecordBatch) error {
	for i, c := range rec.Columns() {
		if tooManyElements(c.Data()) {
			return fmt.Errorf("column %q has more than %d list elements without data: the file is damaged",
				rec.ColumnName(i), maxElements)
		}
	}
	return nil
}

func tooManyElements(d arrow.ArrayData) bool {
	return slices.ContainsFunc(d.Children(), func(c arrow.ArrayData) bool {
		return (c.Len() > maxElements && c.SizeInBytes() < uint64(c.Len()/8)) || tooManyElements(c)
	})
}

// Array validates the buffer lengths and the null count. arrow-go trusts the file for both,
// and kernels would panic or return wrong results.
func Array(c arrow.Array) error {
	d := c.Data()
	end := d.Offset() + d.Len()
	if bits := c.NullBitmapBytes(); len(bits) > 0 {
		if len(bits) < (end+7)/8 {
			return fmt.Errorf("its %d rows have only %d bytes of null bits", d.Len(), len(bits))
		}
		if n := d.Len() - bitutil.CountSetBits(bits, d.Offset(), d.Len()); n != c.NullN() {
			return fmt.Errorf("its null count is %d, but it has %d nulls", c.NullN(), n)
		}
	} else if c.NullN() > 0 && c.DataType().ID() != arrow.NULL {
		return fmt.Errorf("its null count is %d, but it has no null bits", c.NullN())
	}
	switch c := c.(type) {
	case *array.Struct, *array.List, *array.Map:
		return checkChildren(c)
	case array.ExtensionArray:
		return Array(c.Storage())
	case *array.String:
		return c.ValidateFull()
	case *array.Binary:
		return c.ValidateFull()
	}
	if t, ok := c.DataType().(arrow.FixedWidthDataType); ok && d.Len() > 0 {
		if b := d.Buffers()[1]; b == nil || b.Len() < (end*t.BitWidth()+7)/8 {
			return fmt.Errorf("its data is too short for %d rows", d.Len())
		}
	}
	return nil
}

func checkChildren(c arrow.Array) error {
	offsets, children := vector.Children(c)
	defer vector.Release(children)
	if !slices.IsSorted(offsets) {
		return errors.New("its list offsets are not ascending")
	}
	if c.DataType().ID() == arrow.MAP && children[0].NullN() > 0 {
		return errors.New("a map has a null key")
	}
	for _, child := range children {
		if err := Array(child); err != nil {
			return err
		}
	}
	return nil
}

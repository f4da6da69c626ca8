package file

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/conform"
	"github.com/sabot-stream/sabot/formats"
)

// A Parquet, Arrow or Avro file whose types do not fit fails as a whole, for all results of its
// source. That must not depend on the columns in use, or a new view could withhold the file from
// the other results. A reader therefore checks all columns of the table.

// checkedColumns returns the columns whose types a file must fit, whether or not they are requested.
func (s Source) checkedColumns(req connectors.OpenRequest) *arrow.Schema {
	if req.Described == nil || s.isQueried || s.Debezium {
		return arrow.NewSchema(nil, nil)
	}
	declared, _ := s.declared() // Describe reports the error.
	fields := slices.DeleteFunc(s.withoutVirtual(req.Described).Fields(), func(f arrow.Field) bool {
		return !batch.Supported(f.Type) || (declared != nil && !declared.HasField(f.Name))
	})
	return formats.Marked(arrow.NewSchema(fields, nil), s.Schema)
}

// typeCheck has the checked columns that a reader converts only to learn whether their values fit.
type typeCheck []arrow.Field

func newTypeCheck(path string, checked, requested, stored *arrow.Schema) (c typeCheck, _ error) {
	for _, f := range checked.Fields() {
		if same, ok := requested.FieldsByName(f.Name); ok && arrow.TypeEqual(same[0].Type, f.Type) {
			continue
		}
		at, t, err := conform.Find(f, stored)
		if err != nil {
			return nil, invalidf("read %s: %v", path, err)
		}
		if at < 0 || stored.Field(at).Type.ID() == arrow.NULL {
			continue // It is null; see openPresent.
		}
		if has := stored.Field(at); !conform.AlwaysFits(has.Type, t) || (has.Nullable && !f.Nullable) {
			c = append(c, f)
		}
	}
	return c, nil
}

// addTo returns the columns to read: those of c with all of their fields, and the requested ones.
func (c typeCheck) addTo(requested *arrow.Schema) []arrow.Field {
	checked := arrow.NewSchema(c, nil)
	others := slices.DeleteFunc(requested.Fields(), func(f arrow.Field) bool { return checked.HasField(f.Name) })
	return append(others, c...)
}

// convert is like conform.Batch, but also checks the columns of c.
func (c typeCheck) convert(rec arrow.RecordBatch, requested *arrow.Schema, dictionaries bool) (
	arrow.RecordBatch, error) {
	rec.Retain()
	defer rec.Release()
	rows, err := conform.Batch(rec, requested, dictionaries)
	if err != nil || len(c) == 0 {
		return rows, err
	}
	rec.Retain()
	checked, err := conform.Batch(rec, arrow.NewSchema(c, nil), dictionaries)
	if err != nil {
		rows.Release()
		return nil, inUnusedColumn(err)
	}
	checked.Release()
	return rows, nil
}

func inUnusedColumn(err error) error {
	return fmt.Errorf("%w; if no result needs these values, declare the table without them", err)
}

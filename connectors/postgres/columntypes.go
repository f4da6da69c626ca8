package postgres

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// fields returns the table's columns with the types that the run reads them as.
func (s Source) fields(ctx context.Context, db *pgx.Conn, req connectors.DescribeRequest, c *catalog) ([]arrow.Field,
	error) {
	if s.mirror != nil {
		return s.mirroredFields(c), nil
	}
	declared, err := s.declared(c)
	if err != nil {
		return nil, err
	}
	var fields []arrow.Field
	for _, column := range c.Columns {
		f := arrow.Field{Name: column.Name, Type: column.defaultType(), Nullable: true}
		own, isDeclared := declared.FieldsByName(f.Name)
		switch {
		case isDeclared:
			f.Type = own[0].Type
		case f.Type.ID() != arrow.LIST: // only arrays have two possible types
		case req.Known != nil:
			if wasOpaque(req.Known, f.Name) {
				f.Type = column.opaqueType()
			}
		case c.ForeignCode != "": // the table must not be read
		case s.hasIrregularArrays(ctx, db, c, f.Name):
			f.Type = column.opaqueType()
			if req.Notice != nil {
				req.Notice(fmt.Sprintf("Column %q of table %s is opaque, because some of its arrays have "+
					"several dimensions or do not start at 1. To choose its type, set columns.", f.Name, s.Table))
			}
		}
		fields = append(fields, f)
	}
	return fields, nil
}

// typeModifiers returns the modifiers that are not part of the types of some columns. It omits
// columns that are read as another type.
func (c *catalog) typeModifiers(fields []arrow.Field) map[string]int32 {
	modifiers := map[string]int32{}
	for _, f := range fields {
		column := c.column(f.Name)
		switch e := column.element(); e.Base {
		case pgtype.VarcharOID, pgtype.TimeOID, pgtype.TimestampOID, pgtype.TimestamptzOID, pgtype.IntervalOID:
			if e.Modifier >= 0 && arrow.TypeEqual(f.Type, column.defaultType()) {
				modifiers[column.Name] = e.Modifier
			}
		}
	}
	return modifiers
}

// wasOpaque reports whether the run has recorded an opaque type for a column.
func wasOpaque(known *connectors.Known, column string) bool {
	if known.Schema == nil {
		return false
	}
	was, ok := known.Schema.FieldsByName(column)
	return ok && types.IsOpaque(was[0].Type)
}

// declared returns the types that Columns overrides, by the names in the table. It omits a column of SQL
// that cannot be decoded as its type, because SQL casts it.
func (s Source) declared(c *catalog) (*arrow.Schema, error) {
	var fields []arrow.Field
	for _, f := range cmp.Or(s.Columns, arrow.NewSchema(nil, nil)).Fields() {
		at, err := formats.Match(f.Name, formats.IgnoresCase(f), len(c.Columns),
			func(i int) string { return c.Columns[i].Name })
		switch {
		case err != nil:
			return nil, invalid("table %s: %v", s.Table, err)
		case at < 0:
			return nil, invalid("table %s has no column %q: remove it from columns", s.Table, f.Name)
		case c.Columns[at].readableAs(f.Type):
			if formats.IsSQL(f) {
				f.Type = c.Columns[at].refine(f.Type)
			}
			fields = append(fields, arrow.Field{Name: c.Columns[at].Name, Type: f.Type})
		case !formats.IsSQL(f):
			return nil, invalid("column %q of table %s is %s, which cannot be read as %s: convert it in a select",
				f.Name, s.Table, c.table.column(f.Name).sqlType, types.Name(f.Type))
		}
	}
	return arrow.NewSchema(fields, nil), nil
}

// hasIrregularArrays reports whether a sample of the table has an array that a list cannot hold. It
// ignores errors, such as a missing privilege, because the reader rejects such arrays anyway.
func (s Source) hasIrregularArrays(ctx context.Context, db *pgx.Conn, c *catalog, column string) (found bool) {
	const sampleRows = 100_000
	sample := func(a admission) boundQuery {
		q := a.query(identifier(column), fmt.Sprint("true limit ", sampleRows))
		q.sql = fmt.Sprintf("select 1 from (%s) s(a) where array_ndims(a) > 1 or array_lower(a, 1) <> 1 limit 1", q.sql)
		return q
	}
	read := s.reading(c, nil)
	read.patience, read.timeout = 2*time.Second, 5*time.Second
	err := read.query(ctx, s.database(), db, sample, func([][]byte) error {
		found = true
		return nil
	})
	return err == nil && found
}

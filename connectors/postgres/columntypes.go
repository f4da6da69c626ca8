package postgres

import (
	"cmp"
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// arrayElement is the element type of an array, with domains resolved.
type arrayElement struct {
	Base       uint32 `json:"base"`
	Modifier   int32  `json:"mod"`
	BaseName   string `json:"basename"`
	Delimiter  string `json:"delim"`
	Dimensions int    `json:"dims"` // as declared; the server does not enforce it
}

func (e *arrayElement) column() *sourceColumn {
	return &sourceColumn{Base: e.Base, Modifier: e.Modifier, BaseName: e.BaseName}
}

// defaultType returns the type that a new run reads the column as.
func (c *sourceColumn) defaultType() arrow.DataType {
	switch {
	case c.Base == pgtype.JSONOID || c.Base == pgtype.JSONBOID:
		return types.JSON
	case c.Base == pgtype.IntervalOID:
		return types.Interval
	case c.Element != nil && c.Element.Dimensions <= 1:
		return types.ListOf(c.Element.column().defaultType())
	}
	return c.arrowType()
}

// parser returns a parser for reading the column as t.
func (c *sourceColumn) parser(t arrow.DataType) valueParser {
	if c.Element != nil && t.ID() == arrow.LIST {
		return valueParser{padded: c.Element.Base == pgtype.BPCharOID, delimiter: c.Element.Delimiter[0]}
	}
	return valueParser{padded: c.Base == pgtype.BPCharOID}
}

// fields returns the table's columns with the types that the run reads them as.
func (s Source) fields(ctx context.Context, db *pgx.Conn, env connectors.Env, c *catalog) ([]arrow.Field, error) {
	declared := cmp.Or(s.Columns, arrow.NewSchema(nil, nil))
	for _, f := range declared.Fields() {
		if column := c.column(f.Name); column == nil {
			return nil, invalid("table %s has no column %q: remove it from columns", s.Table, f.Name)
		} else if !column.readableAs(f.Type) {
			return nil, invalid("column %q of table %s is %s, which cannot be read as %s: convert it in a select",
				f.Name, s.Table, c.table.column(f.Name).sqlType, types.Name(f.Type))
		}
	}
	var fields []arrow.Field
	for _, column := range c.Columns {
		f := arrow.Field{Name: column.Name, Type: column.defaultType(), Nullable: true}
		if own, ok := declared.FieldsByName(f.Name); ok {
			f.Type = own[0].Type
		} else if f.Type.ID() == arrow.LIST && env.Known == nil && hasIrregularArrays(ctx, db, c.table, f.Name) {
			if f.Type = types.String; env.Notice != nil {
				env.Notice(fmt.Sprintf("Column %q of table %s is read as a string, because some of its arrays have "+
					"several dimensions or do not start at 1. To choose its type, set columns.", f.Name, s.Table))
			}
		}
		fields = append(fields, f)
	}
	return env.Known.KeepTypes(fields, s.Columns), nil
}

// hasIrregularArrays reports whether a sample of the table has an array that a list cannot hold. It
// ignores errors, such as a missing privilege, because the reader rejects such arrays anyway.
func hasIrregularArrays(ctx context.Context, db *pgx.Conn, t *table, column string) (found bool) {
	const sampleRows = 100_000
	options := pgx.TxOptions{BeginQuery: "begin; set local statement_timeout = '5s'"}
	err := pgx.BeginTxFunc(ctx, db, options, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, fmt.Sprintf(`select exists (select from (select %s from %s limit %d) s(a)
			where array_ndims(a) > 1 or array_lower(a, 1) <> 1)`, identifier(column), t.sql(), sampleRows)).Scan(&found)
	})
	return err == nil && found
}

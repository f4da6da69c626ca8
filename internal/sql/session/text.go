package session

import (
	"cmp"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
)

// AppendText appends a value in the text form of Postgres, with instants in UTC.
func AppendText(dst []byte, t arrow.DataType, v types.Value) []byte {
	return text.AppendPostgres(dst, t, v, calendar.UTC)
}

// AppendText appends a value of the column in the text form of Postgres.
func (c Column) AppendText(dst []byte, v types.Value) []byte {
	t, v := c.Style.Apply(c.TextType(), v)
	return text.AppendPostgres(dst, t, v, cmp.Or(c.Zone, calendar.UTC))
}

// TextType returns the type whose text form the column's values have.
func (c Column) TextType() arrow.DataType {
	if c.IsRow {
		return text.RecordOf(c.Type)
	}
	return c.Type
}

// TypeName returns the name of a column type in SQL.
func TypeName(t arrow.DataType) string { return types.SQLName(t) }

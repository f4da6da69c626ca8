package conform

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// Refused returns the rows for which Export fails, in ascending order. It ignores the columns with the
// given indices.
func Refused(rows arrow.RecordBatch, ignored []int) []connectors.Refusal {
	mayNotFit := func(t arrow.DataType) bool { return formats.StoredDecimal(t) != nil }
	var fields []arrow.Field
	var columns []arrow.Array
	for i, c := range rows.Columns() {
		if types.Contains(c.DataType(), mayNotFit) && !slices.Contains(ignored, i) {
			fields = append(fields, rows.Schema().Field(i))
			columns = append(columns, c)
		}
	}
	if columns == nil {
		return nil
	}
	numerics := array.NewRecordBatch(arrow.NewSchema(fields, nil), columns, rows.NumRows())
	defer numerics.Release()
	return appendRefused(nil, numerics, ExportSchema(numerics.Schema()), 0, rows.NumRows())
}

// appendRefused bisects a range of rows, which finds a few bad ones without converting each separately.
func appendRefused(refused []connectors.Refusal, rows arrow.RecordBatch, schema *arrow.Schema,
	from, to int64) []connectors.Refusal {
	part := rows.NewSlice(from, to)
	defer part.Release()
	exported, err := Export(part, schema)
	if err == nil {
		exported.Release()
	}
	switch bad := formats.AsBad(err); {
	case bad == nil: // any other error recurs when the rows are written
		return refused
	case to-from == 1:
		return append(refused, bad.Refusal(int(from)))
	}
	middle := (from + to) / 2
	return appendRefused(appendRefused(refused, rows, schema, from, middle), rows, schema, middle, to)
}

// NoticeText tells the user if a column has numerics that ExportSchema turns into text. It does so only
// until the sink has published rows with the column.
func NoticeText(req connectors.InspectRequest, column arrow.Field) {
	isText := func(t arrow.DataType) bool { return types.IsBigNumeric(t) && formats.StoredDecimal(t) == nil }
	isNew := !req.Published || slices.Contains(req.ChangedColumns, column.Name)
	if req.Notice != nil && isNew && types.Contains(column.Type, isText) {
		req.Notice(fmt.Sprintf("Sink %q writes column %q as text, because no decimal holds every %s. To get a decimal, "+
			"use round(x, 2), a cast to numeric(18, 2), or declare the column's type.",
			req.Sink, column.Name, types.Name(column.Type)))
	}
}

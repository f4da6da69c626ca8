package sql

import (
	"bufio"
	"cmp"
	"io"
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/jsonb"
	"github.com/sabot-stream/sabot/arrow/jsontext"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// JSON returns an output that prints each row of a query on a line, as row_to_json does in
// Postgres.
func JSON(w io.Writer) Output { return &jsonOutput{w: bufio.NewWriter(w)} }

type jsonOutput struct {
	w       *bufio.Writer // keeps its first error for Flush
	columns []Column
}

func (o *jsonOutput) Begin(columns []Column) error {
	o.columns = columns
	return nil
}

func (o *jsonOutput) Rows(rec arrow.RecordBatch) error {
	vectors := make([]vector.Vector, len(o.columns))
	for c := range vectors {
		vectors[c].Reset(rec.Column(c))
	}
	var line []byte
	for i := range int(rec.NumRows()) {
		line = append(line[:0], '{')
		for c, column := range o.columns {
			line = append(appendJSONString(line, column.Name), ':')
			if vectors[c].IsNull(i) {
				line = append(line, "null"...)
			} else {
				line = appendJSON(line, column.Type, vectors[c].Value(i), cmp.Or(column.Zone, calendar.UTC))
			}
			line = append(line, ',')
		}
		line = append(jsontext.Close(line, '}'), '\n')
		o.w.Write(line)
	}
	return o.w.Flush()
}

func (o *jsonOutput) End(string) error { return o.w.Flush() }

// appendJSON appends a value as to_json does. Structs and maps are objects.
func appendJSON(dst []byte, t arrow.DataType, v types.Value, zone *calendar.Zone) []byte {
	switch {
	case t.ID() == arrow.BOOL:
		return types.AppendJSON(dst, t, v)
	case t.ID() == arrow.TIMESTAMP, t.ID() == arrow.DATE32:
		return append(types.AppendPostgresTime(append(dst, '"'), t, v.Int, zone, true), '"')
	case types.IsJSON(t), isFiniteNumber(t, v):
		return appendText(dst, t, v, zone)
	case !types.IsNested(t):
		return appendJSONString(dst, string(appendText(nil, t, v, zone)))
	}
	brackets := "{}"
	if t.ID() == arrow.LIST {
		brackets = "[]"
	}
	dst = append(dst, brackets[0])
	for e := range types.Elements(t, v.Bytes) {
		if s, ok := t.(*arrow.StructType); ok {
			dst = append(appendJSONString(dst, s.Field(e.Index).Name), ':')
		}
		switch {
		case t.ID() == arrow.MAP && e.Index%2 == 0:
			dst = append(appendJSONString(dst, string(appendText(nil, e.Type, e.Value, zone))), ':')
		case e.Null:
			dst = append(dst, "null,"...)
		default:
			dst = append(appendJSON(dst, e.Type, e.Value, zone), ',')
		}
	}
	return jsontext.Close(dst, brackets[1])
}

func isFiniteNumber(t arrow.DataType, v types.Value) bool {
	if types.IsBigNumeric(t) {
		return types.NumberOf(t, v).IsFinite()
	}
	return types.IsNumeric(t) && !math.IsNaN(v.Float) && !math.IsInf(v.Float, 0)
}

// appendJSONString quotes a string with the escapes of Postgres.
func appendJSONString(dst []byte, s string) []byte {
	return jsonb.AppendText(dst, jsontext.AppendJSONString(nil, s))
}

package python

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/conform"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
	"github.com/sabot-stream/sabot/internal/operators/python"
)

// encodeRows returns the shape of a row, and a JSON array with the values of each column.
func encodeRows(rows arrow.RecordBatch) (*python.Shape, []byte) {
	shape := python.ShapeOf(arrow.StructOf(rows.Schema().Fields()...), python.Conversions{NativeTimes: true})
	encoded := []byte{'['}
	for i, c := range rows.Columns() {
		column := vector.Of(c)
		encoded = append(encoded, '[')
		for row := range column.Len {
			encoded = append(shape.Children[i].AppendJSON(encoded, column.Value(row), column.IsNull(row)), ',')
		}
		encoded = append(jsontext.Close(encoded, ']'), ',')
	}
	return shape, jsontext.Close(encoded, ']')
}

// encodeArrow returns an IPC stream with the types that an Arrow file would have.
func encodeArrow(rows arrow.RecordBatch) ([]byte, error) {
	exported, err := conform.Export(rows, conform.ExportSchema(rows.Schema()))
	if err != nil {
		return nil, err
	}
	defer exported.Release()
	var stream bytes.Buffer
	w := ipc.NewWriter(&stream, ipc.WithSchema(exported.Schema()))
	err = errors.Join(w.Write(exported), w.Close())
	return stream.Bytes(), err
}

// Python's dates are those of the years 1 to 9999. These are days since 1970.
const firstDay, endDay = -719_162, 2_932_897

// refuseTimes returns the rows with a date or a timestamp that Python lacks, such as infinity.
func refuseTimes(rows arrow.RecordBatch) (refused []connectors.Refusal) {
	isTime := func(t arrow.DataType) bool { return t.ID() == arrow.DATE32 || t.ID() == arrow.TIMESTAMP }
	bad := map[int]string{} // a column for each row
	for i, c := range rows.Columns() {
		if !types.Contains(c.DataType(), isTime) {
			continue
		}
		column := vector.Of(c)
		for row := range column.Len {
			if !column.IsNull(row) && !fitsPython(c.DataType(), column.Value(row)) {
				bad[row] = rows.ColumnName(i)
			}
		}
	}
	for row := 0; len(refused) < len(bad); row++ {
		if name, ok := bad[row]; ok {
			refused = append(refused, connectors.Refusal{Row: row, Column: name, Remedy: "cast it to text",
				Reason: fmt.Sprintf("column %q has a time outside the years 1 to 9999, which Python cannot hold", name)})
		}
	}
	return refused
}

func fitsPython(t arrow.DataType, v types.Value) bool {
	switch {
	case t.ID() == arrow.DATE32:
		return firstDay <= v.Int && v.Int < endDay
	case t.ID() == arrow.TIMESTAMP:
		return firstDay*types.MicrosPerDay <= v.Int && v.Int < endDay*types.MicrosPerDay
	case !types.IsNested(t):
		return true
	}
	children := types.Children(t)
	for i, rest := 0, v.Bytes; rest != ""; i++ {
		var null bool
		if v, null, rest = types.NextElement(rest); !null && !fitsPython(children[i%len(children)], v) {
			return false
		}
	}
	return true
}

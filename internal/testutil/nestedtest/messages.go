package nestedtest

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
)

// Row returns a batch with one column and one row. The value is in text form, and empty for null.
func Row(column, typeName, value string) arrow.RecordBatch {
	t := types.Named(typeName)
	schema := arrow.NewSchema([]arrow.Field{{Name: column, Type: t, Nullable: true}}, nil)
	b := batch.NewBuilder(schema)
	if value == "" {
		b.AppendNull(0)
	} else {
		b.Append(0, parse(t, value))
	}
	return array.NewRecordBatch(schema, b.Build(), 1)
}

// Encode returns a message for each row, or nil if the format refuses a value.
func Encode(t testing.TB, f formats.Format, rows arrow.RecordBatch) (messages [][]byte) {
	t.Helper()
	var out formats.Messages
	e, err := f.NewEncoder(t.Context(), formats.Topic{}, rows.Schema())
	if err == nil {
		err = e.Encode(t.Context(), &out, rows)
	}
	if formats.AsBad(err) != nil {
		t.Log(err)
		return nil
	} else if err != nil {
		t.Fatal(err)
	}
	for i := range out.Len() {
		messages = append(messages, out.At(i))
	}
	return messages
}

// Decode returns the Lines of the messages. It leaves out bad messages, as a source does.
func Decode(t testing.TB, f formats.Format, schema *arrow.Schema, messages ...[]byte) []string {
	t.Helper()
	d, err := f.NewDecoder(t.Context(), formats.Topic{}, formats.Columns(schema))
	if err != nil {
		t.Fatal(err)
	}
	to, rows := batch.NewBuilder(schema), 0
	for _, m := range messages {
		err := d.Decode(t.Context(), to, m)
		if err == nil {
			rows++
			continue
		}
		to.Truncate(rows)
		if formats.AsBad(err) == nil {
			t.Fatal(err)
		}
	}
	return Lines(array.NewRecordBatch(schema, to.Build(), int64(rows)))
}

// CheckDecoding verifies that messages decode to the rows, both in full and with pruned fields.
func (g *Generator) CheckDecoding(t testing.TB, f formats.Format, rows arrow.RecordBatch, messages [][]byte) {
	t.Helper()
	Equal(t, Decode(t, f, rows.Schema(), messages...), Lines(rows))
	fields, columns := rows.Schema().Fields(), make([]arrow.Array, rows.NumCols())
	for i := range fields {
		fields[i].Type = g.Prune(fields[i].Type)
		var err error
		if columns[i], err = batch.Project(rows.Column(i), fields[i].Type); err != nil {
			t.Fatal(err)
		}
	}
	pruned := array.NewRecordBatch(arrow.NewSchema(fields, nil), columns, rows.NumRows())
	Equal(t, Decode(t, f, pruned.Schema(), messages...), Lines(pruned))
}

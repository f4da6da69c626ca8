package lane

import (
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// rowCodec stores rows in dead letters, and restores them for a replay.
type rowCodec struct {
	columns *arrow.Schema
	decoder formats.Decoder // created on first use
}

// save completes a record with a row, and adds it to a letter. If that is impossible, the letter
// says why.
func (c *rowCodec) save(l *deadletter.Letter, record deadletter.Record, rows arrow.RecordBatch, row int) {
	var ok bool
	if record.Row, ok = c.encode(rows, row); !ok {
		l.Refused = "it has a value that JSON cannot store exactly"
		return
	}
	record.Types = map[string]string{}
	for _, f := range c.columns.Fields() {
		record.Types[f.Name] = types.ArrowName(f.Type)
	}
	l.Record = &record
}

// encode returns a row as JSON, and reports whether it decodes to the same values.
func (c *rowCodec) encode(rows arrow.RecordBatch, row int) (string, bool) {
	slice := rows.NewSlice(int64(row), int64(row+1))
	defer slice.Release()
	one, err := batch.Normalize(slice)
	if err != nil {
		return "", false
	}
	defer one.Release()
	encoder, err := text.NewExtendedJSONRows(one)
	if err != nil {
		return "", false
	}
	line, err := encoder.Append(nil, 0)
	back := batch.NewBuilder(c.columns)
	if err != nil || c.decode(back, string(line)) != nil {
		return "", false
	}
	columns := back.Build()
	defer pack.Release(columns)
	return string(line), slices.EqualFunc(columns, one.Columns(), func(a, b arrow.Array) bool {
		return array.Equal(a, b) || array.ApproxEqual(a, b, array.WithNaNsEqual(true), array.WithAbsTolerance(0))
	})
}

func (c *rowCodec) decode(to *batch.Builder, row string) (err error) {
	ctx := context.Background() // decoding JSON does no I/O
	if c.decoder == nil {
		c.decoder, err = formats.JSON{}.NewDecoder(ctx, formats.Topic{}, formats.Columns(c.columns))
		if err != nil {
			return err
		}
	}
	return c.decoder.Decode(ctx, to, []byte(row))
}

// misfit returns a column that a stored row does not determine, with its stored and current types,
// or empty strings. The stored type is empty if the row lacks the column.
func (c *rowCodec) misfit(stored *deadletter.Record) (column, was, now string) {
	for _, f := range c.columns.Fields() {
		name := stored.Types[f.Name]
		if name == types.ArrowName(f.Type) {
			continue
		}
		old := types.Named(name)
		widens := types.IsNumeric(f.Type) && old != nil && types.IsInteger(old)
		if was, now := types.NameOfStored(name), types.Name(f.Type); was != now && !widens {
			return f.Name, was, now
		}
	}
	return "", "", ""
}

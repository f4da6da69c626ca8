package python

import (
	"context"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// yield is the response to one step of the method read.
type yield struct {
	// Rows has the JSON text of each row. They are decoded like the messages of any other source, so
	// their dead letters can be replayed.
	Rows     []string
	Deletes  map[int]bool   // by the index of the row
	Problems map[int]string // why a row has no JSON text; Rows has its repr instead
	Position connectors.Position
	Ended    bool // the method has returned, and the other fields are empty
}

// decoder converts rows to columns. One goroutine at a time may use it.
type decoder struct {
	schema *arrow.Schema
	json   formats.Decoder
	hasKey bool
}

func (s source) newDecoder(ctx context.Context, req connectors.OpenRequest) (decoder, error) {
	columns := formats.Columns(formats.Marked(req.Schema, s.columns))
	for i, c := range columns {
		columns[i].Nullable = !slices.Contains(s.key, c.Name)
	}
	topic := formats.Topic{Columns: s.columns, Known: req.Columns, Described: req.Described}
	json, err := formats.JSON{}.NewDecoder(ctx, topic, columns)
	return decoder{schema: req.Schema, json: json, hasKey: len(s.key) > 0}, err
}

// chunk converts a yield that follows a position. The caller releases the rows.
func (d decoder) chunk(ctx context.Context, y yield, after connectors.Position) (connectors.Chunk, error) {
	chunk := connectors.Chunk{After: y.Position}
	to, n := batch.NewBuilder(d.schema), 0
	for i, row := range y.Rows {
		var err error
		if problem, ok := y.Problems[i]; ok {
			err = &formats.Bad{Reason: problem}
		} else {
			err = d.json.Decode(ctx, to, []byte(row))
		}
		if bad := formats.AsBad(err); bad != nil {
			to.Truncate(n)
			record := d.deadLetter(bad, y, i, after)
			record.Row = n + 1
			chunk.Bad = append(chunk.Bad, record)
			continue
		} else if err != nil {
			return connectors.Chunk{}, err
		}
		n++
		if d.hasKey {
			op := connectors.OpInsert
			if y.Deletes[i] {
				op = connectors.OpDelete
			}
			chunk.Changes.Add(op, connectors.Gaps{})
		}
	}
	chunk.Unknown = formats.TakeUnknown(d.json)
	if n == 0 {
		return chunk, nil
	}
	if d.hasKey { // changes without versions apply in their order
		chunk.Changes.Versions = make([]connectors.ChangeVersion, n)
	}
	columns := to.Build()
	chunk.Rows = array.NewRecordBatch(d.schema, columns, int64(n))
	for _, c := range columns {
		c.Release()
	}
	return chunk, nil
}

func (d decoder) deadLetter(bad *formats.Bad, y yield, row int, after connectors.Position) connectors.BadRecord {
	where := fmt.Sprintf("row %d", row+1)
	if after != "" {
		where += fmt.Sprintf(" after position %.200s", after)
	}
	record := bad.Record([]byte(y.Rows[row]), where)
	if y.Problems[row] != "" {
		record.Incomplete = "it is only a description of the Python object"
	} else if d.hasKey {
		record.Incomplete = "it might replace a newer row of its key"
	}
	return record
}

// Redecode implements connectors.Redecoder.
func (s source) Redecode(ctx context.Context, req connectors.OpenRequest) (connectors.RedecodeFunc, error) {
	d, err := s.newDecoder(ctx, req)
	return func(to *batch.Builder, raw, _ []byte) error { return d.json.Decode(ctx, to, raw) }, err
}

package kafka

import (
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// OpColumn is the column by which a row says that it deletes its key in a compacted topic: its value
// is then OpDelete.
const (
	OpColumn = connectors.OpColumn
	OpDelete = connectors.OpDelete
)

// encoder turns rows into records.
type encoder struct {
	topic        string
	value, key   formats.Encoder
	values, keys projection
	op           int  // position of OpColumn, if it is applied; otherwise -1
	debezium     bool // values are changes of rows
	compacted    bool
	truncate     func() error // applies connectors.OpTruncate; nil: such rows are skipped
}

// projection is a selection of the columns of a batch.
type projection struct {
	schema  *arrow.Schema
	columns []int
}

func project(from *arrow.Schema, columns []int) projection {
	fields := make([]arrow.Field, len(columns))
	for i, c := range columns {
		fields[i] = from.Field(c)
	}
	return projection{arrow.NewSchema(fields, nil), columns}
}

// of returns the selected columns of a batch. The caller releases the result.
func (p projection) of(rows arrow.RecordBatch) arrow.RecordBatch {
	cols := make([]arrow.Array, len(p.columns))
	for i, c := range p.columns {
		cols[i] = rows.Column(c)
	}
	return array.NewRecordBatch(p.schema, cols, rows.NumRows())
}

// newEncoder returns the encoder of a sink for rows of a schema. Errors of kind Invalid say which
// column the format cannot hold.
func newEncoder(ctx context.Context, s *Sink, rows *arrow.Schema) (*encoder, error) {
	e := &encoder{topic: s.Topic, op: -1, debezium: s.Debezium, compacted: s.Compacted}
	var values, keys []int
	for i, f := range rows.Fields() {
		if s.changes() && f.Name == OpColumn {
			e.op = i
			continue
		}
		values = append(values, i)
	}
	// The check at a job's first start has found missing columns, but the key may have changed since.
	if err := invalid(s.checkKey(rows)); err != nil {
		return nil, err
	}
	for _, k := range s.Key {
		keys = append(keys, rows.FieldIndices(k)...)
	}
	e.values = project(rows, values)
	var err error
	if e.value, err = s.format().NewEncoder(ctx, formats.Topic{Name: s.Topic}, e.values.schema); err != nil {
		return nil, fmt.Errorf("encode the values of topic %q: %w", s.Topic, err)
	}
	if len(keys) == 0 {
		return e, nil
	}
	e.keys = project(rows, keys)
	if e.key, err = s.keyFormat().NewEncoder(ctx, formats.Topic{Name: s.Topic, Key: true}, e.keys.schema); err != nil {
		return nil, fmt.Errorf("encode the keys of topic %q: %w", s.Topic, err)
	}
	return e, nil
}

// records passes the records of all rows to send. The records keep their memory until they are sent.
func (e *encoder) records(ctx context.Context, rows arrow.RecordBatch, send func(*kgo.Record)) error {
	if e.op < 0 {
		return e.encode(ctx, rows, false, send)
	}
	// Encode runs of writes and of deletes separately: the format may reject the nulls of a delete.
	for from, to, n := 0, 0, int(rows.NumRows()); from < n; from = to {
		op := connectors.OpAt(rows, e.op, from)
		for to = from + 1; to < n && sameKind(op, connectors.OpAt(rows, e.op, to)); {
			to++
		}
		var err error
		if op != connectors.OpTruncate {
			run := rows.NewSlice(int64(from), int64(to))
			err = e.encode(ctx, run, op == OpDelete, send)
			run.Release()
		} else if e.truncate != nil {
			err = e.truncate()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sameKind reports whether two changes both write, both delete or both truncate.
func sameKind(a, b string) bool {
	return (a == OpDelete) == (b == OpDelete) && (a == connectors.OpTruncate) == (b == connectors.OpTruncate)
}

// encode sends the records of rows that all write, or all delete.
func (e *encoder) encode(ctx context.Context, rows arrow.RecordBatch, deletes bool, send func(*kgo.Record)) error {
	keys, err := encodeAll(ctx, e.key, e.keys, rows)
	var values *formats.Messages
	if err == nil && (!deletes || e.debezium) {
		values, err = encodeAll(ctx, e.value, e.values, rows)
	}
	if err != nil {
		return err
	}
	records := make([]kgo.Record, rows.NumRows())
	for i := range records {
		r := &records[i]
		if keys != nil {
			r.Key = keys.At(i)
		}
		if values != nil {
			r.Value = values.At(i)
		}
		if e.debezium {
			r.Value = change(connectors.OpAt(rows, e.op, i), r.Value)
		}
		send(r)
		if e.debezium && deletes && e.compacted { // so that the broker can forget the key
			send(&kgo.Record{Key: r.Key})
		}
	}
	return nil
}

// change returns a row, which is a JSON object, as a change in the form of Debezium.
func change(op string, row []byte) []byte {
	switch op {
	case OpDelete:
		return fmt.Appendf(nil, `{"before":%s,"after":null,"op":"d"}`, row)
	case connectors.OpUpdate:
		return fmt.Appendf(nil, `{"before":null,"after":%s,"op":"u"}`, row)
	}
	return fmt.Appendf(nil, `{"before":null,"after":%s,"op":"c"}`, row)
}

func encodeAll(ctx context.Context, e formats.Encoder, p projection, rows arrow.RecordBatch) (
	*formats.Messages, error) {
	if e == nil {
		return nil, nil
	}
	part := p.of(rows)
	defer part.Release()
	var out formats.Messages
	if err := e.Encode(ctx, &out, part); err != nil {
		return nil, err
	}
	return &out, nil
}

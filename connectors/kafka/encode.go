package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
	"github.com/sabot-stream/sabot/formats"
)

// In a compacted topic, a row whose OpColumn is OpDelete becomes a tombstone.
const (
	OpColumn = connectors.OpColumn
	OpDelete = connectors.OpDelete
)

// encoder turns rows into records.
type encoder struct {
	envelope     envelope
	value, key   formats.Encoder
	values, keys projection
	op           int  // index of OpColumn, or -1 for an append-only sink
	debezium     bool // wrap values in Debezium change events
	compacted    bool
	marks        mirroring.Marks
	// truncate applies a connectors.OpTruncate with its time. If it is nil, such rows are skipped.
	truncate func(at int64) error
	// softDelete replaces the tombstone of a key. It may be nil.
	softDelete func(key []byte, at int64) error
}

type projection struct {
	schema  *arrow.Schema
	columns []int
	isKey   bool // Kafka compares bytes, so equal values such as 1.0 and 1.00 must be spelled alike
}

func project(from *arrow.Schema, columns []int) projection {
	fields := make([]arrow.Field, len(columns))
	for i, c := range columns {
		fields[i] = from.Field(c)
	}
	return projection{schema: arrow.NewSchema(fields, nil), columns: columns}
}

// of returns the selected columns of a batch. The caller releases the result.
func (p projection) of(rows arrow.RecordBatch) arrow.RecordBatch {
	cols := make([]arrow.Array, len(p.columns))
	for i, c := range p.columns {
		cols[i] = rows.Column(c)
		// The key form of a MySQL collation is unfit for readers. As in a mirror, a new spelling of such a key
		// follows a delete of the old one.
		if p.isKey && types.Nondeterministic(cols[i].DataType()) == nil {
			cols[i] = batch.KeyForms(cols[i])
			defer cols[i].Release()
		}
	}
	return array.NewRecordBatch(p.schema, cols, rows.NumRows())
}

// newEncoder returns an Invalid error if the format cannot represent a column.
func newEncoder(ctx context.Context, s *Sink, rows *arrow.Schema) (*encoder, error) {
	e := &encoder{envelope: s.envelopeOf(rows), op: -1, debezium: s.Debezium, compacted: s.Compacted}
	e.marks = mirroring.MarksIn(rows, s.mirrored)
	var values, keys []int
	for i, f := range rows.Fields() {
		if s.upserts() && f.Name == OpColumn {
			e.op = i
			continue
		}
		if !e.envelope.has(i) {
			values = append(values, i)
		}
	}
	// The columns were checked at the job's first start, but may have been changed since.
	if err := invalid(append(s.checkKey(rows), s.checkEnvelope(rows)...)); err != nil {
		return nil, err
	}
	for _, k := range s.keyColumns(rows) {
		keys = append(keys, rows.FieldIndices(k)...)
	}
	if _, isRaw := s.format().(formats.Raw); isRaw && len(values) > 1 && s.mirrored == nil {
		// A raw value has room for one column, so it cannot repeat the key.
		values = slices.DeleteFunc(values, func(i int) bool { return slices.Contains(keys, i) })
	}
	e.values = project(rows, values)
	topic := formats.Topic{Name: s.Topic, Lossless: s.mirrored != nil}
	var err error
	if e.value, err = s.format().NewEncoder(ctx, topic, e.values.schema); err != nil {
		return nil, fmt.Errorf("encode the values of topic %q: %w", s.Topic, err)
	}
	if len(keys) == 0 {
		return e, nil
	}
	e.keys = project(rows, keys)
	e.keys.isKey, topic.Key = true, true
	if e.key, err = s.keyFormat().NewEncoder(ctx, topic, e.keys.schema); err != nil {
		return nil, fmt.Errorf("encode the keys of topic %q: %w", s.Topic, err)
	}
	return e, nil
}

// records encodes a batch and passes each record to send, which may retain it.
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
			err = e.truncate(e.marks.TimeOf(rows.Columns(), from))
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

// encode handles a run of upserts or a run of deletes.
func (e *encoder) encode(ctx context.Context, rows arrow.RecordBatch, deletes bool, send func(*kgo.Record)) error {
	keys, err := encodeAll(ctx, e.key, e.keys, rows)
	if deletes && e.softDelete != nil {
		for i := 0; i < int(rows.NumRows()) && err == nil; i++ {
			err = e.softDelete(keys.At(i), e.marks.TimeOf(rows.Columns(), i))
		}
		return err
	}
	var values *formats.Messages
	if err == nil && (!deletes || e.debezium) {
		values, err = encodeAll(ctx, e.value, e.values, rows)
	}
	if err != nil {
		return err
	}
	records := make([]kgo.Record, rows.NumRows())
	if err := e.envelope.fill(records, rows); err != nil {
		return err
	}
	for i := range records {
		r := &records[i]
		if keys != nil {
			r.Key = keys.At(i)
		}
		if values != nil {
			r.Value = values.At(i)
		}
		if e.debezium {
			r.Value = debeziumEvent(connectors.OpAt(rows, e.op, i), r.Value)
		}
		send(r)
		if e.debezium && deletes && e.compacted { // a tombstone lets compaction drop the key
			send(&kgo.Record{Key: r.Key})
		}
	}
	return nil
}

// debeziumEvent wraps a JSON row in a Debezium change event.
func debeziumEvent(op string, row []byte) []byte {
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

package kafka

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
	"github.com/sabot-stream/sabot/formats"
)

// keeper publishes the deletes and truncations of one output for a mirror that keeps their rows; see
// connectors.MirrorChanges. Only the topic has the last values of a row, and it has no index. So the keeper collects
// the deleted keys, reads the topic once for all of them, and writes their last records again with the marks.
type keeper struct {
	sink   *Sink
	client *kgo.Client
	run    string
	encode *encoder
	send   func(*kgo.Record)
	marks  mirroring.Marks    // among the columns of a value
	began  kadm.ListedOffsets // the records from there on belong to the open transaction

	deleted map[string]int64 // the time of each delete that has not been published yet, by record key
	size    int              // an upper bound of its bytes

	whole    formats.Decoder
	byColumn []formats.Decoder // nil until a value does not fit
}

// newKeeper must be called before the transaction has a record.
func (s *Sink) newKeeper(ctx context.Context, client *kgo.Client, run string, encode *encoder, send func(*kgo.Record)) (
	*keeper, error) {
	began, err := visibleEnds(ctx, kadm.NewClient(client), s.Topic)
	if err != nil {
		return nil, explain(err, permDescribe, s.Topic)
	}
	return &keeper{sink: s, client: client, run: run, encode: encode, send: send, began: began,
		marks: mirroring.MarksIn(encode.values.schema, s.mirrored), deleted: map[string]int64{}}, nil
}

// write sends a record, which supersedes a pending delete of its key.
func (k *keeper) write(r *kgo.Record) {
	delete(k.deleted, string(r.Key))
	k.send(r)
}

// delete notes the deletion of a key.
func (k *keeper) delete(ctx context.Context, key []byte, at int64) error {
	k.deleted[string(key)] = at
	if k.size += len(key) + 64; k.size < maxSeenBytes {
		return nil
	}
	return k.flush(ctx)
}

// flush publishes the pending deletes.
func (k *keeper) flush(ctx context.Context) error {
	if len(k.deleted) == 0 {
		return nil
	}
	defer k.forget()
	return k.rewrite(ctx, func(key []byte) (int64, bool) {
		at, isDeleted := k.deleted[string(key)]
		return at, isDeleted
	})
}

func (k *keeper) forget() { k.deleted, k.size = map[string]int64{}, 0 }

// truncate deletes all rows. It also rewrites those that are deleted already, if their columns have changed.
func (k *keeper) truncate(ctx context.Context, at int64) error {
	return k.rewrite(ctx, func(key []byte) (int64, bool) {
		if earlier, isDeleted := k.deleted[string(key)]; isDeleted {
			return earlier, true
		}
		return at, true
	})
}

// keptRecord is the latest record that a scan has found for a key.
type keptRecord struct {
	value []byte // nil for a tombstone
	isOwn bool   // the run has written it
	at    int64  // the time of its deletion
}

// rewrite deletes the rows of the keys that timeOf selects. It removes those that the run has not written.
func (k *keeper) rewrite(ctx context.Context, timeOf func(key []byte) (int64, bool)) (err error) {
	found, size, hasSent := map[placedKey]keptRecord{}, 0, false
	// Compaction works per partition, so a record must follow its predecessor.
	pinned := context.WithValue(ctx, keepPartition{}, true)
	emit := func() {
		// If the memory was full before, an older record of a key may have been sent, which the latest must follow.
		mustSend := hasSent
		for _, key := range slices.SortedFunc(maps.Keys(found), placedKey.compare) {
			var value []byte
			var isSame bool
			if value, isSame, err = k.deletedValue(ctx, found[key]); err != nil {
				return
			}
			if mustSend || !isSame {
				k.send(&kgo.Record{Key: []byte(key.bytes), Value: value, Partition: key.partition, Context: pinned})
				hasSent = true
			}
		}
		found, size = map[placedKey]keptRecord{}, 0
	}
	failure := k.scan(ctx, func(r *kgo.Record) bool {
		if at, ok := timeOf(r.Key); ok && r.Key != nil && err == nil {
			found[placedKey{r.Partition, string(r.Key)}] = keptRecord{bytes.Clone(r.Value), hasHeader(r, runHeader, k.run), at}
			if size += len(r.Key) + len(r.Value) + 96; size > maxSeenBytes {
				emit()
			}
		}
		return err == nil
	})
	if failure != nil {
		return fmt.Errorf("read the rows to delete: %w", explain(failure, permRead, k.sink.Topic))
	}
	if err == nil {
		emit()
	}
	return err
}

// scan visits the committed records of the topic, and then those that the open transaction has sent so far.
func (k *keeper) scan(ctx context.Context, visit func(*kgo.Record) bool) error {
	if err := k.client.Flush(ctx); err != nil {
		return err
	}
	topic := k.sink.Topic
	t, err := lookUp(ctx, k.client, topic)
	if err != nil {
		return err
	}
	starts, ends, err := offsetRange(ctx, k.client, topic)
	if err != nil {
		return err
	}
	if err := k.sink.scanCommittedRange(ctx, topic, starts, k.began[topic], visit); err != nil {
		return err
	}
	for number, end := range ends {
		from := max(k.began[topic][number].Offset, starts[number].Offset)
		_, err := scanPartition(ctx, k.client, t, number, from, end.Offset, math.MaxInt, func(r *kgo.Record) { visit(r) })
		if err != nil {
			return err
		}
	}
	return nil
}

// deletedValue returns the value of a record after its deletion, and reports whether that is the stored one. It
// returns a tombstone for a row that is not the run's, or cannot be read.
func (k *keeper) deletedValue(ctx context.Context, r keptRecord) (value []byte, isSame bool, err error) {
	if r.value == nil || !r.isOwn {
		return nil, r.value == nil, nil
	}
	stored := r.value
	if k.sink.Debezium {
		var event struct{ After json.RawMessage }
		if json.Unmarshal(stored, &event) != nil || event.After == nil {
			return nil, false, nil
		}
		stored = event.After
	}
	schema := k.encode.values.schema
	b := batch.NewBuilder(schema)
	if err := k.decode(ctx, b, stored); err != nil {
		return nil, false, err
	}
	columns := b.Build()
	defer vector.Release(columns)
	if columns[schema.FieldIndices(k.sink.Key[0])[0]].IsNull(0) { // as after a change of the format
		return nil, false, nil
	}
	row := array.NewRecordBatch(schema, columns, 1)
	defer row.Release()
	marked := k.marks.Delete(row, func(int) int64 { return r.at })
	defer marked.Release()
	var encoded formats.Messages
	if err := k.encode.value.Encode(ctx, &encoded, marked); err != nil {
		return nil, false, err
	}
	value = encoded.At(0)
	isSame = bytes.Equal(value, stored)
	if k.sink.Debezium {
		value = debeziumEvent(connectors.OpUpdate, value)
	}
	return value, isSame, nil
}

// nullIfInvalid implements cells.
type nullIfInvalid struct{ *batch.Builder }

func (b nullIfInvalid) AppendInvalid(column int, _ string) { b.AppendNull(column) }

// decode appends the row of a value. A column is null if its type has changed so that the value does not fit.
func (k *keeper) decode(ctx context.Context, to *batch.Builder, value []byte) (err error) {
	isUnfit := func(err error) bool { return formats.AsBad(err) != nil || sabot.KindOf(err) == sabot.Invalid }
	if k.sink.StoresJSON() {
		if newJSONRowDecoder(k.encode.values.schema.Fields(), nullIfInvalid{to}, false)(value) != nil { // it is no object
			for i := range k.encode.values.schema.NumFields() {
				to.AppendNull(i)
			}
		}
		return nil
	}
	columns := formats.Columns(k.encode.values.schema)
	topic := formats.Topic{Name: k.sink.Topic, Columns: k.encode.values.schema, Lossless: true}
	if k.whole == nil {
		if k.whole, err = k.sink.format().NewDecoder(ctx, topic, columns); err != nil {
			return err
		}
	}
	if err := k.whole.Decode(ctx, to, value); err == nil || !isUnfit(err) {
		return err
	}
	to.Truncate(0)
	for i := range columns {
		if len(k.byColumn) == i {
			d, err := k.sink.format().NewDecoder(ctx, topic, columns[i:i+1])
			if err != nil {
				return err
			}
			k.byColumn = append(k.byColumn, d)
		}
		if err := k.byColumn[i].Decode(ctx, to, value); isUnfit(err) {
			to.TruncateColumn(i, 0)
			to.AppendNull(i)
		} else if err != nil {
			return err
		}
	}
	return nil
}

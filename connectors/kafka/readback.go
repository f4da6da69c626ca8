package kafka

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"maps"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/rowhash"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// maxTrackedKeys bounds the memory with which ScanRows finds the last record of each key, to about
// 40 MB.
const maxTrackedKeys = 1 << 20

// StoresJSON implements rowhash.JSONDestination.
func (s *Sink) StoresJSON() bool {
	_, isJSON := s.format().(formats.JSON)
	return isJSON
}

// ScanRows implements rowhash.Destination. The rows are the last committed records of their keys,
// as after a compaction. A topic has no index, so it is read at least twice. The version of a row
// is its offset.
func (s *Sink) ScanRows(ctx context.Context, t rowhash.Table, _ []rowhash.Range, visit rowhash.Visitor) (
	read int64, err error) {
	live, read, err := s.findLiveRecords(ctx, maxTrackedKeys)
	if err != nil {
		return read, fmt.Errorf("read topic %q: %w", s.Topic, err)
	}
	rows := rowhash.NewBuffer(t, visit)
	decode, err := s.newRowDecoder(ctx, t, rows)
	if err != nil {
		return read, fmt.Errorf("decode topic %q: %w", s.Topic, err)
	}
	var failure error
	err = s.scanCommitted(ctx, s.Topic, 0, func(r *kgo.Record) bool {
		read++
		if offsets := live[r.Partition]; offsets != nil && offsets.Contains(uint64(r.Offset)) {
			failure = decode(r)
		}
		return failure == nil
	})
	if err = cmp.Or(failure, err); err != nil {
		return read, fmt.Errorf("read topic %q: %w", s.Topic, err)
	}
	return read, rows.Flush()
}

// keySlice selects the keys whose hashes have the given bits within a mask.
type keySlice struct{ mask, bits uint64 }

func (s keySlice) has(hash uint64) bool { return hash&s.mask == s.bits }

func (s keySlice) halves() (_, _ keySlice) {
	next := s.mask + 1
	return keySlice{s.mask | next, s.bits}, keySlice{s.mask | next, s.bits | next}
}

// findLiveRecords returns the offsets of the values that no later record of their key supersedes,
// by partition. Whenever it knows more than limit keys, it leaves half of them to another pass over
// the topic.
func (s *Sink) findLiveRecords(ctx context.Context, limit int) (live map[int32]*roaring64.Bitmap, read int64, _ error) {
	type place struct {
		partition int32
		offset    int64
	}
	live = map[int32]*roaring64.Bitmap{}
	seed, last := maphash.MakeSeed(), map[uint64]place{}
	for left := []keySlice{{}}; len(left) > 0; clear(last) {
		slice := left[0]
		left = left[1:]
		err := s.scanCommitted(ctx, s.Topic, 0, func(r *kgo.Record) bool {
			read++
			hash := maphash.Bytes(seed, r.Key) + uint64(r.Partition) // compaction works per partition
			if r.Value == nil {
				delete(last, hash)
			} else if slice.has(hash) {
				last[hash] = place{r.Partition, r.Offset}
			}
			if len(last) > limit {
				var later keySlice
				slice, later = slice.halves()
				left = append(left, later)
				maps.DeleteFunc(last, func(hash uint64, _ place) bool { return later.has(hash) })
			}
			return true
		})
		if err != nil {
			return nil, read, err
		}
		for _, p := range last {
			if live[p.partition] == nil {
				live[p.partition] = roaring64.New()
			}
			live[p.partition].Add(uint64(p.offset))
		}
	}
	return live, read, nil
}

// newRowDecoder returns a function that adds the row of a record to a buffer. If another writer's
// record cannot be decoded, all of its cells are invalid, and have the record's key.
func (s *Sink) newRowDecoder(ctx context.Context, t rowhash.Table, to *rowhash.Buffer) (
	func(*kgo.Record) error, error) {
	decode := newJSONRowDecoder(t.Schema().Fields(), to, s.Debezium)
	if !s.StoresJSON() {
		schema := t.Schema()
		d, err := s.format().NewDecoder(ctx, formats.Topic{Name: s.Topic, Columns: schema}, formats.Columns(schema))
		if err != nil {
			return nil, err
		}
		decode = func(value []byte) error { return d.Decode(ctx, to.Builder, value) }
	}
	return func(r *kgo.Record) error {
		if err := decode(r.Value); formats.AsBad(err) != nil {
			for i := range t.Columns {
				to.AppendInvalid(i, string(r.Key))
			}
		} else if err != nil {
			return err
		}
		return to.EndRow(uint64(r.Offset))
	}, nil
}

// cells receives the values of a decoded row, by column.
type cells interface {
	Append(column int, v types.Value)
	AppendNull(column int)
	AppendInvalid(column int, text string)
}

// newJSONRowDecoder returns a function that appends the cells of a JSON value. Unlike the decoder
// of a source, it accepts the strings that stand for NaN and the infinities, and keeps a row with
// an invalid value.
func newJSONRowDecoder(columns []arrow.Field, to cells, isDebezium bool) func([]byte) error {
	index := map[string]int{}
	for i, f := range columns {
		index[f.Name] = i
	}
	values := make([][]byte, len(columns))
	return func(message []byte) error {
		object := rowObject(message, isDebezium)
		if object == nil {
			return &formats.Bad{Reason: "it has no row"}
		}
		clear(values)
		for name, value := range jsontext.Children(object) {
			if i, ok := index[string(name)]; ok {
				values[i] = value
			}
		}
		for i, value := range values {
			typ := columns[i].Type
			if value == nil || value[0] == 'n' {
				to.AppendNull(i)
				continue
			}
			if value[0] == '"' && !types.IsJSON(typ) {
				value = jsontext.Unquote(value)
			}
			if v, ok := types.Parse(typ, text.UnsafeString(value)); ok {
				to.Append(i, v)
			} else {
				to.AppendInvalid(i, string(value))
			}
		}
		return nil
	}
}

// rowObject returns the JSON object with the columns of a message, or nil.
func rowObject(message []byte, isDebezium bool) []byte {
	message, err := formats.TrimSchemaHeader(message)
	if err != nil {
		return nil
	}
	object, ok := jsontext.Valid(message)
	if !ok || object[0] != '{' {
		return nil
	}
	if !isDebezium {
		return object
	}
	for name, value := range jsontext.Children(object) {
		if string(name) == "after" && value[0] == '{' {
			return value
		}
	}
	return nil
}

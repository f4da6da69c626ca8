package iceberg

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// staging writes the data files of one output. An output may exceed memory, so its rows are sorted and
// partitioned in chunks.
type staging struct {
	*converter
	files      fileWriter
	partitions partitioner
	op         int     // the index of connectors.OpColumn, or -1
	upsert     *upsert // nil without a key
	kept       keeping
	uploads    lake.Uploads
	started    time.Time
	tableID    string // the UUID of the table whose field IDs the files have

	chunk      []arrow.RecordBatch
	actions    []action // by row of the chunk
	bytes      int64
	chunkBytes int64
}

type action uint8

const (
	writeRow action = iota
	deleteRow
	skipRow
)

// stage writes the rows of an output, for which c has been bound. Small files wait for the commit.
func (s *Sink) stage(ctx context.Context, t *lake.Table, c *converter, out connectors.Output, w *writer) (
	*staging, error) {
	st, err := s.newStaging(t, c, out.Rows.Schema(), w.tag())
	if err != nil {
		return nil, err
	}
	st.kept.ownsStored = slices.Equal(w.KeyIDs, c.idsOf(s.Key))
	return st, st.write(ctx, out.Rows, out.Reject)
}

func (s *Sink) newStaging(t *lake.Table, c *converter, rows *arrow.Schema, tag string) (*staging, error) {
	_, op, err := s.columns(rows)
	if err != nil {
		return nil, err
	}
	st := &staging{converter: c, op: op, started: clock.Real().Now(), chunkBytes: s.budgets().chunk}
	st.kept = keeping{target: s.mirrored, marks: mirroring.MarksIn(c.values, s.mirrored)}
	st.tableID = t.TableUUID().String()
	st.files = fileWriter{table: t, schema: c.file, tag: tag, limit: s.budgets().file}
	if st.partitions, err = newPartitioner(t.Metadata, c.file); err != nil || len(s.Key) == 0 {
		return st, err
	}
	var key []int
	for _, name := range s.Key {
		key = append(key, slices.Index(c.columns, rows.FieldIndices(name)[0]))
	}
	st.upsert, err = s.newUpsert(t, c, key, tag, &st.uploads)
	return st, err
}

// write writes all rows.
func (s *staging) write(ctx context.Context, rows array.RecordReader, reject connectors.RejectFunc) error {
	defer s.dropChunk()
	add := s.add
	if s.kept.target != nil && s.kept.target.KeepsRows() {
		add = s.addKeeping
	}
	for offset := 0; rows.Next(); {
		if err := add(ctx, rows.RecordBatch(), offset, reject); err != nil {
			return err
		}
		offset += int(rows.RecordBatch().NumRows())
	}
	if err := cmp.Or(rows.Err(), ctx.Err()); err != nil {
		return err
	}
	s.files.uploads = &s.uploads // no later chunk will search the remaining files
	if err := s.writeChunk(ctx); err != nil {
		return err
	}
	if s.kept.isTruncated {
		if err := s.applyTruncation(ctx); err != nil {
			return err
		}
	}
	return s.files.flush(ctx)
}

func (s *staging) add(ctx context.Context, in arrow.RecordBatch, offset int, reject connectors.RejectFunc) error {
	direct := s.upsert == nil && s.partitions.fields == nil
	rows, err := s.convert(in, direct)
	if bad := formats.AsBad(err); bad != nil {
		return s.addUnfit(ctx, in, offset, reject, bad)
	}
	if err != nil {
		return err
	}
	defer rows.Release()
	var actions []action
	if !direct {
		actions = s.actionsOf(in)
	}
	for k, f := range s.file.Fields() {
		for i, isMissing := range missing(rows.Column(k), f) {
			if actions == nil {
				actions = make([]action, rows.NumRows())
			}
			if !isMissing || actions[i] != writeRow {
				continue
			}
			actions[i] = skipRow
			if s.upsert != nil && s.op >= 0 { // the result no longer has the key's previous row
				actions[i] = deleteRow
			}
			reason := fmt.Sprintf("column %q has a null where the table requires a value", f.Name)
			if err := reject(ctx, in, offset, connectors.Refusal{Row: i, Reason: reason, Column: f.Name}); err != nil {
				return err
			}
		}
	}
	if direct {
		return s.writeDirectly(ctx, rows, actions)
	}
	rows.Retain()
	s.chunk, s.actions = append(s.chunk, rows), append(s.actions, actions...)
	// A row also needs its index, and perhaps an entry for sorting.
	if s.bytes += batch.Bytes(rows.Columns()) + 16*rows.NumRows(); s.bytes < s.chunkBytes {
		return nil
	}
	return s.writeChunk(ctx)
}

// addUnfit bisects a batch with a value that does not fit its column, and rejects the rows at fault.
func (s *staging) addUnfit(ctx context.Context, in arrow.RecordBatch, offset int, reject connectors.RejectFunc,
	bad *formats.Bad) error {
	if n := in.NumRows(); n > 1 {
		first, second := in.NewSlice(0, n/2), in.NewSlice(n/2, n)
		defer first.Release()
		defer second.Release()
		if err := s.add(ctx, first, offset, reject); err != nil {
			return err
		}
		return s.add(ctx, second, offset+int(n/2), reject)
	}
	if connectors.OpAt(in, s.op, 0) != connectors.OpDelete {
		if err := reject(ctx, in, offset, bad.Refusal(0)); err != nil {
			return err
		}
	}
	if s.upsert == nil || s.op < 0 {
		return nil
	}
	return s.deleteKey(in)
}

// deleteKey deletes the previous row of a rejected row's key, which the result no longer has.
func (s *staging) deleteKey(row arrow.RecordBatch) error {
	columns := make([]arrow.Array, row.NumCols())
	defer vector.Release(columns)
	for i, c := range row.Columns() {
		if slices.Contains(s.upsert.columns, slices.Index(s.columns, i)) {
			c.Retain()
			columns[i] = c
		} else {
			columns[i] = batch.Nulls(c.DataType(), 1)
		}
	}
	key := array.NewRecordBatch(row.Schema(), columns, 1)
	defer key.Release()
	converted, err := s.convert(key, false)
	if formats.AsBad(err) != nil { // the table cannot have a row with this key
		return nil
	}
	if err == nil {
		s.chunk, s.actions = append(s.chunk, converted), append(s.actions, deleteRow)
	}
	return err
}

// writeFile appends converted rows to the file of a partition; see fileWriter.write.
func (s *staging) writeFile(p partition, rows arrow.RecordBatch, alone bool) error {
	isUUID := func(t arrow.DataType) bool { return types.Is(t, types.UUID) }
	if !types.Contains(types.StructOf(s.values.Fields()...), isUUID) { // other types have the layout of the file
		return s.files.write(p, rows, alone)
	}
	stored, err := scan.ToStored(rows, s.file)
	if err != nil {
		return err
	}
	defer stored.Release()
	return s.files.write(p, stored, alone)
}

// actionsOf returns the action for each row. A truncation takes effect at once.
func (s *staging) actionsOf(rows arrow.RecordBatch) []action {
	actions := make([]action, rows.NumRows())
	for i := 0; s.op >= 0 && i < len(actions); i++ {
		switch connectors.OpAt(rows, s.op, i) {
		case connectors.OpDelete:
			actions[i] = deleteRow
		case connectors.OpTruncate:
			for j := range i + 1 {
				actions[j] = skipRow
			}
			s.dropChunk()
			s.files.done = nil
			s.upsert.truncate()
		}
	}
	return actions
}

// writeDirectly appends rows to a table without partitions. actions is nil if all are written.
func (s *staging) writeDirectly(ctx context.Context, rows arrow.RecordBatch, actions []action) error {
	var rejected []connectors.Refusal
	for i, a := range actions {
		if a == skipRow {
			rejected = append(rejected, connectors.Refusal{Row: i})
		}
	}
	var err error
	for _, part := range connectors.Accepted(rows, rejected) {
		err = cmp.Or(err, s.writeFile(partition{spec: s.partitions.spec}, part, false))
		part.Release()
	}
	if err != nil {
		return err
	}
	return s.files.roll(ctx)
}

func (s *staging) dropChunk() {
	for _, rows := range s.chunk {
		rows.Release()
	}
	s.chunk, s.actions, s.bytes = nil, nil, 0
}

// writeChunk writes the buffered rows. With a key, it writes only the last row of each, in key order.
func (s *staging) writeChunk(ctx context.Context) error {
	if len(s.actions) == 0 {
		return nil
	}
	columns, err := concatenate(s.chunk)
	actions := s.actions
	defer vector.Release(columns)
	s.dropChunk()
	if err != nil {
		return err
	}
	var rows []int32
	for i, a := range actions {
		if a != skipRow {
			rows = append(rows, int32(i))
		}
	}
	if s.upsert != nil {
		keys, err := s.upsert.keysOf(columns)
		if err != nil {
			return err
		}
		var sorted rowkey.Column
		rows, sorted = lastOfEachKey(keys, rows)
		if err := s.upsert.supersede(ctx, sorted, s.files.done); err != nil {
			return err
		}
		if s.kept.marks.IsSoft() {
			if err := s.writeDeleted(ctx, columns, keys, actions, rows); err != nil {
				return err
			}
		}
		rows = slices.DeleteFunc(rows, func(i int32) bool { return actions[i] == deleteRow })
	}
	if err := s.writeRows(columns, rows); err != nil {
		return err
	}
	if s.upsert != nil { // the next chunk may have to delete these rows
		return s.files.flush(ctx)
	}
	return s.files.roll(ctx)
}

func (s *staging) writeRows(columns []arrow.Array, rows []int32) error {
	partitions, groups, err := s.partitions.split(columns, rows)
	for g := 0; g < len(groups) && err == nil; g++ {
		own := make([]arrow.Array, len(columns))
		for k, c := range columns {
			own[k] = batch.Take(c, groups[g])
		}
		part := array.NewRecordBatch(batch.SchemaOf(s.values, own), own, int64(len(groups[g])))
		err = s.writeFile(partitions[g], part, true)
		part.Release()
		vector.Release(own)
	}
	return err
}

func concatenate(batches []arrow.RecordBatch) (columns []arrow.Array, err error) {
	columns = make([]arrow.Array, batches[0].NumCols())
	for k := 0; k < len(columns) && err == nil; k++ {
		parts := make([]arrow.Array, len(batches))
		for i, rows := range batches {
			parts[i] = rows.Column(k)
		}
		columns[k], err = array.Concatenate(parts, memory.DefaultAllocator)
	}
	return columns, err
}

// lastOfEachKey returns the last of the rows for each key, and their keys, both in key order.
func lastOfEachKey(keys rowkey.Column, rows []int32) (last []int32, sorted rowkey.Column) {
	sortByKey(keys, rows)
	last = slices.CompactFunc(rows, func(a, b int32) bool { return bytes.Equal(keys.At(int(a)), keys.At(int(b))) })
	sorted.Offsets = make([]int32, 1, len(last)+1)
	for _, i := range last {
		sorted.Bytes = append(sorted.Bytes, keys.At(int(i))...)
		sorted.Offsets = append(sorted.Offsets, int32(len(sorted.Bytes)))
	}
	return last, sorted
}

// sortByKey sorts rows by their keys, and those with equal keys in reverse. Most comparisons need only the
// eight bytes after the prefix that all keys share, which it keeps next to the row to avoid cache misses.
func sortByKey(keys rowkey.Column, rows []int32) {
	if len(rows) == 0 {
		return
	}
	shared := keys.At(int(rows[0]))
	for _, i := range rows {
		for !bytes.HasPrefix(keys.At(int(i)), shared) {
			shared = shared[:len(shared)-1]
		}
	}
	type entry struct {
		head uint64
		row  int32
	}
	entries := make([]entry, len(rows))
	for k, i := range rows {
		var head [8]byte
		copy(head[:], keys.At(int(i))[len(shared):])
		entries[k] = entry{binary.BigEndian.Uint64(head[:]), i}
	}
	slices.SortFunc(entries, func(a, b entry) int {
		if a.head != b.head {
			return cmp.Compare(a.head, b.head)
		}
		return cmp.Or(bytes.Compare(keys.At(int(a.row)), keys.At(int(b.row))), cmp.Compare(b.row, a.row))
	})
	for k, e := range entries {
		rows[k] = e.row
	}
}

// errRestage makes the engine publish an output again from its first row.
var errRestage = base.WithKind(base.Retry,
	errors.New("the table has changed while an output was written, which is now written again"))

// change returns the snapshot that applies the output to the loaded table.
func (s *staging) change(ctx context.Context) (lake.Change, error) {
	isReplaced := s.files.table.TableUUID().String() != s.tableID
	if isReplaced || clock.Real().Now().Sub(s.started) > lake.MaxStagingTime {
		return lake.Change{}, errRestage
	}
	if s.upsert == nil {
		return lake.Change{Added: s.files.done, Uploads: &s.uploads}, nil
	}
	return s.upsert.change(ctx, s.files.done)
}

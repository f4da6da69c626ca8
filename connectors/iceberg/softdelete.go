package iceberg

import (
	"context"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// A mirror may keep the rows that are deleted or truncated; see connectors.MirrorChanges. Files are immutable, so the
// sink reads such a row and writes it again with its marks. A delete is thus an upsert like any other. A truncation
// is applied at the end of its output, to the rows that have not been written again by then.

// keeping is the state of a staging for such a mirror.
type keeping struct {
	target *connectors.MirrorTarget // nil unless the sink serves a mirror
	marks  mirroring.Marks          // among the converted columns
	// ownsStored means that the run has written the table's rows under the same key, so a truncation may keep them.
	ownsStored bool

	isTruncated bool
	truncatedAt int64
	filesBefore int // the number of staged files that precede the last truncation
}

// addKeeping is add for a mirror whose truncations may keep rows.
func (s *staging) addKeeping(ctx context.Context, in arrow.RecordBatch, offset int, reject connectors.RejectFunc) error {
	in.Retain()
	defer func() { in.Release() }()
	for at := mirroring.FindTruncation(in); at >= 0; at = mirroring.FindTruncation(in) {
		before := in.NewSlice(0, int64(at))
		err := s.add(ctx, before, offset, reject)
		before.Release()
		if err != nil {
			return err
		}
		if err := s.writeChunk(ctx); err != nil {
			return err
		}
		if !s.kept.ownsStored { // only the rows of this output are kept
			s.upsert.truncated = true
		}
		s.kept.isTruncated, s.kept.filesBefore = true, len(s.files.done)
		s.kept.truncatedAt = mirroring.MarksIn(in.Schema(), s.kept.target).TimeOf(in.Columns(), at)
		rest := in.NewSlice(int64(at+1), in.NumRows())
		in.Release()
		in, offset = rest, offset+at+1
	}
	return s.add(ctx, in, offset, reject)
}

// writeDeleted writes the last version of each key that a chunk deletes. last has the chunk's last row of each key,
// in key order.
func (s *staging) writeDeleted(ctx context.Context, columns []arrow.Array, keys rowkey.Column, actions []action,
	last []int32) error {
	deletes := slices.DeleteFunc(slices.Clone(last), func(i int32) bool { return actions[i] != deleteRow })
	if len(deletes) == 0 {
		return nil
	}
	pending := map[string]int64{} // the times of the deletes whose rows have not been found yet
	for _, i := range deletes {
		pending[string(keys.At(int(i)))] = s.kept.marks.TimeOf(columns, int(i))
	}
	// The candidates are searched from the newest to the oldest.
	search := func(from []arrow.Array, keys rowkey.Column, isStored func(row int) bool) error {
		var rows []int32
		var times []int64
		for i := keys.Len() - 1; i >= 0; i-- {
			if at, ok := pending[string(keys.At(i))]; ok && isStored(i) {
				delete(pending, string(keys.At(i)))
				rows, times = append(rows, int32(i)), append(times, at)
			}
		}
		found := make([]arrow.Array, len(from))
		defer vector.Release(found)
		for k, c := range from {
			found[k] = batch.Take(c, rows)
		}
		return s.writeKept(ctx, found, func(row int) int64 { return times[row] })
	}
	staged := slices.Clone(s.files.done)
	if err := search(columns, keys, func(i int) bool { return actions[i] == writeRow }); err != nil || len(pending) == 0 {
		return err
	}
	tasks, files, err := s.tasksOf(ctx, staged)
	if err != nil {
		return err
	}
	_, sorted := lastOfEachKey(keys, deletes)
	hits := map[string]*roaring64.Bitmap{}
	if err := s.upsert.search(ctx, []keySet{newKeySet(sorted)}, files, hits); err != nil {
		return err
	}
	for _, task := range slices.Backward(tasks) {
		err := s.readRows(ctx, task, hits[task.File.FilePath()], func(stored []arrow.Array) error {
			keys, err := s.upsert.keysOf(stored)
			if err != nil {
				return err
			}
			return search(stored, keys, func(int) bool { return true })
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// applyTruncation replaces the files from before the output's last truncation with their rows that are still current.
func (s *staging) applyTruncation(ctx context.Context) error {
	u := s.upsert
	hasOtherColumns := u.table.CurrentSchema().NumFields() > s.file.NumFields() // they may have been excluded
	if !s.kept.marks.IsSoft() && !hasOtherColumns {
		return nil
	}
	if !u.truncated {
		stored, err := u.table.Files(ctx, 0)
		if err == nil {
			err = u.searchTable(ctx, stored)
		}
		if err != nil {
			return err
		}
	}
	tasks, _, err := s.tasksOf(ctx, s.files.done[:s.kept.filesBefore])
	if err != nil {
		return err
	}
	for _, task := range tasks {
		current := roaring64.New()
		current.AddRange(0, uint64(task.File.Count()))
		if superseded := u.hits[task.File.FilePath()]; superseded != nil {
			current.AndNot(superseded)
		}
		err := s.readRows(ctx, task, current, func(stored []arrow.Array) error {
			return s.writeKept(ctx, stored, func(int) int64 { return s.kept.truncatedAt })
		})
		if err != nil {
			return err
		}
	}
	s.files.done, u.truncated = s.files.done[s.kept.filesBefore:], true
	return nil
}

// tasksOf returns the data files of the table, unless the output has removed them, followed by some staged files.
func (s *staging) tasksOf(ctx context.Context, staged []ice.DataFile) (tasks []scan.Task, files []ice.DataFile, err error) {
	if !s.upsert.truncated {
		var stored []lake.File
		if stored, err = s.upsert.table.Files(ctx, 0); err != nil {
			return nil, nil, err
		}
		tasks = scan.Plan(s.upsert.table, stored)
	}
	for _, f := range staged {
		tasks = append(tasks, scan.Whole(f))
	}
	for _, task := range tasks {
		files = append(files, task.File.DataFile)
	}
	return tasks, files, nil
}

// readRows passes the live rows at some positions of a file to use, as converted columns. Positions may be nil.
func (s *staging) readRows(ctx context.Context, task scan.Task, positions *roaring64.Bitmap,
	use func([]arrow.Array) error) error {
	if positions == nil || positions.IsEmpty() {
		return nil
	}
	t := s.upsert.table
	release, err := s.upsert.budgets.reading.reserveCompaction(ctx, task.File.FileSizeBytes())
	if err != nil {
		return err
	}
	defer release()
	options := scan.Options{Schema: s.values, Only: positions}
	for _, f := range s.file.Fields() {
		field, _ := t.CurrentSchema().FindFieldByID(scan.FieldID(f))
		options.Fields = append(options.Fields, field)
	}
	err = scan.New(t, nil).Each(ctx, task, options, func(rows arrow.RecordBatch) error { return use(rows.Columns()) })
	if err != nil {
		return fmt.Errorf("keep the deleted rows of %s: %w", task.File.FilePath(), err)
	}
	return nil
}

// writeKept writes stored rows as deleted.
func (s *staging) writeKept(ctx context.Context, columns []arrow.Array, timeOf func(row int) int64) error {
	if columns[0].Len() == 0 {
		return nil
	}
	stored := array.NewRecordBatch(batch.SchemaOf(s.values, columns), columns, int64(columns[0].Len()))
	defer stored.Release()
	marked := s.kept.marks.Delete(stored, timeOf)
	defer marked.Release()
	var err error
	if s.partitions.fields == nil { // the rows may share a row group with the next
		err = s.writeFile(partition{spec: s.partitions.spec}, marked, false)
	} else {
		all := make([]int32, marked.NumRows())
		for i := range all {
			all[i] = int32(i)
		}
		err = s.writeRows(marked.Columns(), all)
	}
	if err != nil {
		return err
	}
	return s.files.roll(ctx)
}

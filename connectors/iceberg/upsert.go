package iceberg

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	ice "github.com/apache/iceberg-go"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
	"github.com/sabot-stream/sabot/connectors/internal/conform"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// upsert finds the rows that the keys of one output replace or delete.
type upsert struct {
	table   *lake.Table
	tag     string
	uploads *lake.Uploads
	cache   *fileCache
	budgets budgets
	columns []int         // of the key, among those of the converter
	key     *arrow.Schema // the types in which they are compared; see comparedType
	fields  []ice.NestedField
	bounded ice.NestedField // the first field, or none if its bounds do not apply to the compared type

	truncated bool
	pending   []keySet        // not yet looked up in all files of the table
	searched  map[string]bool // the files in which the pending keys have been looked up
	// complete has the files in which keys have been looked up that are no longer pending, because they
	// would exceed memory. It is nil if there are no such keys.
	complete map[string]bool

	mu   sync.Mutex
	hits map[string]*roaring64.Bitmap // the positions of the keys, by data file
}

func (s *Sink) newUpsert(t *lake.Table, c *converter, columns []int, tag string, uploads *lake.Uploads) (
	*upsert, error) {
	u := &upsert{table: t, tag: tag, uploads: uploads, cache: s.cache, budgets: s.budgets(), columns: columns,
		searched: map[string]bool{}, hits: map[string]*roaring64.Bitmap{}}
	var fields []arrow.Field
	for _, k := range columns {
		stored, _ := t.CurrentSchema().FindFieldByID(scan.FieldID(c.file.Field(k)))
		compared := c.values.Field(k)
		compared.Type = comparedType(c.spelled.Field(k).Type, compared.Type)
		fields, u.fields = append(fields, compared), append(u.fields, stored)
	}
	u.key = arrow.NewSchema(fields, nil)
	if !types.HasKeyForm(fields[0].Type) {
		u.bounded = u.fields[0]
	}
	s.cache.useKey(fmt.Sprint(u.fields, u.key))
	_, err := rowkey.NewEncoder(fields)
	return u, err
}

// comparedType returns the type in which the values of a key column are compared. That is the stored type, unless
// the table has the text of values that can be spelled in several ways, such as 1.0 and 1.00.
func comparedType(job, stored arrow.DataType) arrow.DataType {
	if !types.HasKeyForm(job) || !types.Contains(stored, types.IsString) {
		return stored
	}
	return types.MapLeaves(job, func(t arrow.DataType) arrow.DataType {
		switch {
		case types.IsBigNumeric(t): // earlier rows may have had other bounds
			return types.Numeric
		case types.HasKeyForm(t):
			return t
		}
		return batch.Canonical(storedType(t))
	})
}

func (u *upsert) encode(key []arrow.Array) (keys rowkey.Column) {
	encoder, _ := rowkey.NewEncoder(u.key.Fields()) // newUpsert has checked the types
	encoder.Encode(key, key[0].Len(), &keys)
	return keys
}

// keysOf returns the keys of converted rows.
func (u *upsert) keysOf(columns []arrow.Array) (rowkey.Column, error) {
	key, fields := make([]arrow.Array, len(u.columns)), u.key.Fields()
	for i, k := range u.columns {
		key[i], fields[i].Type = columns[k], columns[k].DataType()
	}
	stored := array.NewRecordBatch(arrow.NewSchema(fields, nil), key, int64(key[0].Len()))
	compared, err := conform.Batch(stored, u.key, false)
	if err != nil {
		return rowkey.Column{}, err
	}
	defer compared.Release()
	return u.encode(compared.Columns()), nil
}

func (u *upsert) truncate() {
	u.truncated, u.pending, u.complete = true, nil, nil
	clear(u.hits)
}

// supersede deletes the rows with the sorted keys from the table, and from the files staged so far.
func (u *upsert) supersede(ctx context.Context, sorted rowkey.Column, staged []ice.DataFile) error {
	set := newKeySet(sorted)
	if err := u.search(ctx, []keySet{set}, staged, u.hits); err != nil || u.truncated {
		return err
	}
	u.pending = append(u.pending, set)
	size := int64(0)
	for _, set := range u.pending {
		size += set.bytes()
	}
	if size < u.budgets.pendingKeys {
		return nil
	}
	files, err := u.table.Files(ctx, 0)
	if err == nil {
		err = u.searchTable(ctx, files)
	}
	u.pending, u.complete, u.searched = nil, u.searched, map[string]bool{}
	return err
}

// searchTable looks up the pending keys in the files that are new since the last call.
func (u *upsert) searchTable(ctx context.Context, files []lake.File) error {
	var unseen []ice.DataFile
	for _, f := range files {
		if !f.IsData() || u.searched[f.FilePath()] {
			continue
		}
		if u.complete != nil && !u.complete[f.FilePath()] {
			return errRestage
		}
		unseen, u.searched[f.FilePath()] = append(unseen, f.DataFile), true
	}
	return u.search(ctx, u.pending, unseen, u.hits)
}

// search adds the positions of some keys to hits.
func (u *upsert) search(ctx context.Context, sets []keySet, files []ice.DataFile,
	hits map[string]*roaring64.Bitmap) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(lake.Concurrency)
	for _, f := range files {
		sets := slices.DeleteFunc(slices.Clone(sets), func(s keySet) bool { return !s.overlaps(f, u.bounded) })
		if len(sets) > 0 {
			all.Go(func() error { return u.searchFile(ctx, sets, f, hits) })
		}
	}
	return all.Wait()
}

func (u *upsert) searchFile(ctx context.Context, sets []keySet, f ice.DataFile,
	hits map[string]*roaring64.Bitmap) error {
	found, position := roaring64.New(), uint64(0)
	var hashes []uint64
	probe := func(keys rowkey.Column) {
		hashes = rowkey.Hash(keys, hashes[:0])
		for _, set := range sets {
			set.probe(keys, hashes, func(i int) { found.Add(position + uint64(i)) })
		}
		position += uint64(keys.Len())
	}
	err := u.cache.scanKeys(f, u.budgets.cachedKeys, probe, func(yield func(rowkey.Column)) error {
		return u.readKeys(ctx, f, yield)
	})
	if err != nil {
		return fmt.Errorf("read the keys of %s: %w", f.FilePath(), err)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if earlier := hits[f.FilePath()]; earlier != nil {
		earlier.Or(found)
	} else if !found.IsEmpty() {
		hits[f.FilePath()] = found
	}
	return nil
}

// readKeys yields the keys of all rows of a file, including the deleted ones.
func (u *upsert) readKeys(ctx context.Context, f ice.DataFile, yield func(rowkey.Column)) error {
	release, err := u.budgets.reading.reserveSearch(ctx, f)
	if err != nil {
		return err
	}
	defer release()
	options := scan.Options{Fields: u.fields, Schema: u.key}
	return scan.New(u.table, nil).Each(ctx, scan.Whole(f), options, func(key arrow.RecordBatch) error {
		yield(u.encode(key.Columns()))
		return nil
	})
}

// change returns the snapshot that adds the staged files to the loaded table, and deletes the old rows.
func (u *upsert) change(ctx context.Context, staged []ice.DataFile) (c lake.Change, err error) {
	files, err := u.table.Files(ctx, 0)
	if err != nil {
		return c, err
	}
	c.Uploads = u.uploads
	if u.truncated {
		c.Removed, files = files, nil
	} else {
		defer u.table.Storage.ReadAhead(ctx, u.likelyDeletes(files))()
		if err := u.searchTable(ctx, files); err != nil {
			return c, err
		}
	}
	u.cache.retain(files)
	for _, f := range staged {
		files = append(files, lake.File{DataFile: f})
	}
	deletes, applicable := newDeleteIndex(files), scan.NewDeleteIndex(u.table, files)
	var mu sync.Mutex
	emptied := map[string]bool{}
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(lake.Concurrency)
	for _, f := range files {
		if u.hits[f.FilePath()] == nil {
			continue
		}
		all.Go(func() error {
			// Readers ignore deletes that are filed under another partition than their data file, as DuckDB's
			// are after the partitioning has changed. Such rows must be deleted again.
			var earlier []lake.File
			if f.IsCommitted() {
				earlier = slices.DeleteFunc(applicable.Task(f).Deletes, scan.IsEquality)
			}
			own, empty, err := u.deleteFrom(ctx, f, earlier, deletes.exclusive[f.FilePath()])
			mu.Lock()
			defer mu.Unlock()
			c.Added, c.Removed = append(c.Added, own.Added...), append(c.Removed, own.Removed...)
			emptied[f.FilePath()] = empty
			return err
		})
	}
	err = all.Wait()
	for _, f := range files {
		if isStaged := !f.IsCommitted(); isStaged && !emptied[f.FilePath()] {
			c.Added = append(c.Added, f.DataFile)
		} else if !isStaged && emptied[f.FilePath()] {
			c.Removed = append(c.Removed, f)
		}
	}
	return c, err
}

// likelyDeletes returns the delete files that are worth reading together with the keys of their
// data files. They are needed only if those have a pending key, which would cost another round trip
// to find out.
func (u *upsert) likelyDeletes(files []lake.File) (likely []lake.File) {
	deletes := newDeleteIndex(files)
	for _, f := range files {
		mayHave := func(s keySet) bool { return s.overlaps(f.DataFile, u.bounded) }
		own := deletes.exclusive[f.FilePath()]
		if len(own) > 0 && !u.cache.has(f) && slices.ContainsFunc(u.pending, mayHave) {
			likely = append(likely, own...)
		}
	}
	likely = slices.DeleteFunc(likely, u.cache.has)
	return likely[:min(len(likely), lake.Concurrency)]
}

// The delete files of a data file are replaced by one if they are small or many.
const (
	smallDeletes   = 10_000 // positions
	maxDeleteFiles = 5
)

// deleteFrom returns the change of delete files that removes the hits from a data file, and reports whether
// no row remains. The caller then removes the data file. Earlier lists its position deletes, and own those that
// refer to no other data file.
func (u *upsert) deleteFrom(ctx context.Context, f lake.File, earlier, own []lake.File) (
	c lake.Change, empty bool, err error) {
	all, err := u.cache.deletedFrom(ctx, u.table, f, earlier)
	if err != nil {
		return c, false, err
	}
	positions := roaring64.AndNot(u.hits[f.FilePath()], all)
	if positions.IsEmpty() {
		return c, false, nil
	}
	all.Or(positions)
	if int64(all.GetCardinality()) >= f.Count() {
		return lake.Change{Removed: own}, true, nil
	}
	if len(own) >= maxDeleteFiles || rowsIn(own) < smallDeletes {
		c.Removed, positions = own, all
	}
	written, err := writeDeletes(ctx, u.table, u.tag, u.uploads, f.DataFile, positions)
	if err != nil {
		return c, false, err
	}
	u.cache.addPositions(written.FilePath(), map[string]*roaring64.Bitmap{f.FilePath(): positions})
	c.Added = append(c.Added, written)
	return c, false, nil
}

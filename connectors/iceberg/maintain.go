package iceberg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
)

// Compaction is size-tiered. Its work after one commit is bounded, so that it fits into an invocation of a
// function.
const (
	filesPerMerge   = 10
	smallestTier    = 1 << 20 // bytes; each further tier has files that are ten times as large
	deletedPercent  = 30      // of a larger file, at which it is rewritten
	maxMergedFiles  = 500
	maxMergedTarget = 2      // times the target size of a file
	maxListedFiles  = 20_000 // the newest files of a table are the small ones
)

// maintains reports whether the sink maintains the loaded table.
func (s *Sink) maintains(t *lake.Table) bool {
	if s.Maintain == nil {
		return t.IsOwn() && !s.isManaged()
	}
	return *s.Maintain && !s.isManaged()
}

// isManaged reports whether the catalog maintains its tables itself.
func (s *Sink) isManaged() bool {
	_, managed := s.Catalog.(S3Tables)
	return managed
}

// checkMaintenance refuses malformed retention settings, and tells the user if the table will be maintained
// less than the options suggest.
func (s *Sink) checkMaintenance(env connectors.Env, t *lake.Table) error {
	notice := ""
	if s.maintains(t) {
		retention, err := t.Retention(s.KeepSnapshots)
		if err != nil {
			return err
		}
		if s.KeepSnapshots > 0 && retention.MainAge > s.KeepSnapshots {
			notice = fmt.Sprintf("%s keeps its snapshots for %s, which keep_snapshots cannot shorten. To change that, "+
				"set max-snapshot-age-ms of its branch main, and its property %s.", s.location(), retention.MainAge,
				table.MaxSnapshotAgeMsKey)
		}
	} else if s.Maintain == nil && !s.isManaged() {
		notice = fmt.Sprintf("Sabot did not create %s, so it neither compacts it nor expires its snapshots. If no "+
			"other engine does, set maintain = true; otherwise maintain = false hides this note.", s.location())
	}
	if notice != "" && env.Notice != nil {
		env.Notice(notice)
	}
	return nil
}

// maintain compacts the table and expires snapshots. Both yield to other writers, and are tried again after
// the next commit.
func (s *Sink) maintain(ctx context.Context, t *lake.Table) error {
	var failures []error
	if err := s.compact(ctx, t); err != nil && !errors.Is(err, lake.ErrConflict) {
		failures = append(failures, fmt.Errorf("compact: %w", err))
	}
	retention, err := t.Retention(s.KeepSnapshots)
	if err == nil {
		err = t.Expire(ctx, retention)
	}
	if err != nil && !errors.Is(err, lake.ErrConflict) {
		failures = append(failures, fmt.Errorf("expire snapshots: %w", err))
	}
	return errors.Join(failures...)
}

// rewritable returns the data files that a compaction may replace. Files that equality deletes may
// apply to are omitted, because no count in the manifests could confirm which of their rows are
// live.
func rewritable(files []lake.File) []lake.File {
	lastEquality := int64(0)
	for _, f := range files {
		if f.ContentType() == ice.EntryContentEqDeletes {
			lastEquality = max(lastEquality, f.Sequence())
		}
	}
	return slices.DeleteFunc(slices.Clone(files), func(f lake.File) bool {
		isPlainParquet := strings.EqualFold(string(f.FileFormat()), string(ice.ParquetFile)) && len(f.KeyMetadata()) == 0
		return !f.IsData() || !isPlainParquet || f.Sequence() < lastEquality
	})
}

// mergeGroup is what files must have in common to be merged.
type mergeGroup struct {
	partition string
	tag       string // appended rows stay in files of their writer, so that --fresh can remove them
	tier      int
}

// pickMerges returns the sets of files to rewrite, each in the order in which they were added.
func pickMerges(files []lake.File, target int64, byWriter bool) (merges [][]lake.File) {
	deletes, groups, due := newDeleteIndex(files), map[mergeGroup][]lake.File{}, map[mergeGroup]bool{}
	for _, f := range rewritable(files) {
		g := mergeGroup{partition: partitionOf(f).key}
		for size := int64(smallestTier); size <= f.FileSizeBytes(); size *= filesPerMerge {
			g.tier++
		}
		if byWriter {
			g.tag = lake.Tag(f.FilePath())
		}
		sparse := g.tier > 0 && rowsIn(deletes.exclusive[f.FilePath()])*100 >= f.Count()*deletedPercent
		if sparse || f.FileSizeBytes() < target/2 {
			groups[g] = append(groups[g], f)
			due[g] = due[g] || sparse || len(groups[g]) >= filesPerMerge || bytesIn(groups[g]) >= target
		}
	}
	// The groups with the most files come first, because they slow readers down most.
	count, size := 0, int64(0)
	for _, g := range slices.SortedFunc(maps.Keys(groups), func(a, b mergeGroup) int {
		return cmp.Or(len(groups[b])-len(groups[a]), a.tier-b.tier, cmp.Compare(a.partition+a.tag, b.partition+b.tag))
	}) {
		if !due[g] || count+2 > maxMergedFiles || size >= maxMergedTarget*target {
			continue
		}
		files, n := groups[g], 0
		slices.SortStableFunc(files, func(a, b lake.File) int { return cmp.Compare(a.Sequence(), b.Sequence()) })
		for own := int64(0); n < len(files) && own < target && count < maxMergedFiles; n, count = n+1, count+1 {
			own, size = own+files[n].FileSizeBytes(), size+files[n].FileSizeBytes()
		}
		merges = append(merges, files[:n])
	}
	return merges
}

func bytesIn(files []lake.File) (size int64) {
	for _, f := range files {
		size += f.FileSizeBytes()
	}
	return size
}

// stagedCompaction is a rewrite of data files that has not been committed.
type stagedCompaction struct {
	table    string // its UUID
	schema   int
	replaced []lake.File
	deletes  deleteIndex // of the snapshot that was read
	copied   rowDigest   // the rows that were read from it
	written  []ice.DataFile
	release  func() // its memory
}

// compact commits one snapshot that rewrites small files, and files with many deleted rows.
func (s *Sink) compact(ctx context.Context, t *lake.Table) error {
	c, err := s.stageCompaction(ctx, t)
	if c == nil {
		return err
	}
	defer c.release()
	return c.commit(ctx, t)
}

// stageCompaction writes the files of the compaction that is due. It returns nil if there is none.
// The caller must release the result.
func (s *Sink) stageCompaction(ctx context.Context, t *lake.Table) (*stagedCompaction, error) {
	files, err := t.Files(ctx, maxListedFiles)
	if err != nil {
		return nil, err
	}
	merges := pickMerges(files, s.budgets().file, len(s.Key) == 0)
	if merges == nil {
		return nil, nil
	}
	c := &stagedCompaction{table: t.TableUUID().String(), schema: t.CurrentSchema().ID, replaced: slices.Concat(merges...),
		deletes: newDeleteIndex(files)}
	if c.release, err = s.budgets().reading.reserveCompaction(ctx, bytesIn(c.replaced)); err != nil {
		return nil, err
	}
	var inputs []lake.File
	for _, f := range c.replaced {
		inputs = append(append(inputs, c.deletes.of(f)...), f)
	}
	defer t.Storage.ReadAhead(ctx, inputs)()
	if c.written, err = s.rewrite(ctx, t, merges, scan.NewDeleteIndex(t, files), &c.copied); err != nil {
		c.release()
		return nil, err
	}
	return c, nil
}

// commit verifies the new files, and replaces the old ones. It does nothing if another writer has changed
// their rows. The table must still be at the version that was read.
//
// The verification reads all rows a second time. That is worth it, because the table outlives the
// job, and a faulty compaction would damage it for every other engine.
func (c *stagedCompaction) commit(ctx context.Context, t *lake.Table) error {
	if err := c.verify(ctx, t); err != nil {
		t.Discard(ctx, c.written)
		return err
	}
	return t.Retry(ctx, func() error {
		if t.TableUUID().String() != c.table || t.CurrentSchema().ID != c.schema {
			return nil
		}
		files, err := t.Files(ctx, maxListedFiles)
		if err != nil {
			return err
		}
		removed, valid := c.removals(files)
		if !valid {
			return nil
		}
		return t.Commit(ctx, lake.Change{Added: c.written, Removed: removed, Rewrites: true})
	})
}

// removals looks up the replaced files and their delete files in a later snapshot, and reports
// whether they still have the same live rows: a delete may have been added, or undone by a
// rollback.
func (c *stagedCompaction) removals(files []lake.File) (removed []lake.File, valid bool) {
	live := map[string]lake.File{}
	for _, f := range rewritable(files) {
		live[f.FilePath()] = f
	}
	deletes := newDeleteIndex(files)
	for _, old := range c.replaced {
		f, isLive := live[old.FilePath()]
		if !isLive || !slices.Equal(sortedPaths(deletes.of(f)), sortedPaths(c.deletes.of(old))) {
			return nil, false
		}
		removed = append(removed, f)
		removed = append(removed, deletes.exclusive[f.FilePath()]...)
	}
	return removed, true
}

func sortedPaths(files []lake.File) (paths []string) {
	for _, f := range files {
		paths = append(paths, f.FilePath())
	}
	slices.Sort(paths)
	return paths
}

// rewrite copies the rows of files that are not deleted.
func (s *Sink) rewrite(ctx context.Context, t *lake.Table, merges [][]lake.File, deletes *scan.DeleteIndex,
	copied *rowDigest) ([]ice.DataFile, error) {
	schema, err := table.SchemaToArrowSchema(t.CurrentSchema(), nil, true, false)
	if err != nil {
		return nil, err
	}
	scanner := scan.New(t, nil)
	w := &fileWriter{table: t, schema: schema, limit: 2 * s.budgets().file}
	for _, files := range merges {
		if w.tag = lake.Tag(files[0].FilePath()); w.tag == "" {
			w.tag = "merged"
		}
		for _, f := range files {
			if err := copyRows(ctx, scanner, deletes.Task(f), w, copied); err != nil {
				return nil, fmt.Errorf("copy %s: %w", f.FilePath(), err)
			}
		}
		if err := w.flush(ctx); err != nil {
			return nil, err
		}
	}
	return w.done, nil
}

// copyRows appends the rows of a task to the open file of its partition, and adds them to copied.
func copyRows(ctx context.Context, scanner *scan.Scanner, task scan.Task, to *fileWriter, copied *rowDigest) error {
	p, all := partitionOf(task.File), scan.Options{Fields: to.table.CurrentSchema().Fields()}
	err := scanner.Each(ctx, task, all, func(rows arrow.RecordBatch) error {
		if err := copied.add(rows); err != nil {
			return err
		}
		stored, err := scan.ToStored(rows, to.schema)
		if err != nil {
			return err
		}
		defer stored.Release()
		return to.write(p, stored, false)
	})
	if err != nil {
		return err
	}
	return to.roll(ctx)
}

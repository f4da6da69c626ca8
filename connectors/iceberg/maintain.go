package iceberg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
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

func (s *Sink) maintain(ctx context.Context, t *lake.Table) error {
	if err := s.compact(ctx, t); err != nil {
		return fmt.Errorf("compact: %w", err)
	}
	byTable := time.Duration(t.Properties().GetInt("history.expire.max-snapshot-age-ms", 0)) * time.Millisecond
	if err := t.Expire(ctx, cmp.Or(s.KeepSnapshots, byTable, 24*time.Hour)); err != nil {
		return fmt.Errorf("expire snapshots: %w", err)
	}
	return nil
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
	for _, f := range files {
		if !f.IsData() {
			continue
		}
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

// compact commits one snapshot that rewrites small files, and files with many deleted rows.
func (s *Sink) compact(ctx context.Context, t *lake.Table) error {
	files, err := t.Files(ctx, maxListedFiles)
	if err != nil {
		return err
	}
	merges := pickMerges(files, s.budgets().file, len(s.Key) == 0)
	if merges == nil {
		return nil
	}
	written, err := s.rewrite(ctx, t, merges, slices.ContainsFunc(files, func(f lake.File) bool { return !f.IsData() }))
	if err != nil {
		return err
	}
	known, merged, deletes := map[string]bool{}, map[string]bool{}, newDeleteIndex(files)
	for _, f := range files {
		known[f.FilePath()] = true
	}
	for _, f := range slices.Concat(merges...) {
		merged[f.FilePath()] = true
		for _, d := range deletes.exclusive[f.FilePath()] {
			merged[d.FilePath()] = true
		}
	}
	err = t.Retry(ctx, func() error {
		files, err := t.Files(ctx, maxListedFiles)
		if err != nil {
			return err
		}
		// Another writer may have removed or deleted from the files since they were read.
		if slices.ContainsFunc(files, func(f lake.File) bool { return !f.IsData() && !known[f.FilePath()] }) {
			return nil
		}
		removed := slices.DeleteFunc(files, func(f lake.File) bool { return !merged[f.FilePath()] })
		if len(removed) < len(merged) {
			return nil
		}
		return t.Commit(ctx, lake.Change{Added: written, Removed: removed, Rewrites: true})
	})
	return err
}

// rewrite copies the rows of files that are not deleted.
func (s *Sink) rewrite(ctx context.Context, t *lake.Table, merges [][]lake.File, hasDeletes bool) (
	[]ice.DataFile, error) {
	schema, err := table.SchemaToArrowSchema(t.CurrentSchema(), nil, true, false)
	if err != nil {
		return nil, err
	}
	scan := newFileScan(t)
	tasks := map[string]table.FileScanTask{}
	if hasDeletes {
		if tasks, err = planFiles(ctx, scan.Scan); err != nil {
			return nil, err
		}
	}
	w := &fileWriter{table: t, schema: schema, limit: 2 * s.budgets().file}
	for _, files := range merges {
		if w.tag = lake.Tag(files[0].FilePath()); w.tag == "" {
			w.tag = "merged"
		}
		for _, f := range files {
			task, planned := tasks[f.FilePath()]
			if !planned && hasDeletes {
				return nil, fmt.Errorf("the scan of the table lacks %s", f.FilePath())
			} else if !planned {
				task = wholeFile(table.FileScanTask{File: f.DataFile})
			}
			if err := copyRows(ctx, scan, task, w, partitionOf(f)); err != nil {
				return nil, fmt.Errorf("copy %s: %w", f.FilePath(), err)
			}
		}
		if err := w.flush(ctx); err != nil {
			return nil, err
		}
	}
	return w.done, nil
}

func copyRows(ctx context.Context, scan fileScan, task table.FileScanTask, to *fileWriter, p partition) error {
	batches, err := scan.read(ctx, task)
	if err != nil {
		return err
	}
	for rows, err := range batches {
		if err != nil {
			return err
		}
		if rows.NumRows() > 0 {
			err = to.write(p, rows, false)
		}
		if rows.Release(); err != nil {
			return err
		}
	}
	// A canceled scan may end without an error.
	return errors.Join(ctx.Err(), to.roll(ctx))
}

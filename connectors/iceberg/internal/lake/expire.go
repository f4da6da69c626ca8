package lake

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	"github.com/apache/iceberg-go/table"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/internal/clock"
)

const (
	// MaxStagingTime is how long after writing a file a caller may still commit it.
	MaxStagingTime = 24 * time.Hour
	// orphanAge is the age at which a file that no snapshot refers to is deleted.
	orphanAge = 3 * MaxStagingTime
)

// Expire removes the snapshots that are older than keep, and deletes the files that only they refer to,
// along with old files of failed commits. Branches, tags and their ancestors stay.
//
// Finding those files reads the manifests of all snapshots, so Expire does nothing until a snapshot has
// outlived keep by a quarter.
func (t *Table) Expire(ctx context.Context, keep time.Duration) error {
	now := clock.Real().Now()
	expired := t.expirable(now.Add(-keep))
	if !slices.ContainsFunc(expired, func(s table.Snapshot) bool {
		return s.TimestampMs <= now.Add(-keep-keep/4).UnixMilli()
	}) {
		return nil
	}
	statistics := t.statisticsFiles()
	if err := t.Update(ctx, nil, t.removals(expired)); err != nil {
		return err
	}
	if !t.Properties().GetBool("gc.enabled", true) { // other tables may share the files
		return nil
	}
	seen := &reachable{storage: t.Storage, files: t.statisticsFiles()}
	if err := seen.add(ctx, t.Snapshots()); err != nil {
		return err
	}
	needed := maps.Clone(seen.files)
	maps.Copy(seen.files, statistics)
	if err := seen.add(ctx, expired); err != nil {
		return err
	}
	if err := t.addOrphans(ctx, seen.files, now.Add(-orphanAge)); err != nil {
		return err
	}
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(Concurrency)
	for location := range seen.files {
		if !needed[location] {
			all.Go(func() error { return t.Storage.remove(ctx, location) })
		}
	}
	return all.Wait()
}

// removals returns the updates that remove snapshots. Before Iceberg 1.9, a REST catalog accepts only one
// snapshot in each.
func (t *Table) removals(snapshots []table.Snapshot) (updates []table.Update) {
	var ids []int64
	for _, s := range snapshots {
		ids = append(ids, s.SnapshotID)
	}
	size := len(ids)
	if s, ok := t.pointer.(*service); ok && s.catalog.CatalogType() == catalog.REST {
		size = 1
	}
	for part := range slices.Chunk(ids, size) {
		updates = append(updates, table.NewRemoveSnapshotsUpdate(part, false))
	}
	return updates
}

// expirable returns the snapshots before a time that no reference retains.
func (t *Table) expirable(before time.Time) []table.Snapshot {
	retained := map[int64]bool{}
	for name, ref := range t.Refs() {
		least := t.Properties().GetInt("history.expire.min-snapshots-to-keep", 1)
		if ref.MinSnapshotsToKeep != nil {
			least = *ref.MinSnapshotsToKeep
		}
		for s := range t.Ancestors(t.SnapshotByID(ref.SnapshotID)) {
			retained[s.SnapshotID] = true
			if least--; ref.SnapshotRefType == table.TagRef || name == table.MainBranch && least <= 0 {
				break
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(t.Snapshots()), func(s table.Snapshot) bool {
		return retained[s.SnapshotID] || s.TimestampMs > before.UnixMilli()
	})
}

func (t *Table) statisticsFiles() map[string]bool {
	files := map[string]bool{}
	for s := range t.Statistics() {
		files[canonical(s.StatisticsPath)] = true
	}
	for s := range t.PartitionStatistics() {
		files[canonical(s.StatisticsPath)] = true
	}
	return files
}

// addOrphans adds our files from before a time. A folder outside the table may be shared with other tables.
func (t *Table) addOrphans(ctx context.Context, files map[string]bool, before time.Time) error {
	for _, folder := range []string{t.dataFolder(), t.metadataFolder()} {
		if !strings.HasPrefix(canonical(folder), t.folder()+"/") {
			continue
		}
		for o, err := range t.Storage.list(ctx, folder+"/"+filePrefix) {
			if err != nil {
				return err
			}
			if !o.Modified.IsZero() && o.Modified.Before(before) {
				files[o.Key] = true
			}
		}
	}
	return nil
}

// reachable collects the canonical locations of the files that snapshots refer to.
type reachable struct {
	storage *Storage
	mu      sync.Mutex
	files   map[string]bool
}

// visit adds a file, and reports whether it is new.
func (r *reachable) visit(location string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	location = canonical(location)
	isNew := !r.files[location]
	r.files[location] = true
	return isNew
}

func (r *reachable) add(ctx context.Context, snapshots []table.Snapshot) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(Concurrency)
	files := fileIO{ctx, r.storage}
	for _, s := range snapshots {
		all.Go(func() error {
			if s.ManifestList != "" {
				r.visit(s.ManifestList)
			}
			manifests, err := s.Manifests(files)
			for i := 0; i < len(manifests) && err == nil; i++ {
				err = r.addManifest(files, manifests[i])
			}
			return err
		})
	}
	return all.Wait()
}

func (r *reachable) addManifest(files fileIO, m iceberg.ManifestFile) error {
	if !r.visit(m.FilePath()) {
		return nil
	}
	for e, err := range m.Entries(files, true) {
		if err != nil {
			return err
		}
		r.visit(e.DataFile().FilePath())
	}
	return nil
}

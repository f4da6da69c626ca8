package lake

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

const (
	// MaxStagingTime is how long after writing a file a caller may still commit it.
	MaxStagingTime = 24 * time.Hour
	// orphanAge is the age at which a file that no snapshot refers to is deleted.
	orphanAge = 3 * MaxStagingTime
)

// Expire removes the snapshots that r does not retain, and deletes the files that only they refer to, along
// with old files of failed commits. It does nothing if the table's property gc.enabled is false.
//
// Finding those files reads the manifests of all snapshots, so Expire waits until a snapshot has outlived
// its retention by a quarter.
func (t *Table) Expire(ctx context.Context, r Retention) error {
	now := clock.Real().Now()
	if !t.isEnabled(table.GCEnabledKey, table.GCEnabledDefault) || len(t.expirable(r.withGrace(), now)) == 0 {
		return nil
	}
	expired := t.expirable(r, now)
	statistics := t.statisticsFiles()
	var unmoved []table.Requirement
	for name, ref := range t.Refs() {
		if name != table.MainBranch { // which every update asserts
			unmoved = append(unmoved, table.AssertRefSnapshotID(name, &ref.SnapshotID))
		}
	}
	if err := t.Update(ctx, unmoved, t.removals(expired)); err != nil {
		return err
	}
	seen := &reachable{storage: t.Storage, version: t.Metadata, files: t.statisticsFiles(), contents: map[string]bool{}}
	if err := seen.add(ctx, t.Snapshots()); err != nil {
		return err
	}
	// A location has many spellings, so a file stays as long as any with its name is needed.
	needed := map[string]bool{}
	for location := range seen.files {
		needed[path.Base(location)] = true
	}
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
		isImported := seen.contents[location] && t.mayBeImported(location)
		if !needed[path.Base(location)] && !isImported {
			all.Go(func() error { return t.Storage.remove(ctx, location) })
		}
	}
	return all.Wait()
}

// mayBeImported reports whether a data or delete file may belong to someone else, like those from add_files.
// Manifests do not record that. An import leaves a name mapping behind, and its files can be anywhere.
func (t *Table) mayBeImported(location string) bool {
	if !strings.HasPrefix(location, canonical(t.dataFolder())+"/") {
		return true
	}
	return t.Properties()[table.DefaultNameMappingKey] != "" && !t.hasWritten(location)
}

// removals returns the updates that remove snapshots. Before Iceberg 1.9, a REST catalog accepts only one
// snapshot in each.
func (t *Table) removals(snapshots []table.Snapshot) (updates []table.Update) {
	var ids []int64
	for _, s := range snapshots {
		ids = append(ids, s.SnapshotID)
	}
	size := len(ids)
	if _, isREST := t.pointer.(*service); isREST {
		size = 1
	}
	for part := range slices.Chunk(ids, size) {
		updates = append(updates, table.NewRemoveSnapshotsUpdate(part, false))
	}
	return updates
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
			if t.hasWritten(o.Key) && !o.Modified.IsZero() && o.Modified.Before(before) {
				files[o.Key] = true
			}
		}
	}
	return nil
}

// reachable collects the canonical locations of the files that snapshots refer to.
type reachable struct {
	storage  *Storage
	version  table.Metadata
	mu       sync.Mutex
	files    map[string]bool
	contents map[string]bool // the data and delete files among them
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
			manifests, err := readList(files, r.version, &s)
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
	for e, err := range entriesOf(files, m, true) {
		if err != nil {
			return err
		}
		location := canonical(e.DataFile().FilePath())
		r.mu.Lock()
		r.files[location], r.contents[location] = true, true
		r.mu.Unlock()
	}
	return nil
}

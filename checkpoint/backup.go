package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// WriteBackup copies a committed manifest to BACKUP. It retries like Commit.
//
// If CURRENT is lost, BACKUP proves that the job has run, even a job without state, and identifies
// its run and its latest restore. It must therefore follow the first commit of a run and every
// restore, and any commit for which NeedsBackup holds. Unlike a pin it keeps no objects, so it can be
// restored only while they happen to exist.
func (s Store) WriteBackup(ctx context.Context, manifest *pb.Manifest) error {
	return s.write(ctx, s.Paths.Backup(), Bare(manifest))
}

// ReadBackup returns the manifest in BACKUP, or nil if that is missing, corrupt or obsolete, or if its
// definition no longer exists.
func (s Store) ReadBackup(ctx context.Context) (*pb.Manifest, error) {
	backup, err := s.readBareBackup(ctx)
	if backup == nil {
		return nil, err
	}
	switch err := s.complete(ctx, backup); {
	case base.KindOf(err) == base.Corrupt:
		return nil, nil
	case err != nil:
		return nil, err
	}
	return backup, nil
}

func (s Store) readBareBackup(ctx context.Context) (*pb.Manifest, error) {
	return s.readIfIntact(ctx, s.Paths.Backup())
}

// NeedsBackup reports whether a committed manifest must replace backup, which may be nil, before
// workers and garbage collection act on it. That is so if they release different rows, or name
// different definitions.
//
// For newly released rows, BACKUP is the only proof that their output numbers are taken: otherwise,
// a bucket with an older CURRENT looks as if the process had crashed before this commit. Once the rows
// are published, their packs are deleted, and a BACKUP that still listed them could not be restored.
func NeedsBackup(backup, manifest *pb.Manifest) bool {
	return !maps.Equal(releasedBy(backup), releasedBy(manifest)) ||
		!proto.Equal(backup.GetDefinition(), manifest.GetDefinition())
}

// release identifies an output or a section of dead letters.
type release struct {
	output outputID
	dead   deadID
}

// releasedBy returns the outputs and dead letters that workers may publish.
func releasedBy(manifest *pb.Manifest) map[release]bool {
	released := map[release]bool{}
	for _, o := range manifest.GetOutputs() {
		if o.Closed {
			released[release{output: outputID{o.Sink, o.Range, o.Number}}] = true
		}
	}
	for _, d := range manifest.GetDeadSections() {
		if !d.Held {
			released[release{dead: deadID{d.Snapshot, d.Index}}] = true
		}
	}
	return released
}

var errOutdated = errors.New(isOutdated)

// FindNewest is like Find, but also returns a Corrupt error if BACKUP shows that someone has put an
// older copy of CURRENT in its place. A job that resumed from it would use output numbers a second
// time, and its sinks would skip those outputs as duplicates.
func (s Store) FindNewest(ctx context.Context) (*pb.Manifest, objstore.Version, error) {
	var backup *pb.Manifest
	var backupErr error
	var reading sync.WaitGroup
	reading.Go(func() { backup, backupErr = s.readBareBackup(ctx) })
	manifest, version, err := s.Find(ctx)
	reading.Wait()
	if backupErr != nil {
		return nil, objstore.Absent, backupErr
	}
	if outdatedBy(backup, manifest, err) != nil {
		// A running job may have committed between the two reads. A backup follows its commit, so
		// it cannot be ahead of a CURRENT that is read after it.
		manifest, version, err = s.Find(ctx)
	}
	if found := outdatedBy(backup, manifest, err); found != nil {
		return nil, version, base.Damaged(fmt.Errorf("%s %w: it has checkpoint %d of term %d, but %s has a later commit, "+
			"with checkpoint %d of term %d", s.Paths.Current(), errOutdated, found.Epoch, found.Term,
			s.Paths.Backup(), backup.Epoch, backup.Term))
	}
	return manifest, version, err
}

// outdatedBy returns the manifest in a result of Find if backup, which may be nil, is ahead of it.
// Otherwise it returns nil.
func outdatedBy(backup, found *pb.Manifest, findErr error) *pb.Manifest {
	if lost, ok := errors.AsType[*LostPlanError](findErr); ok { // an outdated copy may name a collected definition
		found = lost.Manifest
	}
	if found == nil || backup == nil || compareSequence(backup, found) <= 0 {
		return nil
	}
	return found
}

// CheckNewest makes the check of FindNewest later, for a manifest that Find has returned. It usually
// takes one request. It returns the bare manifest in BACKUP, or nil.
func (s Store) CheckNewest(ctx context.Context, found *pb.Manifest) (*pb.Manifest, error) {
	backup, err := s.readBareBackup(ctx)
	if backup != nil && compareSequence(backup, found) > 0 {
		// A commit by another process is harmless: the caller's own commit is then fenced.
		_, _, err = s.FindNewest(ctx)
	}
	return backup, err
}

// compareSequence orders two manifests of a job without relying on a clock.
func compareSequence(a, b *pb.Manifest) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Sequence, b.Sequence))
}

// CompareCommits orders two manifests of a job by when they were committed. It relies on the clock
// only within a term, which is a single process.
func CompareCommits(a, b *pb.Manifest) int {
	return cmp.Or(compareSequence(a, b), cmp.Compare(a.CommittedUs, b.CommittedUs))
}

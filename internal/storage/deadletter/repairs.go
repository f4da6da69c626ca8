package deadletter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// failures tells the current failures from those that have ended, as of one manifest.
type failures struct {
	manifest *pb.Manifest
	// unwritten has the files of letters that are committed as changes, and not written out yet.
	unwritten map[string][]byte
	// repairs has, by the hash of a letter, the snapshots in which a copy of its row was retracted, ascending.
	repairs map[uint64][]uint64
}

// loadFailures reads the repairs that may concern the letters of snapshot first or later.
func (s Store) loadFailures(ctx context.Context, first uint64) (*failures, error) {
	f := &failures{manifest: s.Manifest, unwritten: map[string][]byte{}, repairs: map[uint64][]uint64{}}
	repairs, err := s.consolidateUnwritten(ctx, f.unwritten)
	if err != nil {
		return nil, err
	}
	if err := s.readRepairs(ctx, first, repairs); err != nil {
		return nil, err
	}
	for _, file := range slices.Sorted(maps.Keys(repairs)) {
		snapshot, _ := snapshotOf(file)
		for line := range bytes.Lines(repairs[file]) {
			hash := xxh3.Hash(line)
			f.repairs[hash] = append(f.repairs[hash], snapshot)
		}
	}
	return f, nil
}

// consolidateUnwritten computes the files that the job has yet to write. It adds the dead letters to
// letters, and returns the repairs. Both are indexed by the name of the file.
func (s Store) consolidateUnwritten(ctx context.Context, letters map[string][]byte) (map[string][]byte, error) {
	repairs, done := map[string][]byte{}, map[uint64]bool{}
	read := func(x *pb.Section) ([]byte, error) { return s.readSection(ctx, x) }
	for _, d := range s.Manifest.DeadSections {
		if !d.Changes || d.Held || done[d.Snapshot] || s.undone(d.Snapshot) {
			continue
		}
		done[d.Snapshot] = true
		err := Consolidate(s.Manifest, d, read, func(p Part) error {
			file := s.NameOf(s.paths().Dead(s.Manifest.Run, d.Snapshot, p.Index))
			letters[file], repairs[file] = p.Failed, p.Repaired
			return nil
		})
		// A pack is deleted only after its files are written, and the caller lists them afterwards.
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return nil, err
		}
	}
	return repairs, nil
}

// readRepairs adds the written files of repairs to all, from snapshot first or from the oldest current
// failure, whichever is later.
func (s Store) readRepairs(ctx context.Context, first uint64, all map[string][]byte) error {
	var since []uint64
	for _, o := range s.Manifest.Operators {
		if o.Failures != nil {
			since = append(since, o.Failures.Since)
		}
	}
	if len(since) == 0 {
		return nil
	}
	folder, first := s.paths().RepairsOf(s.Manifest.Run), max(first, slices.Min(since))
	for o, err := range s.Bucket.List(ctx, folder) {
		if err != nil {
			return fmt.Errorf("list the repairs: %w", err)
		}
		file := strings.TrimSuffix(strings.TrimPrefix(o.Key, folder), extension)
		if n, ok := snapshotOf(file); !ok || n < first || n > s.Manifest.Epoch || s.undone(n) {
			continue
		}
		if all[file], _, err = s.Bucket.Get(ctx, o.Key); err != nil {
			return fmt.Errorf("read the repairs %s: %w", file, err)
		}
	}
	return nil
}

// ended reports whether the failure in a line of a snapshot's dead letters has ended. It uses up the
// matching repair, so it must see each failure once, oldest first.
func (f *failures) ended(node string, line []byte, snapshot uint64) bool {
	if !checkpoint.StillFails(f.manifest, node, snapshot) {
		return true
	}
	hash := xxh3.Hash(line)
	// An earlier repair belongs to a letter that has expired.
	next, _ := slices.BinarySearch(f.repairs[hash], snapshot+1)
	if next == len(f.repairs[hash]) {
		return false
	}
	f.repairs[hash] = f.repairs[hash][next+1:]
	return true
}

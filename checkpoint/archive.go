package checkpoint

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"iter"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Finished splits must be remembered for as long as they exist, or they would be read again. To
// keep the manifest small, they move to an archive: a sorted run in the bucket, which each
// discovery merge-joins with the sorted list of files.

// archiveAfter is the number of changes buffered in the manifest before the archive is rewritten.
const archiveAfter = 500

// NewArchive is an archive that has been written but not committed.
type NewArchive struct {
	object     *pb.Object
	ids        *pb.Section // its object is not set
	indexBytes uint32
	splits     map[archivedSplit]bool // splits that move out of the manifest
}

// Key returns the key of the archive in the bucket.
func (a *NewArchive) Key() string { return a.object.Key }

type archivedSplit struct {
	id    string
	added uint64
}

// archiveKey returns the key of a source's archive, or "" if it has none.
func archiveKey(manifest *pb.Manifest, src *pb.Source) string {
	if src.GetArchive() == nil {
		return ""
	}
	return manifest.Objects[src.Archive.Ids.Object].Key
}

// Archived iterates over a source's archived splits in id order, skipping deleted entries. Only Id,
// Version, Position, Bounded and Ended are set. An error ends the iteration.
func (s Store) Archived(ctx context.Context, manifest *pb.Manifest, src *pb.Source) iter.Seq2[*pb.Split, error] {
	return s.archivedFrom(ctx, manifest, src, 0, archivePart)
}

// archivedFrom is Archived from the block at an offset, with requests of step bytes.
func (s Store) archivedFrom(
	ctx context.Context, manifest *pb.Manifest, src *pb.Source, offset, step int64,
) iter.Seq2[*pb.Split, error] {
	return func(yield func(*pb.Split, error) bool) {
		if src.GetArchive() == nil {
			return
		}
		key := archiveKey(manifest, src)
		in := &rangeReader{ctx: ctx, bucket: s.Bucket, key: key, left: src.Archive.Ids, at: offset, step: step}
		for split, err := range readArchive(in) {
			if err != nil {
				yield(nil, in.classify(fmt.Errorf("read %s, the split archive of source %q: %w", key, src.Name, err)))
				return
			}
			if _, gone := slices.BinarySearch(src.Archive.Gone, split.Id); !gone && !yield(split, nil) {
				return
			}
		}
	}
}

// ArchiveDue reports whether a source's archive should be rewritten. l must be based on manifest.
func ArchiveDue(manifest *pb.Manifest, l Listing) bool {
	if !l.Archives {
		return false
	}
	src := SourceOf(manifest, l.Source)
	changes := len(archivable(src, l)) + len(l.forgotten()) + len(src.GetArchive().GetGone())
	if changes >= archiveAfter {
		return true
	}
	// A clone has the archive of another job until it writes its own.
	key := archiveKey(manifest, src)
	_, _, own := NewPaths(manifest.Job).ParsePack(key)
	return key != "" && !own
}

// forgotten returns the sorted ids of archived splits that were deleted or replaced.
func (l Listing) forgotten() []string {
	ids, known := slices.Clone(l.Gone), byID(l.Known)
	for id := range Successors(l.Now) {
		if known[id] == nil {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// archivable returns the listed splits that have been read to their end, ordered by id. Splits that
// are set aside stay in the manifest, where they can be reported.
func archivable(src *pb.Source, l Listing) (splits []*pb.Split) {
	known, next := byID(l.Known), Successors(l.Now)
	for _, n := range l.Now {
		s := known[n.Id]
		// New splits that have ended skip the manifest: renaming a folder can create very many.
		if s == nil || s.Version != n.Version || next[n.Id] != "" {
			s = shallow(n)
			s.Added = src.Discoveries + 1
		}
		if s.Ended && s.Bounded && s.Problem == "" && !l.Pinned[s.Id] {
			splits = append(splits, s)
		}
	}
	slices.SortFunc(splits, func(a, b *pb.Split) int { return cmp.Compare(a.Id, b.Id) })
	return splits
}

// WriteArchive merges a listing into its source's archive and uploads the result as a pack with
// number n. The caller must keep the floor at or below n until the archive is committed.
func (s Store) WriteArchive(ctx context.Context, manifest *pb.Manifest, l Listing, n uint64) (*NewArchive, error) {
	src := SourceOf(manifest, l.Source)
	add := archivable(src, l)
	// The manifest may change during the upload. Record exactly which splits are archived, so that
	// applyArchive does not remove a later split with the same id.
	a := &NewArchive{splits: map[archivedSplit]bool{}}
	for _, x := range add {
		a.splits[archivedSplit{x.Id, x.Added}] = true
	}
	w, err := newArchiveWriter()
	if err != nil {
		return nil, err
	}
	// Merge three sorted lists: the old archive, the deletions and the additions.
	gone := l.forgotten()
	for split, err := range s.Archived(ctx, manifest, src) {
		if err != nil {
			return nil, err
		}
		id := split.Id
		if _, deleted := slices.BinarySearch(gone, id); deleted {
			continue
		}
		for len(add) > 0 && add[0].Id < id {
			w.add(add[0])
			add = add[1:]
		}
		// If the ids are equal, the addition is the newer version and supersedes the old entry.
		if len(add) == 0 || add[0].Id != id {
			w.add(split)
		}
	}
	for _, x := range add {
		w.add(x)
	}
	var body []byte
	if body, a.indexBytes, err = w.close(); err != nil {
		return nil, err
	}
	// The old archive must stay readable until the new one is committed, so use a fresh key.
	a.object = &pb.Object{Key: s.Paths.Pack(manifest.Term, n, s.Clock.Random(8)), Size: int64(len(body))}
	a.ids = &pb.Section{Length: int64(len(body)), Crc: crc32.Checksum(body, castagnoli), Rows: w.n}
	if err := s.Bucket.Put(ctx, a.object.Key, body); err != nil {
		return nil, fmt.Errorf("write %s: %w", a.object.Key, err)
	}
	return a, nil
}

// applyArchive installs the listing's new archive, or adds tombstones to the existing one. It
// reports whether the manifest changed.
func (l Listing) applyArchive(manifest *pb.Manifest, src *pb.Source) bool {
	if l.Archive == nil {
		if src.Archive == nil {
			return false
		}
		before := len(src.Archive.Gone)
		gone := append(src.Archive.Gone, l.forgotten()...)
		slices.Sort(gone)
		src.Archive.Gone = slices.Compact(gone)
		return len(src.Archive.Gone) > before
	}
	src.Splits = slices.DeleteFunc(src.Splits, func(s *pb.Split) bool {
		moves := s.Ended && l.Archive.splits[archivedSplit{s.Id, s.Added}]
		if moves {
			retireCounts(manifest, src, s)
		}
		return moves
	})
	ids := shallow(l.Archive.ids)
	ids.Object = uint32(len(manifest.Objects))
	manifest.Objects = append(manifest.Objects, l.Archive.object)
	src.Archive = &pb.Archive{Ids: ids, IndexBytes: l.Archive.indexBytes}
	dropUnreferenced(manifest)
	return true
}

package lake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/internal/base"
)

// undecodable gives the kind Invalid to an error of reading a manifest, unless it stems from the storage.
// The unexpected EOF of a truncated file would otherwise pass for a broken connection.
func undecodable(location string, err error) error {
	if _, ofStorage := errors.AsType[*fs.PathError](err); ofStorage {
		return err
	}
	return base.WithKind(base.Invalid, fmt.Errorf("decode %s: %w", location, err))
}

// FileID identifies a file within a table.
type FileID struct {
	Path     string
	Offset   int64 // of a deletion vector; one Puffin file holds several
	Sequence int64
}

// Compare orders files from oldest to newest, and then by location.
func (id FileID) Compare(other FileID) int {
	return cmp.Or(cmp.Compare(id.Sequence, other.Sequence), cmp.Compare(id.Path, other.Path),
		cmp.Compare(id.Offset, other.Offset))
}

// ID returns the identity of a committed file.
func (f File) ID() FileID {
	id := FileID{Path: f.FilePath(), Sequence: f.Sequence()}
	if offset := f.ContentOffset(); offset != nil {
		id.Offset = *offset
	}
	return id
}

// FilesOf returns all files of a snapshot, which may be nil.
func (t *Table) FilesOf(ctx context.Context, s *table.Snapshot) ([]File, error) {
	manifests, err := t.manifestsOf(ctx, s)
	if err != nil {
		return nil, err
	}
	return t.filesIn(ctx, manifests)
}

// DeleteFilesOf returns the delete files of a snapshot, which may be nil.
func (t *Table) DeleteFilesOf(ctx context.Context, s *table.Snapshot) ([]File, error) {
	manifests, err := t.manifestsOf(ctx, s)
	if err != nil {
		return nil, err
	}
	return t.filesIn(ctx, slices.DeleteFunc(slices.Clone(manifests), listsData))
}

func listsData(m iceberg.ManifestFile) bool {
	return m.ManifestContent() == iceberg.ManifestContentData
}

// Diff is the difference between the data and delete files of two snapshots.
type Diff struct{ Added, Removed []File }

// OnlyAppends reports whether the diff does nothing but add data files.
func (d Diff) OnlyAppends() bool {
	return len(d.Removed) == 0 && !slices.ContainsFunc(d.Added, func(f File) bool { return !f.IsData() })
}

// Diff compares two snapshots, either of which may be nil. It reads only the manifests that they do not
// share.
func (t *Table) Diff(ctx context.Context, from, to *table.Snapshot) (Diff, error) {
	oldManifests, err := t.manifestsOf(ctx, from)
	if err != nil {
		return Diff{}, err
	}
	newManifests, err := t.manifestsOf(ctx, to)
	if err != nil {
		return Diff{}, err
	}
	oldFiles, err := t.filesIn(ctx, without(oldManifests, newManifests, iceberg.ManifestFile.FilePath))
	if err != nil {
		return Diff{}, err
	}
	newFiles, err := t.filesIn(ctx, without(newManifests, oldManifests, iceberg.ManifestFile.FilePath))
	if err != nil {
		return Diff{}, err
	}
	return Diff{Added: Without(newFiles, oldFiles), Removed: Without(oldFiles, newFiles)}, nil
}

// Without returns the committed files that are not among others. It subtracts multisets, because a file that
// has been added twice is read twice.
func Without(files, others []File) []File { return without(files, others, File.ID) }

func without[T any, K comparable](all, others []T, keyOf func(T) K) (rest []T) {
	counts := make(map[K]int, len(others))
	for _, other := range others {
		counts[keyOf(other)]++
	}
	for _, x := range all {
		if key := keyOf(x); counts[key] > 0 {
			counts[key]--
		} else {
			rest = append(rest, x)
		}
	}
	return rest
}

// Changes compares a snapshot with its parent. If the parent has expired, it relies on the status of the
// entries in the manifests that the snapshot has added.
func (t *Table) Changes(ctx context.Context, s *table.Snapshot) (d Diff, err error) {
	if parent := parentIn(t.Metadata, s); parent != nil {
		return t.Diff(ctx, parent, s)
	}
	manifests, err := t.manifestsOf(ctx, s)
	if err != nil {
		return d, err
	}
	for _, m := range manifests {
		if m.SnapshotID() != s.SnapshotID {
			continue
		}
		for e, err := range entriesOf(fileIO{ctx, t.Storage}, m, false) {
			switch {
			case err != nil:
				return d, err
			case e.Status() == iceberg.EntryStatusDELETED: // pyiceberg leaves the ID of the adding snapshot in it
				d.Removed = append(d.Removed, File{e.DataFile(), e, m.FilePath()})
			case e.Status() == iceberg.EntryStatusADDED && e.SnapshotID() == s.SnapshotID:
				d.Added = append(d.Added, File{e.DataFile(), e, m.FilePath()})
			}
		}
	}
	return d, nil
}

// IsCompaction reports whether a snapshot with the given changes has the rows of its parent. Manifests
// cannot prove that, so it takes the word of the operation replace, unless the row counts contradict it.
func (t *Table) IsCompaction(ctx context.Context, s *table.Snapshot, d Diff) (bool, error) {
	if Summary(s).Operation != table.OpReplace {
		return false, nil
	}
	isDelete := func(f File) bool { return !f.IsData() }
	added := recordsIn(slices.DeleteFunc(slices.Clone(d.Added), isDelete))
	removed := recordsIn(slices.DeleteFunc(slices.Clone(d.Removed), isDelete))
	if added >= removed {
		return added == removed, nil
	}
	// A compaction drops the rows that delete files have removed.
	manifests, err := t.manifestsOf(ctx, s)
	keepsDeletes := slices.ContainsFunc(manifests, func(m iceberg.ManifestFile) bool { return !listsData(m) })
	return keepsDeletes || slices.ContainsFunc(d.Removed, isDelete), err
}

func recordsIn(files []File) (n int64) {
	for _, f := range files {
		n += f.Count()
	}
	return n
}

// Mark describes a snapshot well enough to find its successor after it has expired. The zero Mark stands for
// a table without snapshots.
type Mark struct {
	ID, Sequence, Millis int64
	Records              int64 // in all of its data and delete files; negative if unknown
}

// Mark returns the mark of a snapshot, which may be nil.
func (t *Table) Mark(ctx context.Context, s *table.Snapshot) (Mark, error) {
	manifests, err := t.manifestsOf(ctx, s)
	if s == nil || err != nil {
		return Mark{}, err
	}
	mark := Mark{ID: s.SnapshotID, Sequence: s.SequenceNumber, Millis: s.TimestampMs}
	for _, m := range manifests {
		if m.AddedRows() < 0 || m.ExistingRows() < 0 { // they are optional in format 1
			mark.Records = -1
			break
		}
		mark.Records += m.AddedRows() + m.ExistingRows()
	}
	return mark, nil
}

// Continues reports whether the changes of a snapshot lead to it from a marked snapshot that has expired,
// judging by the record counts of both.
func (t *Table) Continues(ctx context.Context, s *table.Snapshot, from Mark) (bool, error) {
	d, err := t.Changes(ctx, s)
	if err != nil {
		return false, err
	}
	to, err := t.Mark(ctx, s)
	unknown := from.Records < 0 || to.Records < 0
	return unknown || from.Records+recordsIn(d.Added)-recordsIn(d.Removed) == to.Records, err
}

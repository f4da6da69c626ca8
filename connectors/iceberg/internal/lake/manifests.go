package lake

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/objstore"
)

// An Avro file that is cut between two blocks still decodes. Only the counts in the file that refers to it
// reveal the loss.

// readList returns the manifests of a snapshot of a version, or an error if its list is provably truncated.
func readList(files fileIO, version table.Metadata, s *table.Snapshot) ([]iceberg.ManifestFile, error) {
	manifests, err := s.Manifests(files)
	if err == nil {
		err = checkList(files, version, s, manifests)
	}
	if err != nil {
		return nil, undecodable(s.ManifestList, err)
	}
	return manifests, nil
}

// fileKind is data files or delete files, with the names of their counts in a summary.
type fileKind struct {
	name                  string
	content               iceberg.ManifestContent
	added, removed, total string
}

var fileKinds = []fileKind{
	{"data", iceberg.ManifestContentData, "added-data-files", "deleted-data-files", "total-data-files"},
	{"delete", iceberg.ManifestContentDeletes, "added-delete-files", "removed-delete-files", "total-delete-files"},
}

// tally has the sums of a manifest list for one kind of file.
type tally struct {
	files, rows int64 // that are live
	removed     int64 // files that the snapshot itself has marked as deleted
	unknown     bool  // the counts are optional in format 1
}

func (k fileKind) tally(s *table.Snapshot, manifests []iceberg.ManifestFile) (sum tally) {
	for _, m := range manifests {
		if m.ManifestContent() != k.content {
			continue
		}
		sum.files += int64(liveFiles(m))
		sum.rows += m.AddedRows() + m.ExistingRows()
		sum.unknown = sum.unknown || min(m.AddedDataFiles(), m.ExistingDataFiles(), m.DeletedDataFiles()) < 0
		if m.SnapshotID() == s.SnapshotID {
			sum.removed += int64(m.DeletedDataFiles())
		}
	}
	return sum
}

// checkList returns an error if a list lacks files. A total in the summary is only a suspicion, because
// some writers miscount, and all later snapshots inherit their mistake. The list must also lack files that the
// snapshot has added, or that its parent had and nothing records as removed.
func checkList(files fileIO, version table.Metadata, s *table.Snapshot, manifests []iceberg.ManifestFile) error {
	count := func(name string) int64 { return int64(Summary(s).Properties.GetInt(name, 0)) }
	if len(manifests) == 0 && count("added-data-files")+count("total-data-files") > 0 {
		return errors.New("it lists no manifests, although its snapshot has data files: restore the complete file")
	}
	for _, kind := range fileKinds {
		listed := kind.tally(s, manifests)
		if listed.unknown || listed.files >= count(kind.total) {
			continue
		}
		before, err := kind.tallyParent(files, version, s)
		if err != nil {
			return err
		}
		kept := max(0, before.files-max(listed.removed, count(kind.removed)))
		// A deletion vector replaces the earlier deletes of its data file, which a writer may not record. It
		// includes their rows.
		mayReplace := kind.content == iceberg.ManifestContentDeletes && version.Version() >= 3
		if mayReplace && listed.rows >= before.rows {
			kept = 0
		}
		if listed.files < kept+count(kind.added) {
			return fmt.Errorf("it lists %d of the %d %s files of its snapshot: restore the complete file", listed.files,
				count(kind.total), kind.name)
		}
	}
	return nil
}

// tallyParent returns the tally of a snapshot's parent, or zero if that is unknown.
func (k fileKind) tallyParent(files fileIO, version table.Metadata, s *table.Snapshot) (tally, error) {
	parent := parentIn(version, s)
	if parent == nil {
		return tally{}, nil
	}
	manifests, err := parent.Manifests(files)
	if _, ofStorage := errors.AsType[*fs.PathError](err); ofStorage && !errors.Is(err, objstore.ErrNotFound) {
		return tally{}, err
	}
	// A parent that is damaged or has just expired does not make its child unreadable.
	if sum := k.tally(parent, manifests); err == nil && !sum.unknown {
		return sum, nil
	}
	return tally{}, nil
}

// entriesOf yields the entries of a manifest, and ends with an error if the manifest list counts more.
func entriesOf(files fileIO, m iceberg.ManifestFile, onlyLive bool) iter.Seq2[iceberg.ManifestEntry, error] {
	return func(yield func(iceberg.ManifestEntry, error) bool) {
		live := 0
		for e, err := range m.Entries(files, onlyLive) {
			if err != nil {
				yield(nil, undecodable(m.FilePath(), err))
				return
			}
			if e.Status() != iceberg.EntryStatusDELETED {
				live++
			}
			if !yield(e, nil) {
				return
			}
		}
		if live < liveFiles(m) {
			yield(nil, undecodable(m.FilePath(), fmt.Errorf(
				"it has %d of the %d files that the manifest list counts: restore the complete file", live, liveFiles(m))))
		}
	}
}

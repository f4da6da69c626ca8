package file

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
)

// replacedMark follows the path in the ID of a tombstone whose path now holds a different file.
const replacedMark = "//replaced "

// entry is the last checkpoint's record of a file.
type entry struct {
	connectors.Split
	v        version
	archived bool

	busy      bool       // a reader may still advance its position, so the poll must not replace it
	awaited   bool       // the file has moved and is being rewritten
	occupant  *candidate // the changed file now at its path, or nil
	successor *candidate // the file that continues it, or nil
}

func (e *entry) path() string {
	path, _, _ := strings.Cut(string(e.ID), replacedMark)
	return path
}

// consumed reports whether the job has read any row of the file.
func (e *entry) consumed() bool {
	return e.Position != "" && e.Position != misplacedPosition
}

// finished reports whether the job has read all rows of the file.
func (e *entry) finished() bool {
	endedCleanly := e.Problem == "" && e.v.rest == ""
	return e.Ended && (endedCleanly || e.v.rest == restNone)
}

// pending reports whether the file is neither finished nor set aside as unreadable.
func (e *entry) pending() bool { return !e.Ended || e.Interrupted }

// unchanged reports whether a listing shows the file exactly as it was recorded.
func (e *entry) unchanged(f listedFile) bool {
	fingerprinted := e.v.born != "" || e.v.listed != "" // see identify
	return fingerprinted && e.v.missing == "" && e.v.size == f.stamp.size && e.v.modified == f.stamp.modified &&
		e.v.inode == f.stamp.inode && e.v.listed == f.stamp.listed
}

// amended returns an ended successor split that only updates the recorded version.
func (e *entry) amended(v version) connectors.Split {
	s := splitOf(string(e.ID), v)
	s.Replaces, s.Start, s.Ended = e.ID, e.Position, true
	return s
}

func splitOf(path string, v version) connectors.Split {
	return connectors.Split{ID: connectors.SplitID(path), Version: v.String(), Bytes: v.size, Bounded: true}
}

// ledger lists all files known to a job.
type ledger struct {
	known   []connectors.Split                 // from the manifest, sorted by ID
	archive iter.Seq2[connectors.Split, error] // may be nil
}

func newLedger(known []connectors.Split, archive iter.Seq2[connectors.Split, error]) ledger {
	return ledger{slices.SortedFunc(slices.Values(known), byID), archive}
}

func byID(a, b connectors.Split) int { return cmp.Compare(a.ID, b.ID) }

// entries merges the manifest and the archive in ID order. The manifest shadows the archive.
func (l ledger) entries(yield func(*entry, error) bool) {
	emit := func(s connectors.Split, archived bool) bool {
		v, err := parseVersion(s.Version)
		return yield(&entry{Split: s, v: v, archived: archived}, err)
	}
	// Both inputs are sorted, so the archive can be streamed instead of loaded. A shadowing entry
	// stays in known, and is emitted with the next archived entry or by the final loop.
	known := l.known
	if l.archive != nil {
		for s, err := range l.archive {
			if err != nil {
				yield(nil, err)
				return
			}
			for ; len(known) > 0 && known[0].ID < s.ID; known = known[1:] {
				if !emit(known[0], false) {
					return
				}
			}
			if shadowed := len(known) > 0 && known[0].ID == s.ID; !shadowed && !emit(s, true) {
				return
			}
		}
	}
	for _, s := range known {
		if !emit(s, false) {
			return
		}
	}
}

package file

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
)

// replacedMark follows the path in the id of a file whose name now belongs to another file.
const replacedMark = "//replaced "

// entry is a file as the last checkpoint records it.
type entry struct {
	connectors.Split
	v        version
	archived bool

	busy     bool       // a reader may still advance its position, so the poll must not replace it
	awaited  bool       // its file has moved, and is being rewritten
	occupant *candidate // the changed file that the poll found under its name; nil: none
	heir     *candidate // the file that continues it; nil: none
}

func (e *entry) path() string {
	path, _, _ := strings.Cut(string(e.ID), replacedMark)
	return path
}

// consumed reports whether the job has read any row of the file.
func (e *entry) consumed() bool {
	return e.Position != "" && e.Position != misplacedPosition || e.v.role == roleAdopted
}

// finished reports whether the job has read all rows of the file.
func (e *entry) finished() bool {
	return e.Ended && (e.Problem == "" && e.v.rest == "" || e.v.rest == restNone)
}

// pending reports whether the file was still to be read, rather than finished or found unreadable.
func (e *entry) pending() bool { return !e.Ended || e.Interrupted }

// legacy reports whether the entry was written by a release that knew files only by name.
func (e *entry) legacy() bool { return e.v.born == "" && e.v.listed == "" }

// unchanged reports whether a listing shows the file exactly as it was recorded.
func (e *entry) unchanged(f listed) bool {
	return !e.legacy() && e.v.missing == "" && e.v.size == f.stamp.size && e.v.modified == f.stamp.modified &&
		e.v.inode == f.stamp.inode && e.v.listed == f.stamp.listed
}

// amended returns a successor that changes only the recorded version, and is not opened.
func (e *entry) amended(v version) connectors.Split {
	s := splitOf(string(e.ID), v)
	s.Replaces, s.Start, s.Ended = e.ID, e.Position, true
	return s
}

func splitOf(path string, v version) connectors.Split {
	return connectors.Split{ID: connectors.SplitID(path), Version: v.String(), Bytes: v.size, Bounded: true}
}

// ledger is the list of all files that a job knows.
type ledger struct {
	known   []connectors.Split                 // those in the manifest, sorted by id
	archive iter.Seq2[connectors.Split, error] // may be nil
}

func newLedger(known []connectors.Split, archive iter.Seq2[connectors.Split, error]) ledger {
	return ledger{slices.SortedFunc(slices.Values(known), byID), archive}
}

func byID(a, b connectors.Split) int { return cmp.Compare(a.ID, b.ID) }

// entries iterates over the manifest and the archive together, in the order of the ids. If both have
// an id, the manifest is more recent.
func (l ledger) entries(yield func(*entry, error) bool) {
	emit := func(s connectors.Split, archived bool) bool {
		e := &entry{Split: s, archived: archived}
		var err error
		if s.Version != "" {
			e.v, err = parseVersion(s.Version)
		}
		return yield(e, err)
	}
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

// legacyEnd returns the greatest id if an early release wrote all entries, and otherwise "". With
// ByName, such a release forgot the files before this one as soon as it had read them.
func (l ledger) legacyEnd() (string, error) {
	end := ""
	for e, err := range l.entries {
		if err != nil || !e.legacy() {
			return "", err
		}
		end = string(e.ID)
	}
	return end, nil
}

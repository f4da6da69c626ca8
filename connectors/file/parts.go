package file

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"math/bits"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/codec/parquet"
)

// A large Parquet file may have one split for each range of its row groups. Polls know only whole
// files: joinParts shows them the parts of a file as one split, and a divider turns their decision
// about that split back into parts.
//
// Parts are never archived, so a poll sees them all. Once they have ended, they are merged into one
// ordinary split. If rows are left, as in a damaged file, the merged position lists the position of
// each part, so that the parts can continue later.

const (
	// partMark and partFormat follow the ID of a file in the ID of its part.
	partMark   = "//part "
	partFormat = "%d of %d"
	// dividedMark begins the position of a file that has been read in parts. Unless the file is
	// finished, the position of each part follows, after a partSeparator.
	dividedMark   = "divided"
	partSeparator = "|"
	// minDividedBytes is the size of the smallest file that is divided.
	minDividedBytes = 16 << 20
)

// part is one of a file's ranges of row groups, counted from 1. The zero value is the whole file.
type part struct{ number, of int }

// cutPart returns the file and the part that a split reads.
func cutPart(id connectors.SplitID) (file connectors.SplitID, p part) {
	name, rest, ok := strings.Cut(string(id), partMark)
	if !ok {
		return id, part{}
	}
	if _, err := fmt.Sscanf(rest, partFormat, &p.number, &p.of); err != nil || p.number < 1 || p.number > p.of {
		return id, part{}
	}
	return connectors.SplitID(name), p
}

// wholeOf implements connectors.SourceCapabilities.WholeOf.
func wholeOf(id connectors.SplitID) connectors.SplitID {
	file, _ := cutPart(id)
	return file
}

func (p part) isWhole() bool { return p.of == 0 }

// in returns the ID of this part of a file.
func (p part) in(file connectors.SplitID) connectors.SplitID {
	return file + connectors.SplitID(fmt.Sprintf(partMark+partFormat, p.number, p.of))
}

// groups returns the half-open range of the part among n row groups. The parts cover any file, even
// one that has replaced the divided file before that was read.
func (p part) groups(n int) (from, to int) {
	if p.isWhole() {
		return 0, n
	}
	return (p.number - 1) * n / p.of, p.number * n / p.of
}

// partsFor returns the number of parts for a file, given the size of all unfinished files.
//
// Each part costs a read of the footer and an entry in every manifest, so the parts number at most
// the square root of the total size in MiB. A large backlog spreads over the workers without any
// parts. A power of two is shared evenly by the usual numbers of lanes.
func partsFor(size, total int64) int {
	if size < minDividedBytes {
		return 1
	}
	n := float64(size) / math.Sqrt(float64(total)*(1<<20))
	return 1 << (bits.Len(max(1, uint(n))) - 1)
}

// pageCopies allows for a reader's compressed page, and for the previous page until it is collected.
const pageCopies = 3

// countParts returns the number of parts for an unread file, given the size of all unfinished
// files. A file that cannot be opened is left whole, and its reader reports the problem.
func (s Source) countParts(ctx context.Context, file connectors.Split, total int64) int {
	path, n := string(file.ID), partsFor(file.Bytes, total)
	if format, _ := formatOf(path, s.Format); format != Parquet || n == 1 {
		return 1
	}
	in, err := s.openInput(ctx, path)
	if err != nil {
		return 1
	}
	defer in.Close()
	f, err := parquet.Open(path, in)
	if err != nil {
		return 1
	}
	// The engine derives the runtime's limit from --memory. All parts may be open at once.
	memory := float64(debug.SetMemoryLimit(-1)/2) * float64(file.Bytes) / float64(total)
	readers := memory / pageCopies / float64(max(1, f.PageBytes()))
	return max(1, int(min(float64(n), float64(f.NumRowGroups()), readers)))
}

// splitOf returns the split for this part of a file. Only the first part reports on the file.
func (p part) splitOf(file connectors.Split) connectors.Split {
	s := file
	s.ID = p.in(file.ID)
	s.Bytes = file.Bytes / int64(p.of)
	if p.number == 1 {
		s.Bytes += file.Bytes % int64(p.of)
		return s
	}
	s.Replaces = ""
	s.Warning = ""
	s.Problem = ""
	s.FollowsGap = false
	return s
}

// isDivided reports whether a position belongs to a file that has been read in parts.
func isDivided(at connectors.Position) bool { return strings.HasPrefix(string(at), dividedMark) }

// positionsOfParts returns the positions that the position of a divided file lists, or nil.
func positionsOfParts(file connectors.Position) (parts []connectors.Position) {
	list, sum := splitChecksum(file)
	if !isDivided(list) {
		return nil
	}
	for _, at := range strings.Split(string(list), partSeparator)[1:] {
		parts = append(parts, connectors.Position(at))
	}
	if len(parts) > 0 && parts[0] != "" {
		parts[0] = withChecksum(parts[0], sum)
	}
	return parts
}

// dividedFiles holds the known parts in their order, by the ID of their file.
type dividedFiles map[connectors.SplitID][]connectors.Split

// joinParts returns the known splits with one split in place of the parts of each file.
func joinParts(known []connectors.Split) (files []connectors.Split, divided dividedFiles) {
	divided = dividedFiles{}
	for _, s := range known {
		if file, p := cutPart(s.ID); !p.isWhole() {
			divided[file] = append(divided[file], s)
		}
	}
	if len(divided) == 0 {
		return known, nil
	}
	for _, parts := range divided {
		slices.SortFunc(parts, func(a, b connectors.Split) int {
			_, p := cutPart(a.ID)
			_, q := cutPart(b.ID)
			return cmp.Compare(p.number, q.number)
		})
	}
	for _, s := range known {
		if file, p := cutPart(s.ID); p.isWhole() {
			files = append(files, s)
		} else if s.ID == divided[file][0].ID {
			files = append(files, divided.joined(file))
		}
	}
	return files, divided
}

// joined returns the split that stands for all parts of a file.
func (d dividedFiles) joined(id connectors.SplitID) connectors.Split {
	file := connectors.Split{ID: id, Version: d[id][0].Version, Bounded: true}
	file.Ended = !slices.ContainsFunc(d[id], func(s connectors.Split) bool { return !s.Ended })
	list := connectors.Position(dividedMark)
	var isConsumed, isDamaged bool
	for _, s := range d[id] {
		file.Bytes += s.Bytes
		isDamaged = isDamaged || (s.Problem != "" && !s.Interrupted)
		list += partSeparator
		if s.Position != "" && s.Position != misplacedPosition {
			at, _ := splitChecksum(s.Position)
			list += at
			isConsumed = true
		}
		if file.Ended { // a poll must not retry a file while a part of it is still being read
			file.Problem = cmp.Or(file.Problem, s.Problem)
			file.Interrupted = file.Interrupted || s.Interrupted
		}
	}
	// If a checksum proves that a touched file is intact, a poll leaves its open splits as they are.
	// Only the first part could then verify the file, so the checksum must wait for the others. The
	// checksum of a damaged file would make its repair look like a replacement.
	if file.Ended && !isDamaged {
		_, sum := splitChecksum(d[id][0].Position)
		list = withChecksum(list, sum)
	}
	if isConsumed {
		file.Position = list
	}
	return file
}

// divider is the inverse of joinParts, for the result of a poll. It also divides new files, and
// merges the parts that have ended.
type divider struct {
	known     []connectors.Split // as joinParts has returned them
	divided   dividedFiles
	mayDivide bool
	twins     connectors.SharedClientFunc // may be nil
}

// newDivider returns a divider for a poll, and joins the parts in known, which may be nil.
func newDivider(known *connectors.Known, mayDivide bool, twins connectors.SharedClientFunc) divider {
	d := divider{mayDivide: mayDivide, twins: twins}
	if known != nil {
		known.Splits, d.divided = joinParts(known.Splits)
		d.known = known.Splits
	}
	return d
}

// splits returns the splits for the files that a poll of a connected source has found.
func (d divider) splits(ctx context.Context, s Source, files []connectors.Split) []connectors.Split {
	isKept := map[connectors.SplitID]bool{}
	for _, f := range d.known {
		isKept[f.ID] = true
	}
	var total int64
	for _, f := range files {
		delete(isKept, f.Replaces)
		if !f.Ended {
			total += f.Bytes
		}
	}
	splits := make([][]connectors.Split, len(files))
	var unread []int
	for i, f := range files {
		splits[i] = files[i : i+1]
		switch {
		case isKept[f.ID] && d.divided[f.ID] != nil:
			splits[i] = d.keep(f)
		case isKept[f.ID]: // a reader may have begun it
		case d.divided[f.Replaces] != nil:
			splits[i] = d.resume(f, len(d.divided[f.Replaces]))
		case f.Ended:
		case positionsOfParts(f.Start) != nil:
			splits[i] = d.resume(f, len(positionsOfParts(f.Start)))
		case f.Start == "" && d.mayDivide:
			unread = append(unread, i)
		}
	}
	counts := d.sharedCounts(s.URL)
	_ = concurrently(len(unread), func(k int) error { // it never fails
		f := files[unread[k]]
		if n := recall(counts, string(f.ID), func() int { return s.countParts(ctx, f, total) }); n > 1 {
			splits[unread[k]] = partsOf(f, n)
		}
		return nil
	})
	return slices.Concat(splits...)
}

// partCounts holds the number of parts by path.
type partCounts struct{ sync.Map }

func (*partCounts) Close() error { return nil }

// sharedCounts returns the map through which twins agree on the number of parts. Their backlogs may
// differ, but only equal splits can share a reader.
func (d divider) sharedCounts(url string) *sync.Map {
	counts := &partCounts{}
	if d.twins != nil {
		if shared, err := d.twins("parts of "+url, func() (io.Closer, error) { return counts, nil }); err == nil {
			counts = shared.(*partCounts)
		}
	}
	return &counts.Map
}

// partsOf returns the n parts of a file. The first one replaces the file's predecessor.
func partsOf(file connectors.Split, n int) []connectors.Split {
	starts := positionsOfParts(file.Start)
	parts := make([]connectors.Split, n)
	for i := range parts {
		parts[i] = part{i + 1, n}.splitOf(file)
		if starts != nil {
			parts[i].Start = starts[i]
		}
	}
	return parts
}

// keep returns the parts of a file that the poll has left as it is, or the split that merges them.
func (d divider) keep(file connectors.Split) []connectors.Split {
	parts := slices.Clone(d.divided[file.ID])
	// A new split cannot be marked as interrupted, and the next poll must still see that mark.
	if !file.Ended || file.Interrupted || file.Version != parts[0].Version {
		for i := range parts {
			parts[i].Version = file.Version // the engine refuses the file if this differs
		}
		return parts
	}
	v, _ := parseVersion(file.Version) // the poll has parsed it
	e := &entry{Split: file, v: v}
	merged := e.amended(v)
	merged.Replaces, merged.Problem = parts[0].ID, file.Problem
	if e.finished() && e.consumed() {
		_, sum := splitChecksum(file.Position)
		merged.Start = withChecksum(dividedMark, sum)
	}
	return []connectors.Split{merged}
}

// resume returns the n parts for the successor of a divided file. A part that is reopened at its
// end just ends again.
func (d divider) resume(file connectors.Split, n int) []connectors.Split {
	parts := partsOf(file, n)
	for i, old := range d.divided[file.Replaces] {
		parts[i].Replaces = old.ID
	}
	// An edit may have made the order matter. The engine orders the parts that are pending when the
	// job starts, but cannot foresee that a file will be repaired, moved or brought back.
	if !d.mayDivide && !file.Ended {
		for i := 1; i < n; i++ {
			parts[i].After = []connectors.SplitID{parts[i-1].ID}
		}
	}
	return parts
}

// partIDs returns the IDs of the splits that are parts.
func partIDs(splits []connectors.Split) (ids []connectors.SplitID) {
	for _, s := range splits {
		if wholeOf(s.ID) != s.ID {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

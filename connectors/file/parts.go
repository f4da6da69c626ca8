package file

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/bits"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/codec/parquet"
)

// A large Parquet file may have one split for each range of its row groups. Polls know only whole
// files: joinParts shows them the parts of a file as one split, and dividedFiles.restore applies
// their decision about that split to each part. Parts are never archived, so a poll sees them all.

const (
	// partMark and partFormat follow the ID of a file in the ID of its part.
	partMark   = "//part "
	partFormat = "%d of %d"
	// dividedPosition is the position that a poll sees once any part of a file has been read.
	dividedPosition = "divided"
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

// partsFor returns the number of parts for a file, given the size of all files of its source.
//
// Each part costs a read of the footer and an entry in every manifest, so the parts of a source
// number at most the square root of its size in MiB. A power of two is shared evenly by the usual
// numbers of lanes.
func partsFor(size, total int64) int {
	if size < minDividedBytes {
		return 1
	}
	n := float64(size) / math.Sqrt(float64(total)*(1<<20))
	return 1 << (bits.Len(max(1, uint(n))) - 1)
}

// divide replaces the large Parquet files that are new to the job by their parts.
func (s Source) divide(ctx context.Context, known *connectors.Known, files []connectors.Split) (
	[]connectors.Split, error) {
	var total int64
	for _, f := range files {
		if !f.Ended {
			total += f.Bytes
		}
	}
	divided := make([][]connectors.Split, len(files))
	err := concurrently(len(files), func(i int) error {
		f := files[i]
		divided[i] = files[i : i+1]
		if format, _ := formatOf(string(f.ID), s.Format); format != Parquet || f.Ended || f.Replaces != "" {
			return nil
		}
		n := partsFor(f.Bytes, total)
		if n == 1 {
			return nil
		}
		if _, isKnown := known.Version(f.ID); isKnown {
			return nil
		}
		// The engine derives the runtime's limit from --memory. All parts may be open at once.
		memory := float64(debug.SetMemoryLimit(-1)/2) * float64(f.Bytes) / float64(total)
		most, err := s.mostParts(ctx, string(f.ID), memory)
		if n = min(n, most); n > 1 {
			divided[i] = nil
			for k := range n {
				divided[i] = append(divided[i], part{k + 1, n}.splitOf(f))
			}
		}
		return err
	})
	return slices.Concat(divided...), err
}

// pageCopies allows for a reader's compressed page, and for the previous page until it is collected.
const pageCopies = 3

// mostParts returns how many parts a file can have, if their readers must fit into some bytes.
func (s Source) mostParts(ctx context.Context, path string, memory float64) (int, error) {
	in, err := s.openInput(ctx, path)
	if err != nil {
		return 0, err
	}
	defer in.Close()
	f, err := parquet.Open(path, in)
	if err = causeOf(in, err); err != nil {
		return 0, err
	}
	readers := memory / pageCopies / float64(max(1, f.PageBytes()))
	return int(min(float64(f.NumRowGroups()), readers)), nil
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
	s.Warning = ""
	s.Problem = ""
	s.FollowsGap = false
	return s
}

// dividedFiles holds the known parts, by the ID of their file.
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
	for _, s := range d[id] {
		file.Bytes += s.Bytes
		if s.Position != "" && s.Position != misplacedPosition {
			file.Position = dividedPosition
		}
		if file.Ended { // a poll must not retry a file while a part of it is still being read
			file.Problem = cmp.Or(file.Problem, s.Problem)
			file.Interrupted = file.Interrupted || s.Interrupted
		}
	}
	return file
}

// restore is the inverse of joinParts, for the result of a poll.
func (d dividedFiles) restore(files []connectors.Split) (splits []connectors.Split) {
	if len(d) == 0 {
		return files
	}
	hasSuccessor := map[connectors.SplitID]bool{}
	for _, f := range files {
		hasSuccessor[f.Replaces] = true
	}
	for _, f := range files {
		switch {
		case d[f.ID] != nil && !hasSuccessor[f.ID]:
			for _, s := range d[f.ID] {
				s.Version = f.Version // the engine refuses the file if this differs
				splits = append(splits, s)
			}
		case d[f.Replaces] != nil:
			for _, old := range d[f.Replaces] { // a part that is reopened at its end just ends again
				_, p := cutPart(old.ID)
				s := p.splitOf(f)
				s.Replaces = old.ID
				if f.Start != "" {
					s.Start = old.Position
				}
				splits = append(splits, s)
			}
		default:
			splits = append(splits, f)
		}
	}
	return splits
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

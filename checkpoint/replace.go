package checkpoint

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// A split is one version of its data. If a file is renamed, grows or is repaired, its source lists
// a successor that starts at the committed position, and one commit exchanges the two.

// maxWarnings is the number of warnings that a manifest keeps for each source.
const maxWarnings = 100

// splitCounts changes whenever a source gains or loses a split.
type splitCounts struct {
	discoveries uint64
	listed      int
}

func countsOf(src *pb.Source) *splitCounts { return &splitCounts{src.Discoveries, len(src.Splits)} }

// Stale reports whether another listing has been applied since this one was made. A stale listing
// would add back splits that have been archived or replaced, and their rows would be read twice.
func (l Listing) Stale(manifest *pb.Manifest) bool {
	src := SourceOf(manifest, l.Source)
	return archiveKey(manifest, src) != l.archive || (l.shown != nil && *l.shown != *countsOf(src))
}

// hasSuccessors reports whether other splits may continue where this one ends.
func hasSuccessors(s *pb.Split) bool { return !s.Bounded || s.Interrupted || s.Problem != "" }

// Successors maps the id of each split that a listed split replaces to the id of that successor.
func Successors(listed []*pb.Split) map[string]string {
	next := map[string]string{}
	for _, n := range listed {
		if n.Replaces != "" {
			next[n.Replaces] = n.Id
		}
	}
	return next
}

// retire ends the splits that the listing replaces, and returns their ids.
func (l Listing) retire(manifest *pb.Manifest, src *pb.Source) map[string]bool {
	retired, next := map[string]bool{}, Successors(l.Now)
	for _, s := range src.Splits {
		if next[s.Id] == "" || (!s.Ended && !l.Starting) {
			continue
		}
		retired[s.Id], s.Ended, s.Settled = true, true, true
	}
	return retired
}

// wholeOf returns the id of the split of which a split is a part, or else its argument.
func (l Listing) wholeOf(id string) string {
	if l.WholeOf == nil {
		return id
	}
	return l.WholeOf(id)
}

// mergedParts returns the number of parts that give way to their whole, apart from those that it
// names as its predecessor. They must not count as past splits, which would suggest deleted input.
func (l Listing) mergedParts(src *pb.Source, added []*pb.Split) (n int64) {
	wholes, next := byID(added), Successors(l.Now)
	for _, s := range src.Splits {
		if whole := l.wholeOf(s.Id); whole != s.Id && wholes[whole] != nil && next[s.Id] == "" {
			n++
		}
	}
	return n
}

// relink restores the order of reading after open splits have been replaced: a split that waited
// for one now waits for its successor, and a sequential source follows the order of the listing.
func (l Listing) relink(src *pb.Source) {
	next := Successors(l.Now)
	if !l.Starting || len(next) == 0 {
		return
	}
	for _, s := range src.Splits {
		for i, id := range s.After {
			s.After[i] = cmp.Or(next[id], id)
		}
	}
	inheritWatermarks(src)
	if src.Sequential {
		rank := make(map[string]int, len(l.Now))
		for i, n := range l.Now {
			rank[n.Id] = i
		}
		slices.SortStableFunc(src.Splits, func(a, b *pb.Split) int { return cmp.Compare(rank[a.Id], rank[b.Id]) })
	}
}

// SetSequential sets whether a source is read one split at a time, and if so moves all of its open
// splits to one group. That group reads them in their order, without waiting for a commit between
// two of them, so they need no predecessors. No group may be running.
func SetSequential(src *pb.Source, sequential bool) {
	src.Sequential = sequential
	if !sequential {
		return
	}
	group := sequentialOwner(src, func() uint32 { return 0 })
	for _, s := range src.Splits {
		if !s.Ended {
			s.Group = group
			s.After = nil
		}
	}
}

// sequentialOwner returns the group that reads a sequential source, or calls choose if none does.
func sequentialOwner(src *pb.Source, choose func() uint32) uint32 {
	if i := slices.IndexFunc(src.Splits, func(s *pb.Split) bool { return !s.Ended }); i >= 0 {
		return src.Splits[i].Group
	}
	if n := len(src.Splits); n > 0 {
		return src.Splits[n-1].Group
	}
	return choose()
}

func addWarnings(src *pb.Source, warnings []string) {
	src.WarningCount += int64(len(warnings))
	src.Warnings = append(src.Warnings, warnings...)
	src.Warnings = src.Warnings[max(0, len(src.Warnings)-maxWarnings):]
}

// InputWarnings returns user-facing messages about set-aside splits, and about input changes that
// may have lost or duplicated rows.
func InputWarnings(manifest *pb.Manifest) (all []string) {
	for _, src := range manifest.GetSources() {
		table := cmp.Or(src.Table, src.Name)
		if n := src.WarningCount - int64(len(src.Warnings)); n > 0 {
			all = append(all, fmt.Sprintf("source %q: %d earlier warnings are only in the log", table, n))
		}
		for _, w := range src.Warnings {
			all = append(all, fmt.Sprintf("source %q: %s", table, w))
		}
		for _, s := range src.Splits {
			if s.Problem != "" {
				all = append(all, fmt.Sprintf("source %q: %s is set aside: %s", table, s.Id, s.Problem))
			}
		}
		all = append(all, OmissionWarnings(src)...)
	}
	return all
}

// OmissionWarnings returns a message for each of a source's omitted columns.
func OmissionWarnings(src *pb.Source) (all []string) {
	for _, column := range src.OmittedColumns {
		all = append(all, fmt.Sprintf("source %q: its table has a new column %q, which SELECT * omits until you start "+
			"the job with --resnapshot %[1]s", cmp.Or(src.Table, src.Name), column))
	}
	return all
}

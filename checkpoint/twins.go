package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// An edit of a SQL job may read a stream from its beginning, through a second source. The sources of one table
// are twins. Their views agree only if the twins have read the same input, so they gain a split in the same
// commit, and the same group reads it for all of them. Package lane does the rest.

// Twins returns the names of the sources, with twins in the same list.
func Twins(manifest *pb.Manifest) (families [][]string) {
	index := map[string]int{}
	for _, src := range manifest.Sources {
		if i, ok := index[src.Twins]; ok && src.Twins != "" {
			families[i] = append(families[i], src.Name)
			continue
		}
		index[src.Twins] = len(families)
		families = append(families, []string{src.Name})
	}
	return families
}

// TwinKey is the same for the splits that one lane must read.
type TwinKey struct{ twins, split string }

// TwinKeyOf returns the key of a split. It returns false if the source has no twin, or the split has ended.
func TwinKeyOf(src *pb.Source, s *pb.Split) (TwinKey, bool) {
	k := TwinKey{src.Twins, s.Id}
	if src.Sequential { // one lane reads all of its splits
		k.split = ""
	}
	return k, src.Twins != "" && !s.Ended
}

// ColocateTwins moves each open split to the group that has it for the first twin. No group may be running.
func ColocateTwins(manifest *pb.Manifest) {
	groups := twinGroups(manifest)
	for src, s := range Splits(manifest) {
		if k, ok := TwinKeyOf(src, s); ok {
			s.Group = groups[k]
		}
	}
}

// joinTwins gives the splits that are about to be added to a source to the groups that read them for its twins.
func joinTwins(manifest *pb.Manifest, src *pb.Source, added []*pb.Split) {
	if src.Twins == "" {
		return
	}
	groups := twinGroups(manifest)
	for _, s := range added {
		k, _ := TwinKeyOf(src, s)
		if group, ok := groups[k]; ok {
			s.Group = group
		}
	}
}

func twinGroups(manifest *pb.Manifest) map[TwinKey]uint32 {
	groups := map[TwinKey]uint32{}
	for src, s := range Splits(manifest) {
		k, ok := TwinKeyOf(src, s)
		if _, taken := groups[k]; ok && !taken {
			groups[k] = s.Group
		}
	}
	return groups
}

// Agreement makes the listings of twins add the same splits. If only some of them add a split, either the
// others have read and archived it, or it has appeared between two listings. A second round distinguishes the
// cases: a split of an earlier round existed before any listing of this round began.
type Agreement struct {
	Extends func(was, now string) bool // as in connectors.SourceCapabilities

	seen map[string]bool // the splits that earlier rounds have added; nil before the first
}

// Settle takes a round of listings, in the order in which they were made, and reports whether they may be
// applied together. Otherwise the caller must list all twins again. It may remove the newest splits from the
// listings, which leaves them to the next discovery.
func (a *Agreement) Settle(round []Listing) bool {
	added := map[string][]*pb.Split{}
	for _, l := range round {
		known := byID(l.Known)
		for _, s := range l.Now {
			if was := known[s.Id]; was == nil || was.Version != s.Version {
				added[s.Id] = append(added[s.Id], s)
			}
		}
	}
	// Without its successor, a split would count as deleted or as the last one, so no successor is left out.
	late, mustRepeat := map[string]bool{}, false
	for id, splits := range added {
		if len(splits) < len(round) && !a.seen[id] {
			late[id] = true
			mustRepeat = mustRepeat || a.seen == nil || slices.ContainsFunc(splits, isSuccessor)
		}
	}
	if mustRepeat {
		if a.seen == nil {
			a.seen = map[string]bool{}
		}
		for id := range added {
			a.seen[id] = true
		}
		return false
	}
	for i := range round {
		known := byID(round[i].Known)
		round[i].Now = slices.DeleteFunc(round[i].Now, func(s *pb.Split) bool { return late[s.Id] && known[s.Id] == nil })
	}
	for _, splits := range added {
		a.unifyVersions(splits)
	}
	return true
}

func isSuccessor(s *pb.Split) bool { return s.Replaces != "" || len(s.After) > 0 }

// unifyVersions lets all twins read a file to the same end, although it has grown between their listings.
func (a *Agreement) unifyVersions(splits []*pb.Split) {
	last := splits[len(splits)-1]
	for _, s := range splits {
		hasGrown := s.Bytes < last.Bytes && a.Extends != nil && a.Extends(s.Version, last.Version)
		if hasGrown && !last.Ended {
			s.Version, s.Bytes, s.Ended, s.Problem = last.Version, last.Bytes, false, ""
		}
	}
}

package checkpoint

import (
	"cmp"
	"maps"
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

// Agreement makes the listings of twins describe the same input.
type Agreement struct {
	Extends func(was, now string) bool // as in connectors.SourceCapabilities

	seen map[string]bool // the splits that earlier rounds have added; nil before the first
}

// Settle takes one listing of each twin, and sets their TwinsDiffer. It reports whether they agree. If they do
// not, the caller may list all twins again. Settle may remove the newest splits from the listings, which leaves
// them to the next discovery.
func (a *Agreement) Settle(round []Listing) bool {
	isSnapshot := !slices.ContainsFunc(round, func(l Listing) bool { return !l.Snapshot })
	isSimultaneous := isSnapshot || a.withhold(round, a.lateSplits(round))
	agree := func(twins []Listing) bool {
		return isSimultaneous && (len(twins) < 2 || (a.sameUnsettled(twins) && samePage(twins)))
	}
	// A twin that is still being built must not hold back the views of the others.
	visible := slices.DeleteFunc(slices.Clone(round), func(l Listing) bool { return l.Building })
	allAgree, visibleAgree := agree(round), agree(visible)
	for i, l := range round {
		round[i].TwinsDiffer = !visibleAgree || (l.Building && !allAgree)
	}
	return allAgree
}

// samePage reports whether the listings are all complete, or are all truncated after the same open splits.
func samePage(round []Listing) bool {
	open := func(l Listing) (ids []string) {
		for _, s := range l.Now {
			if !s.Ended {
				ids = append(ids, s.Id)
			}
		}
		slices.Sort(ids)
		return ids
	}
	return !slices.ContainsFunc(round[1:], func(l Listing) bool {
		return l.More != round[0].More || (l.More && !slices.Equal(open(l), open(round[0])))
	})
}

// sameUnsettled reports whether the twins have the same unsettled splits, and continue with the same versions of
// them. They may have different reasons: one defers a file that it is still reading, while the other gets a new
// version of it, which has grown since the listing.
func (a *Agreement) sameUnsettled(round []Listing) bool {
	unsettled, first := slices.Sorted(slices.Values(round[0].Unsettled)), round[0].versions()
	for _, l := range round[1:] {
		if !slices.Equal(unsettled, slices.Sorted(slices.Values(l.Unsettled))) {
			return false
		}
		own := l.versions()
		for _, id := range unsettled {
			if !SameContent(first[id], own[id], a.Extends) {
				return false
			}
		}
	}
	return true
}

// versions returns the version of each listed split. Parts appear under the id of their whole.
func (l Listing) versions() map[string]string {
	all := make(map[string]string, len(l.Now))
	for _, s := range l.Now {
		all[l.wholeOf(s.Id)] = s.Version
	}
	return all
}

// SameContent reports whether two versions of a split have the same rows. extends may be nil.
func SameContent(a, b string, extends func(was, now string) bool) bool {
	return a == b || (extends != nil && extends(a, b) && extends(b, a))
}

// GrownSplit returns the id of a split that is longer in one listing than in another, or "". extends may be nil.
func GrownSplit(round []Listing, extends func(was, now string) bool) string {
	if extends == nil {
		return ""
	}
	first := byID(round[0].Now)
	for _, l := range round[1:] {
		for _, s := range l.Now {
			if x := first[s.Id]; x != nil && extends(x.Version, s.Version) != extends(s.Version, x.Version) {
				return s.Id
			}
		}
	}
	return ""
}

// lateSplits returns the splits that only some twins add. Either the others have read and archived such a split,
// or it has appeared between two listings. A split of an earlier round existed before any listing of this
// round began, so it is not late.
func (a *Agreement) lateSplits(round []Listing) map[string]*pb.Split {
	adders, late := map[string]int{}, map[string]*pb.Split{}
	for _, l := range round {
		for _, s := range l.additions() {
			adders[s.Id]++
			late[s.Id] = s
		}
	}
	maps.DeleteFunc(late, func(id string, _ *pb.Split) bool { return adders[id] == len(round) || a.seen[id] })
	return late
}

// additions returns the splits that are new, or have a new version.
func (l Listing) additions() []*pb.Split {
	known := byID(l.Known)
	return slices.DeleteFunc(slices.Clone(l.Now), func(s *pb.Split) bool {
		return known[s.Id] != nil && known[s.Id].Version == s.Version
	})
}

// withhold removes the late splits from a round, and reports whether it could. It cannot in the first round,
// which would withhold forever a split that another twin has archived. Nor can it remove a successor, whose
// predecessor would count as deleted or as the last split.
func (a *Agreement) withhold(round []Listing, late map[string]*pb.Split) bool {
	mustRepeat := false
	for _, s := range late {
		mustRepeat = mustRepeat || a.seen == nil || s.Replaces != "" || len(s.After) > 0
	}
	if a.seen == nil {
		a.seen = map[string]bool{}
	}
	for i, l := range round {
		for _, s := range l.additions() {
			a.seen[s.Id] = true
		}
		if !mustRepeat {
			known := byID(l.Known)
			round[i].Now = slices.DeleteFunc(l.Now, func(s *pb.Split) bool { return late[s.Id] != nil && known[s.Id] == nil })
		}
	}
	return !mustRepeat
}

// TableReadBy returns the name by which the user knows a source and its twins.
func TableReadBy(manifest *pb.Manifest, source string) string {
	return cmp.Or(SourceOf(manifest, source).GetTable(), source)
}

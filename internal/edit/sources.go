package edit

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

func sourcesByName(sources []*pb.Source) map[string]*pb.Source {
	byName := make(map[string]*pb.Source, len(sources))
	for _, s := range sources {
		byName[s.Name] = s
	}
	return byName
}

// sources adds the sources to the change, and reports the sources of both plans. It returns the
// sinks of the mirrored tables whose copies restart.
func (r *reporter) sources() (recopied map[string]bool) {
	recopied = r.mirroredTables()
	for _, n := range r.plan.Nodes {
		if n.Source == nil || n.IsMirrored() {
			continue
		}
		switch x := r.plan.of(n); {
		case x.stored != nil:
			r.continuedSource(n, x.stored, recopied)
		case x.isWhole:
			r.newSource(n)
		default:
			r.resumedSource(n)
		}
	}
	for _, s := range r.stored.Nodes {
		if s.Source != nil && !s.IsMirrored() && r.plan.placedAs[s] == nil {
			r.removedSource(s)
		}
	}
	order := func(s *pb.Source) int { return r.plan.named[s.Name].ID }
	slices.SortFunc(r.change.Sources, func(a, b *pb.Source) int { return order(a) - order(b) })
	return recopied
}

// noteSource adds an item about a source, unless it reads no external rows and nothing is lost.
func (r *reporter) noteSource(n *plan.Node, o Outcome, format string, args ...any) {
	if isInternal := n.Source.Constant || n.TakesRequests(); !isInternal || o >= Dropped {
		r.note(n, "", o, format, args...)
	}
}

// keepPositions adds a source that continues to the change, and returns its entry.
func (r *reporter) keepPositions(n *plan.Node, was *pb.Source) *pb.Source {
	now := r.facts.Sources[n.Name]
	// A position is valid only for the content that was read. Without discovery, nothing would handle a split
	// that has changed or disappeared.
	if !r.facts.Discovers(n) {
		differs, _ := Splits(was, now)
		for _, text := range differs {
			r.note(n, "", Refused, "%s", text)
		}
	}
	kept := proto.CloneOf(was)
	kept.Name, kept.Schema = n.Name, now.Schema
	kept.Unread = nil
	r.change.Sources = append(r.change.Sources, kept)
	return kept
}

func (r *reporter) continuedSource(n, s *plan.Node, recopied map[string]bool) {
	kept := r.keepPositions(n, r.positions[s.Name])
	added := r.plan.extended[n.Name]
	switch {
	case r.isRetimed(n, s) && s.Source.TimeCol != "" && s.Source.TimeCol != n.Source.TimeCol && n.Source.TimeExpr == nil:
		r.note(n, "", Refused, "its event time was column %q and is %q, but the committed state used the old column: "+
			"use --fresh to start again from the beginning", s.Source.TimeCol, n.Source.TimeCol)
	case r.isRetimed(n, s):
		r.note(n, "", Refused, "its event time is computed differently, but the committed state used the old expression: "+
			"use --fresh to start again from the beginning")
	case r.joinsCopy(n, recopied) && kept.Splits[0].Position != "":
		takeSnapshot(n, kept.Splits[0])
		r.note(n, "", Changed, "its table is read again, so that the results agree with the mirror's new copy")
	case added != nil:
		sendAgain(n, s, kept.Splits[0])
		r.note(n, "", Changed, "its table is read again, to store the columns (%s) too", strings.Join(added, ", "))
	case !plan.SameOptions(s, n):
		r.noteSource(n, Changed, "its options have changed")
	default:
		r.noteSource(n, Kept, "")
	}
}

// isRetimed reports whether the committed watermarks of a source stem from event times that it no longer has.
func (r *reporter) isRetimed(n, s *plan.Node) bool {
	before := r.stored.WatermarksOf(s)
	if !before.Timed() {
		return false
	}
	after := r.plan.WatermarksOf(n)
	for _, was := range before.Assigners {
		if slices.ContainsFunc(after.Assigners, func(now *plan.Node) bool { return keepsTimes(was, now) }) {
			return false
		}
	}
	// If the results that assigned the event time are gone, nothing uses the watermarks any more.
	return after.Timed() || r.continuesIn[n] != nil
}

// sendAgain positions a captured table so that it sends all of its rows as updates. s is its source
// in the stored plan.
func sendAgain(n, s *plan.Node, split *pb.Split) {
	if split.Position == "" { // Its first snapshot has yet to begin.
		return
	}
	impl, at := n.Impl.(connectors.CaptureSource), connectors.Position(split.Position)
	refresh := impl.Capabilities().Capture.Refresh
	if refresh == nil {
		split.Position = string(impl.Resnapshot(at))
		return
	}
	var kept []string
	for _, c := range s.Columns {
		kept = append(kept, c.Name)
	}
	split.Position = string(refresh(at, kept))
}

// resume removes and returns the progress of a source or sink that an earlier plan had, or nil.
func (r *reporter) resume(name, identity string) *pb.Suspended {
	s := checkpoint.SuspendedOf(r.change.Suspended, name, identity)
	r.change.Suspended = slices.DeleteFunc(r.change.Suspended, func(x *pb.Suspended) bool { return x == s })
	return s
}

func (r *reporter) resumedSource(n *plan.Node) {
	kept := r.keepPositions(n, r.resume(n.Name, n.Source.Identity).Source)
	kept.ListedUs = 0 // its notifications have been ignored since
	for _, split := range kept.Splits {
		split.Group = checkpoint.FirstGroup(r.manifest)
	}
	r.note(n, "", New, "it continues from the positions at which it was removed")
}

// newSource adds a source that starts without positions.
func (r *reporter) newSource(n *plan.Node) {
	source := proto.CloneOf(r.facts.Sources[n.Name])
	for _, split := range source.Splits {
		split.Group = checkpoint.FirstGroup(r.manifest)
	}
	r.change.Sources = append(r.change.Sources, source)

	twins := r.storedSources[sourceDigest(n)]
	hasRead := slices.ContainsFunc(twins, func(s *plan.Node) bool { return hasRows(r.positions[s.Name]) })
	switch s := r.stored.named[n.Name]; {
	case slices.Contains(twins, s) && hasSnapshots(n):
		source.Splits[0].Position = string(n.Impl.(connectors.CaptureSource).Resnapshot(""))
		r.note(n, "", Changed, "its table is read again, and the results are rebuilt")
	case slices.Contains(twins, s) && r.expiredOfTwins(n) != "":
		r.note(n, "", Dropped, "the results are rebuilt from the changes that still exist: %s", r.expiredOfTwins(n))
	case slices.Contains(twins, s):
		r.note(n, "", Changed, "its changes are read again, and the results are rebuilt")
	case hasRead && connectors.OfSource(n.Impl).StartsAtEnd:
		r.note(n, "", Dropped, "its table starts at the latest record, so the new results would lack all rows that the "+
			"job has read from it: give the table an earlier start, which its other results ignore, or build on a view of it")
	case twins != nil && r.expiredOfTwins(n) != "":
		r.noteSource(n, Changed, "it is read again for the results that are built, which may lack earlier rows: %s",
			r.expiredOfTwins(n))
	case twins != nil:
		r.noteSource(n, Changed, "it is read again for the results that are built")
	default:
		r.noteSource(n, New, "it is read from the beginning")
	}
}

// removedSource reports a stored source that does not continue. If a sink has appended its rows, it keeps
// the positions, so that adding both again repeats no rows.
func (r *reporter) removedSource(s *plan.Node) {
	var successor, other *plan.Node
	for _, n := range r.plan.Nodes {
		switch {
		case n.Source == nil || n.IsMirrored() || n.Source.Constant: // it cannot take the place of s
		case n.TableName() == s.TableName():
			successor = n
		case r.plan.of(n).isWhole && r.continuesIn[n] != nil:
			other = n
		}
	}
	was := r.positions[s.Name]
	rows := was.GetPastRows()
	for _, split := range was.GetSplits() {
		rows += split.Rows
	}
	switch isAppended := r.appendedTo[s] != nil && rows > 0; {
	case s.Source.Constant, successor != nil && (!isAppended || successor.Source.Identity == s.Source.Identity):
		// The sinks that read the successor report any loss.
	case successor != nil:
		r.noteStored(s, "", Dropped, "its input was %s and is %s: the old positions are dropped, and the new input is "+
			"read from the beginning", s.Source.Identity, successor.Source.Identity)
	case !isAppended:
		r.noteStored(s, "", Removed, "")
	case other != nil || s.Source.Capture != nil: // it may have been renamed, or its log will be released
		r.noteStored(s, "", Dropped, "its positions are dropped: %d rows have been read", rows)
	default:
		suspended := &pb.Suspended{Name: s.TableName(), Identity: s.Source.Identity, Source: proto.CloneOf(was)}
		suspended.Source.Name = suspended.Name
		r.resume(suspended.Name, suspended.Identity)
		r.change.Suspended = append(r.change.Suspended, suspended)
		r.noteStored(s, "", Removed, "its positions are kept in case it is added again")
	}
}

// Splits compares a source's current splits with the committed splits. It describes each split that
// has changed, or has disappeared before it was read to its end, and returns the ids of new splits.
// A split with a successor does not count as changed; the successor is new if it has rows or a
// warning.
func Splits(was, now *pb.Source) (differs, added []string) {
	next := checkpoint.Successors(now.Splits)
	for _, x := range was.Splits {
		i := slices.IndexFunc(now.Splits, func(s *pb.Split) bool { return s.Id == x.Id })
		switch {
		case i < 0 && x.Ended, next[x.Id] != "":
		case i < 0:
			differs = append(differs, fmt.Sprintf("input %s of source %q no longer exists", x.Id, was.Name))
		case now.Splits[i].Version != x.Version:
			how := "its content differs"
			if before, after := x.Bytes, now.Splits[i].Bytes; before != after {
				how = fmt.Sprintf("it had %d bytes and has %d", before, after)
			}
			differs = append(differs, fmt.Sprintf("input %s of source %q has changed since the job's first start: %s",
				x.Id, was.Name, how))
		}
	}
	for _, s := range now.Splits {
		known := next[s.Id] == "" && slices.ContainsFunc(was.Splits, func(x *pb.Split) bool { return x.Id == s.Id })
		if (!known && !s.Ended) || s.Warning != "" {
			added = append(added, s.Id)
		}
	}
	return differs, added
}

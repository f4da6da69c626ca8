package edit

import (
	"fmt"
	"iter"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Progress is the committed state of a source.
type Progress struct {
	*pb.Source
	Archived iter.Seq2[*pb.Split, error]
	// Whole is set if the source is listed in pb.Build.Whole. Its unread splits then count as read, because a
	// replaced result has their rows.
	Whole bool
}

// Listing holds the splits that a new reader of some input gets.
type Listing struct {
	Splits  []*pb.Split
	Extends func(was, now string) bool                  // as in connectors.SourceCapabilities
	WholeOf func(connectors.SplitID) connectors.SplitID // likewise; Splits has no parts
}

// IsRepeatable reports whether a stored source can provide its rows again even if input has
// expired. WhyExpired then needs no listing.
func IsRepeatable(source *plan.Node, progress Progress) bool {
	isUnread := !hasRows(progress.Source) && !progress.Whole
	return isUnread || source.Source.Constant || source.Source.Supplied || hasSnapshots(source)
}

// hasRows reports whether any row of a source has been read. source may be nil.
func hasRows(source *pb.Source) bool {
	return source.GetPastRows() > 0 || slices.ContainsFunc(source.GetSplits(), func(s *pb.Split) bool { return s.Rows > 0 })
}

// WhyExpired explains why a source could not provide all rows again that it has read, or returns ""
// if it could. If that is uncertain, it assumes that input has expired. listing is nil if it is
// unknown.
//
// WhyExpired returns the errors of Progress.Archived.
func WhyExpired(source *plan.Node, progress Progress, listing *Listing) (string, error) {
	switch {
	case IsRepeatable(source, progress):
		return "", nil
	case listing == nil:
		return "the job cannot tell whether its input still has them", nil
	case progress.WarningCount > 0:
		return "some of its input has changed or disappeared", nil
	}
	listed := map[string]*pb.Split{}
	for _, s := range listing.Splits {
		listed[s.Id] = s
		if s.Warning != "" {
			return s.Warning, nil
		}
	}
	for _, s := range progress.Splits {
		if s.Position == "" && !progress.Whole { // it has not been read
			continue
		}
		id := s.Id
		if listing.WholeOf != nil {
			id = string(listing.WholeOf(connectors.SplitID(id)))
		}
		if why := listing.expiredIn(source, s, listed[id]); why != "" {
			return why, nil
		}
	}
	forgotten := progress.PastSplits
	for s, err := range progress.Archived {
		if err != nil {
			return "", err
		}
		if why := listing.expiredIn(source, s, listed[s.Id]); why != "" && s.Position != "" {
			return why, nil
		}
		forgotten--
	}
	if forgotten > 0 {
		return fmt.Sprintf("%d of its inputs have been deleted or replaced", forgotten), nil
	}
	return "", nil
}

// expiredIn is WhyExpired for one split. now is nil if it is no longer listed.
func (l *Listing) expiredIn(source *plan.Node, was, now *pb.Split) string {
	switch {
	case now == nil:
		return was.Id + " is no longer among its inputs"
	case !was.Bounded && source.Source.History != "":
		return "the earlier versions of its rows may be gone"
	case !was.Bounded && !capturesTable(source): // a reader of change events warns if its log begins late
		return "the oldest records of " + was.Id + " may have expired"
	case now.Version != was.Version && (l.Extends == nil || !l.Extends(was.Version, now.Version)):
		return was.Id + " has changed"
	}
	return ""
}

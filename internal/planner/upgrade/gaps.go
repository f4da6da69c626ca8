package upgrade

import (
	"fmt"
	"iter"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/plan"
)

// NeedsListing reports whether Gap needs to know the current input of a source of the old plan. It does
// if the source has rows that are not in a snapshot, and feeds a query that the new plan does not continue.
func NeedsListing(was, now *plan.Plan, source *plan.Node, progress *pb.Source) bool {
	if isRepeatable(source, progress) {
		return false
	}
	return slices.ContainsFunc(was.Nodes, func(result *plan.Node) bool {
		n := now.Node(result.Name)
		restarts := result.Sink != nil && n != nil && n.Sink != nil && n.Sink.Generation != result.Sink.Generation
		return (restarts || (result.View != nil && n == nil)) && slices.Contains(was.SourcesOf(result), source)
	})
}

// isRepeatable reports whether a source can provide its rows again, whatever has happened to its input.
func isRepeatable(source *plan.Node, progress *pb.Source) bool {
	hasRows := progress.GetPastRows() > 0 || slices.ContainsFunc(progress.GetSplits(), func(s *pb.Split) bool { return s.Rows > 0 })
	return !hasRows || source.Source.Constant || (mirrors(source) && !source.Source.Capture.Events)
}

// Gap explains why a source could not provide all rows again that it has read, or returns "" if it
// could. If in doubt, it sees a gap. progress is the committed state of the source, and archived lists its
// archived splits. listing has the splits that a new reader of its input gets, or is nil if they are unknown.
//
// Gap returns the errors of archived.
func Gap(source *plan.Node, progress, listing *pb.Source, archived iter.Seq2[*pb.Split, error]) (string, error) {
	switch {
	case isRepeatable(source, progress):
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
		if gap := gapIn(source, s, listed[s.Id]); gap != "" {
			return gap, nil
		}
	}
	forgotten := progress.PastSplits
	for s, err := range archived {
		if err != nil {
			return "", err
		}
		if gap := gapIn(source, s, listed[s.Id]); gap != "" {
			return gap, nil
		}
		forgotten--
	}
	if forgotten > 0 {
		return fmt.Sprintf("%d of its inputs have been deleted or replaced", forgotten), nil
	}
	return "", nil
}

// gapIn is Gap for one split. now is nil if it is no longer listed.
func gapIn(source *plan.Node, was, now *pb.Split) string {
	switch {
	case was.Position == "": // it has not been read
		return ""
	case now == nil:
		return was.Id + " is no longer among its inputs"
	case !was.Bounded && !mirrors(source): // a reader of change events warns if its log begins late
		return "the oldest records of " + was.Id + " may have expired"
	case now.Version != was.Version && now.Bytes <= was.Bytes:
		return was.Id + " has changed"
	}
	return ""
}

package lane

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// Twin sources read the same table of a SQL job; see checkpoint.Twins. The younger one begins with readers of its
// own, and catches up. Once twins have the same position in a split, one reader serves them all, so they never
// differ again. Until then, a build does not end. If twins differ although readers see the results of both, as
// when they cannot share a reader, the checkpoint counts as partial.

// linkTwins sets activeSplit.twins.
func linkTwins(splits []*activeSplit) {
	type key struct {
		twins string
		id    connectors.SplitID
	}
	all := map[key][]*activeSplit{}
	for _, s := range splits {
		if k := (key{s.in.twins, s.id}); k.twins != "" {
			all[k] = append(all[k], s)
		}
	}
	for _, twins := range all {
		for _, s := range twins {
			s.twins = twins
		}
	}
}

// isAt reports whether two twins of a split have read the same rows of it.
func (s *activeSplit) isAt(twin *activeSplit) bool {
	if s.position != twin.position {
		return false
	}
	a, b := s.split.Version, twin.split.Version
	return a == b || checkpoint.SameContent(a, b, s.in.impl.Capabilities().Extends)
}

// cohort returns the splits that get the next chunk of s. The first one holds their reader.
func (s *activeSplit) cohort() []*activeSplit {
	cohort := []*activeSplit{s}
	for _, twin := range s.twins {
		canShare := s.sharesReads() && twin.sharesReads() && twin.in.shared == s.in.shared
		if twin != s && canShare && twin.readable() && twin.truncating == nil && twin.isAt(s) {
			cohort = append(cohort, twin)
		}
	}
	if i := slices.IndexFunc(cohort, func(x *activeSplit) bool { return x.reader != nil }); i > 0 {
		cohort[0], cohort[i] = cohort[i], cohort[0]
	}
	return cohort
}

// follow makes a split rely on the reader of a twin.
func (s *activeSplit) follow(twin *activeSplit) error {
	s.notifies, s.lastRead, s.stale = twin.notifies, twin.lastRead, twin.stale
	s.lagger.Store(twin.lagger.Load())
	s.listener.Store(nil)
	return s.close()
}

// shareWatermarks raises the watermark of an empty split to the committed one of a twin source. Otherwise a new
// twin would wait out the idle timeout of a quiet partition, and show fewer closed windows meanwhile.
func (s *activeSplit) shareWatermarks() {
	for _, x := range s.twins {
		if x.defersWatermark() {
			continue // Stored rows may follow an empty poll, as they do behind an open transaction.
		}
		for _, twin := range s.twins {
			if x != twin && x.drained && twin.drained && x.in.hasTimesOf(twin.in) && twin.in.high < base.EndOfTime {
				x.watermark = max(x.watermark, twin.in.high)
			}
		}
	}
}

// hasTimesOf reports whether two sources assign the same event times, and no operator assigns others.
func (in *sourceInput) hasTimesOf(twin *sourceInput) bool {
	isOnlyAssigner := func(x *sourceInput) bool { return len(x.assigners) == 1 && x.assigners[0] == x.time }
	return isOnlyAssigner(in) && isOnlyAssigner(twin) && reflect.DeepEqual(in.spec.TimeSpec, twin.spec.TimeSpec)
}

// noteArrival records that a split has read records. The reader of a twin may not have heard of them yet.
func (s *activeSplit) noteArrival() {
	if s.log != nil { // one reader serves all tables of a change log
		return
	}
	for _, twin := range s.twins {
		twin.stale = twin.stale || twin != s
		if twin.drained {
			twin.pollAgain()
		}
	}
}

func (s *activeSplit) pollAgain() {
	s.drained = false
	s.notified.Store(true)
}

// atRest reports whether a split has no rows left, according to a reader that is not stale.
func (s *activeSplit) atRest() bool {
	awaitsSuccessor := s.interrupted && !s.settled
	return (s.drained && !s.stale) || (s.ended && !awaitsSuccessor)
}

// reopenIfStale closes the reader of a split that seems empty although an empty twin has another position. Either
// the reader lags, or the positions name the same point. A new reader distinguishes the two cases.
func (s *activeSplit) reopenIfStale() error {
	differs := func(twin *activeSplit) bool { return twin.drained && !twin.isAt(s) }
	if !s.stale || !s.drained || !slices.ContainsFunc(s.twins, differs) {
		return nil
	}
	s.pollAgain()
	if err := s.close(); err != nil {
		return fmt.Errorf("close split %q of source %q: %w", s.id, s.in.label, err)
	}
	return nil
}

// twinsAgree reports whether those twins for which counts returns true have read the same rows of some splits.
func twinsAgree(inputs []*sourceInput, splits []*activeSplit, counts func(*sourceInput) bool) bool {
	sources := map[string]int{}
	for _, in := range inputs {
		if in.twins != "" && counts(in) {
			sources[in.twins]++
		}
	}
	listedOtherInput := func(in *sourceInput) bool { return in.twinsDiffer && counts(in) && sources[in.twins] > 1 }
	if slices.ContainsFunc(inputs, listedOtherInput) {
		return false
	}
	for _, s := range splits {
		if sources[s.in.twins] < 2 || !counts(s.in) {
			continue
		}
		// A twin that lacks the split has read it before. Twins at rest may name the same point differently, as
		// when all records of a partition had expired before one of them began.
		level, atRest := 0, true
		for _, twin := range s.twins {
			if counts(twin.in) {
				atRest = atRest && twin.atRest()
				if twin.isAt(s) {
					level++
				}
			}
		}
		if level < sources[s.in.twins] && !atRest {
			return false
		}
	}
	return true
}

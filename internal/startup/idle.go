package startup

import (
	"cmp"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// RestoreIdleness carries the idle time of the sources that follow the clock over to an --until-idle run, which
// may be shorter than the idle timeout. Other runs restart the timeout.
func RestoreIdleness(manifest *pb.Manifest, p *plan.Plan, untilIdle bool, at time.Time) {
	now := at.UnixMicro()
	for _, src := range manifest.Sources {
		watermarks := p.WatermarksOf(p.Node(src.Name))
		carries := untilIdle && watermarks.FollowsClock()
		last := int64(0)
		for _, s := range src.Splits {
			s.SilentUs = 0
			if watermarks.Idle == 0 {
				s.ReadUs = 0 // read times are not tracked without a timeout
			} else if carries {
				// A split has no read time if it is new or was not tracked.
				s.ReadUs = cmp.Or(s.ReadUs, manifest.CommittedUs, now)
				last = max(last, s.ReadUs)
				s.SilentUs = max(0, now-s.ReadUs)
			}
		}
		if carries {
			src.FinishedUs = cmp.Or(src.FinishedUs, last) // a discovery resets it if a split is open
		} else {
			src.FinishedUs, src.Idle = 0, false
		}
	}
}

// assumeTruncated holds the watermark of a new source whose description may be the first page of a
// longer listing. The first discovery corrects that.
func assumeTruncated(manifest *pb.Manifest, p *plan.Plan) {
	for _, src := range manifest.Sources {
		n := p.Node(src.Name)
		isPaged := DiscovererOf(n) != nil && connectors.OfSource(n.Impl).Archives
		if isPaged && len(src.Splits) >= connectors.PageOfSplits {
			src.Truncated = isUnordered(p.WatermarksOf(n))
		}
	}
}

func isUnordered(w plan.Watermarks) bool { return w.Timed() && !w.Ordered }

// setComponents labels sources with their connected component in the job graph, so that an idle
// source can follow the watermark of related sources. Sources without event time have no watermark
// and are excluded.
func setComponents(manifest *pb.Manifest, p *plan.Plan) {
	component := p.TimeComponents()
	// The label matters only in components with several sources and at least one idle timeout.
	sources, idle := map[int]int{}, map[int]bool{}
	for i, n := range p.Nodes {
		if n.Source != nil {
			sources[component[i]]++
			idle[component[i]] = idle[component[i]] || p.WatermarksOf(n).Idle > 0
		}
	}
	for _, src := range manifest.Sources {
		n := p.Node(src.Name)
		src.Component, src.MaxDelayUs, src.Versions = "", 0, false
		if c := component[n.ID]; c >= 0 && sources[c] > 1 && idle[c] {
			src.Component = p.Nodes[c].Name
			src.MaxDelayUs, src.Versions = p.WatermarksOf(n).MaxDelay.Microseconds(), n.Source.History == plan.Versions
		}
	}
}

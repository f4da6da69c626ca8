package startup

import (
	"cmp"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/arrow/schemacodec"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
)

// Facts are all that Decide knows of the world. A fact that is nil has not been gathered yet.
type Facts struct {
	Outline  *plan.Plan
	Deferred bool            // Outline has parts that must be resolved
	Bucket   string          // for messages
	Last     checkpoint.Head // its manifest is nil if the job has never run
	NewRun   string          // the id of the run, if the start begins a new one
	Now      time.Time

	Resolved *plan.Plan
	Replay   *bool   // whether a replay of dead letters waits for the job to be reopened
	Damage   *Damage // of the state of Last
	Input    *Input
	// InputForSnapshots is the input as it is described for snapshots that the user has not asked for.
	InputForSnapshots *Input
}

// Damage lists the state that a resnapshot cannot correct, and so must rebuild.
type Damage struct{ Objects []checkpoint.BadObject }

// Input is the result of describing the sources and lookup tables, and of any trials of a changed
// plan with them.
type Input struct {
	Plan      *plan.Plan // with the columns and versions of its lookup tables
	Sources   map[string]Source
	NewLookup bool  // a resnapshot adopts another version of a lookup table
	Err       error // why some of the input could not be described

	Gaps     map[string]string // see upgrade.Job
	Lossy    map[string]string // see upgrade.Job
	Converts bool              // all state converts, except that of the operators in Lossy
	Rebuilds bool              // the changed job needs none of the damaged objects
	Sinks    *SinkTrial
	// Audits has an entry for each sink whose rows an edit replaces. It is nil if none are foreign.
	Audits map[string]*connectors.ForeignRowsError
}

// Source is the result of a source's Describe.
type Source struct {
	Schema *arrow.Schema
	Splits []connectors.Split
	// The identity in Schema continues the recorded one. These are the two from which it derives.
	recorded, found connectors.Identity
}

// SinkTrial is the result of a dry run of the sinks of a changed job.
type SinkTrial struct {
	Rejection error         // a new or changed sink does not accept its rows
	Undrained *upgrade.Item // a sink does not accept the older columns of its waiting rows
}

// Schemas returns the columns of each source.
func (in *Input) Schemas() map[string]*arrow.Schema {
	schemas := map[string]*arrow.Schema{}
	for name, s := range in.Sources {
		schemas[name] = s.Schema
	}
	return schemas
}

// entries returns manifest entries for the sources, at their start positions.
func (in *Input) entries(flags Flags) (out []*pb.Source) {
	for _, n := range in.Plan.Nodes {
		if n.Source == nil {
			continue
		}
		source := &pb.Source{
			Name:   n.Name,
			Schema: schemacodec.Encode(in.Sources[n.Name].Schema),
			Splits: storedSplits(in.Sources[n.Name].Splits),
			Live:   flags.live(n),
		}
		if n.IsMirrored() {
			source.Splits[0].Copy = firstCopyOf(n)
		}
		out = append(out, source)
	}
	return out
}

// discovers reports whether the splits of a source may change without the job changing.
func (in *Input) discovers(source string) bool { return DiscovererOf(in.Plan.Node(source)) != nil }

// firstCopyOf returns the state in which a new source of a mirrored table begins.
func firstCopyOf(n *plan.Node) pb.TableCopy {
	if cmp.Or(n.Mirror.Listing, &plan.MirrorListing{}).IntoEmpty {
		return pb.TableCopy_FIRST_COPY
	}
	return pb.TableCopy_NEXT_COPY
}

func catalogsOf(p *plan.Plan) []*plan.Node {
	return slices.DeleteFunc(slices.Clone(p.Nodes), func(n *plan.Node) bool { return !n.IsMirrorCatalog() })
}

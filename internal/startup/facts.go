package startup

import (
	"cmp"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
)

// Facts are the inputs of Decide that require I/O. A fact that is nil has not been gathered yet.
type Facts struct {
	Outline  *plan.Plan
	Deferred bool            // Outline has parts that must be resolved
	Bucket   string          // for messages
	Last     checkpoint.Head // its manifest is nil if the job has never run
	NewRun   string          // the id of the run, if the start begins a new one
	Now      time.Time

	Stored   *plan.Plan // the plan of Last; nil unless the start continues that run
	Resolved *plan.Plan
	Unbound  map[planner.Result]string // the errors of the results that Resolved lacks, because they do not compile
	Replay   *bool                     // whether a replay of dead letters waits for the job to be reopened
	Damage   *Damage                   // of the state of Last
	Input    *Input

	types   *planner.TypeCache // affects no decision; may be nil
	mirrors []plannedMirror    // with which Resolved was compiled
}

// Damage lists the state that a resnapshot cannot correct, and so must rebuild.
type Damage struct{ Objects []checkpoint.BadObject }

// Input is the result of describing the sources and lookup tables, and of the questions that an edit raises.
type Input struct {
	Plan *plan.Plan // with the columns and versions of its lookup tables
	// Sources has the sources of Plan that are not dormant, and the stored sources that replace the
	// dormant sources.
	Sources []Source
	byName  map[string]int // indexes Sources
	// Dormant has the sources of Plan that the job does not run, because it reads their tables through twins. They
	// are described only if an edit needs them.
	Dormant   []*plan.Node
	NewLookup bool  // a resnapshot adopts another version of a lookup table
	Err       error // why some of the input could not be described
	// Failed has the parts of Err that concern sources, by name.
	Failed map[string]error

	Added    []Source                                // that an edit reads from the beginning
	Expired  map[string]string                       // see edit.Facts
	Audits   map[string]*connectors.ForeignRowsError // likewise
	Rebuilds bool                                    // the edited job needs none of the damaged objects
	Sinks    *SinkTrial

	// Decide caches its expensive steps here, because it runs again for each fact that it needs.
	bindings []binding
	edits    map[bool]edit.Decision // by whether the job has finished; they may have Needs
}

func newInput(p *plan.Plan) *Input {
	return &Input{
		Plan:    p,
		Failed:  map[string]error{},
		byName:  map[string]int{},
		Expired: map[string]string{},
		Audits:  map[string]*connectors.ForeignRowsError{},
		edits:   map[bool]edit.Decision{},
	}
}

// binding is the result of binding Input.Plan.
type binding struct {
	schemas map[string]*arrow.Schema
	graph   *planner.Graph
	err     error
}

// Source is the result of a source's Describe.
type Source struct {
	Node   *plan.Node
	Schema *arrow.Schema
	Splits []connectors.Split
	// The identity in Schema continues the recorded one. These are the two from which it derives.
	recorded, found connectors.Identity
}

// SinkTrial is the result of a dry run of the sinks of a changed job.
type SinkTrial struct {
	Rejection error      // a new or changed sink does not accept its rows
	Undrained *edit.Item // a sink does not accept the older columns of its waiting rows
}

// described returns the columns of each source that has been described.
func (in *Input) described() map[string]*arrow.Schema {
	schemas := map[string]*arrow.Schema{}
	for _, s := range in.Sources {
		schemas[s.Node.Name] = s.Schema
	}
	return schemas
}

// Schemas returns the columns of each source, including the dormant sources.
func (in *Input) Schemas() map[string]*arrow.Schema { return in.withDormant(in.described()) }

// withDormant adds the dormant sources to some schemas. Each has the columns to which its
// statements are bound, or else the columns of its newest twin.
func (in *Input) withDormant(schemas map[string]*arrow.Schema) map[string]*arrow.Schema {
	for _, n := range in.Dormant {
		for _, twin := range in.Sources {
			if twin.Node.IsTwinOf(n) {
				schemas[n.Name] = schemas[twin.Node.Name]
			}
		}
		if recorded := recordedColumns(in.Plan, n); recorded != nil {
			schemas[n.Name] = recorded
		}
	}
	return schemas
}

// recordedColumns returns the columns of a source to which SQL has bound its statements, or nil.
func recordedColumns(p *plan.Plan, source *plan.Node) *arrow.Schema {
	input := p.Inputs[source.Name]
	if input == nil || input.Columns.Schema == nil {
		return nil
	}
	encoded := input.Columns.Schema
	if input.Widened != nil {
		encoded = input.Widened
	}
	schema, _ := schemacodec.Decode(encoded) // this start has encoded it
	return schema
}

// source returns the description of a source, or the zero value.
func (in *Input) source(name string) Source {
	if i, ok := in.byName[name]; ok {
		return in.Sources[i]
	}
	return Source{}
}

func (in *Input) add(s Source) {
	in.byName[s.Node.Name] = len(in.Sources)
	in.Sources = append(in.Sources, s)
}

// of returns the input of a merged plan.
func (in *Input) of(merged *plan.Plan) *Input {
	out := newInput(merged)
	for _, n := range merged.Nodes {
		if n.Source == nil {
			continue
		}
		s := in.source(n.Name)
		if i := slices.IndexFunc(in.Added, func(added Source) bool { return added.Node.Name == n.Name }); i >= 0 {
			s = in.Added[i]
		}
		s.Node = n
		out.add(s)
	}
	return out
}

// entries returns manifest entries for the sources, at their start positions.
func (in *Input) entries(intent Intent) (out []*pb.Source) {
	for _, s := range in.Sources {
		out = append(out, s.entry(intent))
	}
	return out
}

func (s Source) entry(intent Intent) *pb.Source {
	source := &pb.Source{
		Name:   s.Node.Name,
		Schema: schemacodec.Encode(s.Schema),
		Splits: storedSplits(s.Splits),
		Live:   intent.live(s.Node),
	}
	if s.Node.IsMirrored() {
		source.Splits[0].Copy = firstCopyOf(s.Node)
	}
	return source
}

// discovers reports whether the splits of a source may change without the job changing.
func (in *Input) discovers(source string) bool { return DiscovererOf(in.source(source).Node) != nil }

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

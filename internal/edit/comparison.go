package edit

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// comparison holds both plans, and the facts that are derived from them before the merge.
// Afterwards, only facts may be added. Throughout the package, s is a node of the stored plan, and
// n is a node of the next plan.
type comparison struct {
	manifest     *pb.Manifest
	facts        Facts
	stored, next *digester
	unrebuilt    *digester                        // like next, but as if Facts.Rebuild were empty
	formulas     struct{ stored, next *digester } // with digester.ignoresRows
	unsided      struct{ stored, next *digester } // with digester.ignoresSides too
	bound        *planner.Graph                   // the next plan
	typed        []*planner.Node                  // its nodes

	heirs     map[*plan.Node]*plan.Node // by stored node; see tuning.go
	identical nodeSet                   // of the next plan; see findIdentical

	storedRows    map[string]int64        // an upper bound, by table
	storedSources map[digest][]*plan.Node // twins, the oldest first
	nextSources   map[digest][]*plan.Node

	stale       nodeSet // stored nodes whose state this start gives up, as for --resnapshot
	retimed     nodeSet // stored nodes whose rows had other event times
	inexact     nodeSet // stored nodes whose rows differ from their definitions
	readsStream nodeSet // stored nodes that read input which may expire
	misnamed    nodeSet // stored nodes that read a name which now denotes another table or column
	// hasFailures holds the stored nodes that read a captured table through an operator that has failed on
	// some of its rows.
	hasFailures nodeSet
}

// storedGraph returns a copy of the plan of a manifest, with the labels of its nodes.
func storedGraph(manifest *pb.Manifest, stored *plan.Plan) *graph {
	p := *stored
	p.Nodes = make([]*plan.Node, len(stored.Nodes))
	for id, n := range stored.Nodes {
		p.Nodes[id] = new(*n)
		p.Nodes[id].SetOrigin(p.Origins[n.Name])
	}
	return newGraph(&p, manifest.Tables)
}

func compare(manifest *pb.Manifest, storedPlan *plan.Plan, next *planner.Graph, facts Facts) (*comparison, error) {
	stored := storedGraph(manifest, storedPlan)
	tables, err := next.Tables()
	if err != nil {
		return nil, err
	}
	written := newGraph(next.Plan, tables)
	c := &comparison{
		manifest:      manifest,
		bound:         next,
		typed:         next.Nodes,
		storedRows:    storedRows(manifest),
		storedSources: sourcesByDigest(stored),
		nextSources:   sourcesByDigest(written),
	}
	c.setFacts(facts)
	ofStored, ofNext := matchFunctions(stored, written, next.Nodes)
	options := digester{isRetyped: func(source *plan.Node) bool {
		isSameTable := func(name string) bool {
			return name == source.Name || stored.TableReadBy(name) == source.TableName()
		}
		return slices.ContainsFunc(facts.Resnapshot, isSameTable)
	}}
	options.earliestEnum = earliestEnums(options.with(stored, ofStored))
	c.stored, c.next = options.with(stored, ofStored), options.with(written, ofNext)
	c.unrebuilt = options.with(written, ofNext)
	c.heirs = findHeirs(options.with(stored, ofStored), options.with(written, ofNext))
	c.stored.tunedAs = tuningNames(stored, written, c.heirs)
	c.next.tunedAs, c.unrebuilt.tunedAs = c.stored.tunedAs, c.stored.tunedAs
	options.ignoresRows, options.isCommonTable = true, commonTables(stored, written)
	c.formulas.stored, c.formulas.next = options.with(stored, ofStored), options.with(written, ofNext)
	options.ignoresSides = true
	c.unsided.stored, c.unsided.next = options.with(stored, ofStored), options.with(written, ofNext)
	rebuilt := written.upstreamOf(func(n *plan.Node) bool { return n.View != nil && slices.Contains(facts.Rebuild, n.View.Name) })
	c.next.isUnique = func(n *plan.Node) bool {
		if n.Source != nil {
			return slices.Contains(facts.Retyped, n.TableName()) && stored.named[n.Name] == nil
		}
		return rebuilt.has(n) && stored.named[n.Name] == nil
	}

	c.identical = findIdentical(stored, written)
	c.stale = stored.downstreamOf(c.isStale)
	c.retimed = stored.downstreamOf(func(s *plan.Node) bool {
		return s.Source != nil && c.provider(s) != nil && !keepsTimes(s, c.provider(s))
	})
	c.inexact = stored.downstreamOf(func(s *plan.Node) bool { return s.Inexact })
	c.misnamed = stored.downstreamOf(func(s *plan.Node) bool { return storedPlan.HasLostName(s, next.Plan) })
	c.readsStream = stored.downstreamOf(isStream)
	failing := map[string]bool{}
	for _, o := range manifest.Operators {
		failing[o.Name] = o.Failures != nil
	}
	isCaptured := stored.downstreamOf(capturesTable)
	c.hasFailures = stored.downstreamOf(func(s *plan.Node) bool { return failing[s.Name] && isCaptured.has(s) })
	return c, nil
}

func (c *comparison) setFacts(facts Facts) {
	c.facts = facts
	c.facts.Sources = maps.Clone(facts.Sources) // Continue must be able to tell which ones the caller has added
}

// commonTables returns digester.isCommonTable.
func commonTables(stored, next *graph) func(name string) bool {
	var reads [2]map[string]bool
	for i, g := range []*graph{stored, next} {
		reads[i] = map[string]bool{}
		for _, n := range g.Nodes {
			if n.Source != nil {
				reads[i][n.TableName()] = true
			}
		}
	}
	return func(name string) bool { return reads[0][name] && reads[1][name] }
}

func sourcesByDigest(g *graph) map[digest][]*plan.Node {
	sources := map[digest][]*plan.Node{}
	for _, n := range g.Nodes {
		if n.Source != nil && !n.IsMirrored() {
			sources[sourceDigest(n)] = append(sources[sourceDigest(n)], n)
		}
	}
	return sources
}

// isStale reports whether the start discards the input that a stored node has read. All state
// downstream of that node is then invalid.
func (c *comparison) isStale(s *plan.Node) bool {
	switch {
	case s.IsMirrored(), s.Source != nil && s.Source.Constant:
		return false
	case s.Source != nil:
		return c.isReread(s) || (c.provider(s) != nil && c.facts.Sources[s.Name] == nil)
	case s.Lookup != nil: // only a new snapshot adopts another version of the table
		n := c.next.named[writtenName(s)]
		return n != nil && n.Lookup != nil && n.Lookup.Identity == s.Lookup.Identity && n.Lookup.Version != s.Lookup.Version
	}
	return false
}

// isReread reports whether a stored source starts over. A new snapshot is instead compared with the
// stored rows, if these are intact.
func (c *comparison) isReread(s *plan.Node) bool {
	if !slices.Contains(c.facts.Resnapshot, s.Name) || !capturesTable(s) {
		return false
	}
	return s.Source.Capture.Events || len(c.facts.Damaged) > 0
}

// provider returns the node of the next plan that has the connector or the code of a stored node, or nil.
func (c *comparison) provider(s *plan.Node) *plan.Node {
	var serves func(n *plan.Node) bool
	switch {
	case s.Source != nil:
		twins := c.nextSources[sourceDigest(s)]
		if len(twins) == 0 {
			return nil
		}
		if n := c.next.named[s.Name]; slices.Contains(twins, n) {
			return n
		}
		return twins[len(twins)-1]
	case runsCode(s):
		return c.stored.functions[s].next
	case s.Lookup != nil:
		serves = func(n *plan.Node) bool { return n.Lookup != nil && n.Lookup.Identity == s.Lookup.Identity }
	case s.Call != nil:
		serves = func(n *plan.Node) bool { return n.Call != nil && n.Call.Function == s.Call.Function }
	default:
		return nil
	}
	if n := c.next.named[writtenName(s)]; n != nil && serves(n) {
		return n
	}
	if i := slices.IndexFunc(c.next.Nodes, serves); i >= 0 {
		return c.next.Nodes[i]
	}
	return nil
}

// sameRows reports whether a node of the next plan and a stored node emit the same rows.
func (c *comparison) sameRows(n, s *plan.Node) bool {
	return c.areIdentical(n, s) || c.next.rows(n) == c.stored.rows(s)
}

// areIdentical reports whether two nodes are known to have the same options and digests. That
// spares an edit the digests of the statements that it leaves alone.
func (c *comparison) areIdentical(n, s *plan.Node) bool {
	return c.next.named[s.Name] == n && c.identical.has(n)
}

// findIdentical returns the nodes of the next plan that equal their stored namesakes, as do all
// nodes upstream.
func findIdentical(stored, next *graph) nodeSet {
	identical := make(nodeSet, len(next.Nodes))
	isSameInput := func(n, s int) bool { return identical[n] && next.Nodes[n].Name == stored.Nodes[s].Name }
	for id, n := range next.Nodes {
		s := stored.named[n.Name]
		if s == nil || !slices.EqualFunc(n.Inputs, s.Inputs, isSameInput) {
			continue
		}
		if runsCode(n) || isTunable(n) || n.Lookup != nil || writtenName(n) != writtenName(s) {
			continue // Its digests depend on more than its options.
		}
		if n.Source != nil && n.TableName() != s.TableName() {
			continue
		}
		identical[id] = n.Changelog == s.Changelog && slices.Equal(n.Columns, s.Columns) && plan.SameOptions(n, s)
	}
	return identical
}

// storedRows returns an upper bound on the rows of each table. A segment that several partitions
// share after a split counts once.
func storedRows(manifest *pb.Manifest) map[string]int64 {
	type place struct {
		object uint32
		offset int64
	}
	seen := map[place]bool{}
	rows := map[string]int64{}
	for _, r := range checkpoint.References(manifest) {
		if at := (place{r.Object, r.Offset}); !seen[at] {
			seen[at] = true
			rows[r.Table] += r.Rows
		}
	}
	for _, t := range manifest.Tables { // a view may share the groups of an aggregation
		rows[t.Name] = rows[checkpoint.SegmentTable(t)]
	}
	return rows
}

// keepsTimes reports whether now assigns the same event time to every row that was has accepted.
// now may add a fallback for null times. If was assigns no event time, no state depends on one.
func keepsTimes(was, now *plan.Node) bool {
	before, wasTimed := was.TimeSpec().EventTime()
	after, _ := now.TimeSpec().EventTime()
	if !wasTimed || isPlainCopy(now) { // a plain copy ignores the event time that its source has
		return true
	}
	return sameJSON(before, after) || (after.Op == plan.OpCoalesce && sameJSON(before, after.Args[0]))
}

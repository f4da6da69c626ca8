package startup

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// maxRequiredSplits bounds the splits that a manifest lists for each input of a failed result.
const maxRequiredSplits = 1000

// Containment decides which results an error fails, and whether the job can continue without them.
// It does no I/O.
//
// The decision depends only on what a result reads and what it would lose. A result that can be
// computed again from its sources is set aside until that succeeds. Any other result is set aside
// with a savepoint of its state, until someone accepts the loss. The job stops only if no result
// would gain from its continuing, or if that avoids the loss: because an edit of the program can be
// undone, the input can be corrected, or a database is only unavailable for now.
type Containment struct {
	Plan          *plan.Plan // bound, and with the connectors of its sinks
	NoSelfHealing bool       // as in Flags
}

// containmentOf returns the Containment of a stored plan, whose sinks get the connectors of an outline.
func containmentOf(stored, outline *plan.Plan, flags Flags) Containment {
	p := new(*stored)
	p.Nodes = slices.Clone(p.Nodes)
	for _, sink := range outline.Nodes {
		if sink.Sink == nil {
			continue
		}
		if n := stored.Node(sink.Name); n != nil && n.Sink != nil {
			p.Nodes[n.ID] = new(*n)
			p.Nodes[n.ID].Impl = sink.Impl
		}
	}
	return Containment{Plan: p, NoSelfHealing: flags.NoSelfHealing}
}

// ResultsOf returns the operators of the results downstream of a name or a label.
func (c Containment) ResultsOf(operator string) (names []string) {
	for _, n := range resultsAfter(c.Plan, operator) {
		names = append(names, n.Name)
	}
	return names
}

// CanSetAside reports whether the job of a manifest can continue without the results that some
// rejections fail.
func (c Containment) CanSetAside(manifest *pb.Manifest, rejections []*pb.Rejection) bool {
	var failed []*plan.Node
	causes := map[*plan.Node]*pb.Rejection{}
	for _, r := range rejections {
		results := resultsFailedBy(c.Plan, manifest, r)
		// Only SQL tells which results read a column, and perhaps none does.
		isInSQL := r.Cause == pb.Rejection_DROPPED_COLUMN && sqlInputOf(c.Plan, r.Operator) != nil
		if (len(results) == 0 && !isInSQL) || r.Cause == pb.Rejection_DAMAGED_STATE {
			return false
		}
		for _, n := range results {
			if causes[n] == nil {
				causes[n], failed = r, append(failed, n)
			}
		}
	}
	isWorthWaiting := false
	for _, n := range failed {
		if checkpoint.RecordOf(manifest, n.Name) == nil {
			return false
		}
		loses, isOfSource := !c.canBuildLater(manifest, n, failed), concernsSource(causes[n])
		hasServed := !checkpoint.Building(manifest, n.Name)
		if c.NoSelfHealing && (loses || (isOfSource && hasServed)) {
			return false
		}
		if loses && !isOfSource && awaitsUndo(c.Plan, manifest, n) {
			return false
		}
		if loses && c.outlastsBadRecords(n, causes[n], failed) {
			return false
		}
		if loses && c.outlastsOutage(manifest, n, rejections, failed) {
			return false
		}
		// Once a refused login is fixed, for example, the job continues without a loss or a new copy.
		isWorthWaiting = isWorthWaiting || (isOfSource && (loses || n.IsMirrored()))
	}
	if c.othersAdvance(manifest, failed) {
		return true
	}
	// Clients and mirrors may add further results.
	return !isWorthWaiting && slices.ContainsFunc(c.Plan.Nodes, (*plan.Node).IsCatalog)
}

// outlastsBadRecords reports whether the job must stop for a result's bad records, so that the result can resume
// with its state once the input is corrected.
//
// If other results accept the same records, they wait only if the script has declared what these records violate. They
// wait neither for a failing expression or function, nor for a client's view. A client chooses its expressions and
// windows, so these never stop the job.
func (c Containment) outlastsBadRecords(n *plan.Node, cause *pb.Rejection, failed []*plan.Node) bool {
	isOfClient := n.View != nil && slices.ContainsFunc(c.Plan.Script, func(s plan.Statement) bool {
		return s.View == n.View.Name && s.IsFromClient()
	})
	isOfQuery := cause.BadRecords == pb.Rejection_OF_QUERY
	switch {
	case cause.BadRecords == pb.Rejection_NONE, isOfClient && cause.BadRecords != pb.Rejection_OF_INPUT:
		return false
	case !isOfClient && !isOfQuery:
		return true
	}
	stays := func(result *plan.Node) bool { return !slices.Contains(failed, result) }
	for _, source := range c.Plan.SourcesOf(n) {
		if slices.ContainsFunc(resultsAfter(c.Plan, append(twinNames(c.Plan, source.Name), source.Name)...), stays) {
			return false
		}
	}
	return true
}

// outlastsOutage reports whether a result can resume with its state once the job reads a whole change
// log again: after a refused login has been fixed, or a copy has stopped backing off. If the job set the
// result aside, it would release that log, and so itself cause the loss.
func (c Containment) outlastsOutage(manifest *pb.Manifest, n *plan.Node, rejections []*pb.Rejection,
	failed []*plan.Node) bool {
	stays := func(result *plan.Node) bool { return !slices.Contains(failed, result) }
	for _, r := range rejections {
		if !slices.Contains(resultsFailedBy(c.Plan, manifest, r), n) {
			continue
		}
		log := checkpoint.SourceOf(manifest, r.Operator).GetChangeLog()
		var sharers []string
		for _, src := range manifest.Sources {
			if src.ChangeLog == log {
				sharers = append(sharers, src.Name)
			}
		}
		isRefused := r.Cause == pb.Rejection_SOURCE && log != "" &&
			!slices.ContainsFunc(resultsAfter(c.Plan, sharers...), stays)
		backsOff := r.Cause == pb.Rejection_LOST_LOG && c.hasRemedy(manifest, r) &&
			!slices.Contains(resultsLostTo(c.Plan, manifest, r), n)
		if !isRefused && !backsOff {
			return false
		}
	}
	return true
}

// concernsSource reports whether a source has failed as a whole.
func concernsSource(r *pb.Rejection) bool {
	return r.Cause == pb.Rejection_SOURCE || r.Cause == pb.Rejection_LOST_INPUT || r.Cause == pb.Rejection_LOST_LOG
}

// othersAdvance reports whether any other result has endless input. A job whose input ends takes no
// further edit, so nothing could build the failed results again.
func (c Containment) othersAdvance(manifest *pb.Manifest, failed []*plan.Node) bool {
	isEndless := func(source *plan.Node) bool {
		src := checkpoint.SourceOf(manifest, source.Name)
		return src.GetLive() || slices.ContainsFunc(src.GetSplits(), func(s *pb.Split) bool { return !s.Bounded && !s.Ended })
	}
	for _, n := range c.Plan.Nodes {
		if n.IsResult() && !slices.Contains(failed, n) && slices.ContainsFunc(c.Plan.SourcesOf(n), isEndless) {
			return true
		}
	}
	return false
}

// canBuildLater reports whether a result has never served, or can be built again without loss.
func (c Containment) canBuildLater(manifest *pb.Manifest, n *plan.Node, failed []*plan.Node) bool {
	isBuilding := checkpoint.Building(manifest, n.Name)
	switch {
	case n.IsMirrorSink():
		return true // another copy replaces all of its rows
	case !startsOver(n):
		return false // it would miss the rows in between
	case c.sharesIDs(n, failed):
		return false // a later build might keep other rows of an id than the results that stay
	case isBuilding:
		_, areListed := requiredInputs(manifest, c.Plan, n)
		return areListed && !c.holdsLastCopy(manifest, n, failed)
	case !manifest.Checkpointed || checkpoint.LacksRows(checkpoint.RecordOf(manifest, n.Name)):
		isTransient := func(source *plan.Node) bool {
			return slices.ContainsFunc(manifest.Described, func(d *pb.Described) bool {
				return d.Name == source.Name && d.Transient
			})
		}
		return !slices.ContainsFunc(c.Plan.SourcesOf(n), isTransient)
	case n.Sink != nil && (!connectors.OfSink(n.Impl).Truncates || c.Plan.SharesDestination(n) != nil):
		return false // its destination would keep the rows that are deleted in between
	}
	return c.hasRepeatableInput(n, failed)
}

// sharesIDs reports whether a result reads a table with an id column together with a result that
// stays, and would have to read that table again.
func (c Containment) sharesIDs(n *plan.Node, failed []*plan.Node) (shares bool) {
	stays := func(result *plan.Node) bool { return !slices.Contains(failed, result) }
	isStored := c.storedInputs(n, failed)
	c.Plan.WalkUpstream(n, func(x *plan.Node) bool {
		if x.Top != nil && x.Top.OfIDs && !isStored[x] {
			shares = shares || slices.ContainsFunc(resultsAfter(c.Plan, x.Name), stays)
		}
		// The next build finds the same rows to scan.
		return !isStored[x] && x.Kind != plan.KindBackfill
	})
	return shares
}

// holdsLastCopy reports whether a result that is being built is the only holder of earlier rows of a
// stream, which may have expired. That is the case if it scans the aggregation of a changed or
// removed view, or if it replaces rows of a source that cannot be read twice. Setting the result
// aside would release these rows.
func (c Containment) holdsLastCopy(manifest *pb.Manifest, n *plan.Node, failed []*plan.Node) bool {
	stays := map[*plan.Node]bool{}
	for _, other := range c.Plan.Nodes {
		if other.IsResult() && !slices.Contains(failed, other) {
			c.Plan.WalkUpstream(other, func(x *plan.Node) bool {
				isNew := !stays[x]
				stays[x] = true
				return isNew
			})
		}
	}
	mayExpire := func(x *plan.Node) bool {
		return x.Source != nil && !isRepeatable(x) && !slices.Contains(manifest.Build.Sources, x.Name)
	}
	isReplacement := func(o *pb.Output) bool { return o.Sink == n.Name && checkpoint.Reconciles(o) }
	replaces := slices.ContainsFunc(manifest.Outputs, isReplacement) ||
		checkpoint.RecordOf(manifest, n.Name).GetRows().GetStage() != nil
	holds := false
	c.Plan.WalkUpstream(n, func(x *plan.Node) bool {
		holds = holds || (replaces && mayExpire(x))
		if x.Kind != plan.KindBackfill && x.Kind != plan.KindImport {
			return true
		}
		c.Plan.WalkUpstream(x, func(scanned *plan.Node) bool {
			holds = holds || mayExpire(scanned)
			isStored := scanned.Kind == plan.KindArrange || (operators.CanScan(scanned) && scanned.Delta == nil)
			return !isStored || !stays[scanned]
		})
		return false
	})
	return holds
}

// isRepeatable reports whether a source can provide all of its rows again at any later time.
func isRepeatable(source *plan.Node) bool {
	s := source.Source
	return s.Constant || (s.Capture != nil && !s.Capture.ChangesOnly && !s.Capture.Events)
}

// startsOver reports whether a result gets all of its input when an edit adds it.
func startsOver(n *plan.Node) bool { return n.View != nil || edit.HoldsResult(n) }

// queryOf returns the SQL statement of a result, or nil.
func (c Containment) queryOf(n *plan.Node) *plan.Query {
	name := c.Plan.ResultNames()[n.Name]
	for _, q := range c.Plan.Queries {
		if q.Name == name && q.IsView == (n.View != nil) && !q.IsRecomputed {
			return q
		}
	}
	return nil
}

// hasRepeatableInput reports whether a result reads only constants, tables that can be copied
// again, and views that stay. A stream may expire while the result is set aside, and no copy
// restores the earlier changes of a table.
func (c Containment) hasRepeatableInput(n *plan.Node, failed []*plan.Node) bool {
	isStored := c.storedInputs(n, failed)
	var rebuilt []*plan.Node
	c.Plan.WalkUpstream(n, func(x *plan.Node) bool {
		if !isStored[x] {
			rebuilt = append(rebuilt, x)
		}
		return !isStored[x]
	})
	isStream := func(x *plan.Node) bool { return x.Source != nil && (!isRepeatable(x) || x.Source.History != "") }
	return !slices.ContainsFunc(rebuilt, isStream) && !planner.NeedsEveryChange(rebuilt)
}

// storedInputs returns the nodes whose rows a later build of a result could scan in views that
// stay.
func (c Containment) storedInputs(n *plan.Node, failed []*plan.Node) map[*plan.Node]bool {
	isStored := map[*plan.Node]bool{}
	if q := c.queryOf(n); q != nil && !q.UsesEventTime { // stored rows have no event time
		for _, v := range c.Plan.Nodes {
			if v.View != nil && !slices.Contains(failed, v) {
				isStored[v], isStored[c.Plan.RowsOfView(v)] = true, true
			}
		}
	}
	return isStored
}

// resultsFailedBy returns the results in the plan of a manifest that a rejection concerns.
func resultsFailedBy(p *plan.Plan, manifest *pb.Manifest, r *pb.Rejection) []*plan.Node {
	switch {
	case r.Cause == pb.Rejection_RETYPED_COLUMN && isEssential(p, r):
		var sources []string
		for _, n := range p.Nodes {
			if n.IsTwinOf(p.Node(r.Operator)) && n.ColumnIndex(r.Column) >= 0 {
				sources = append(sources, n.Name)
			}
		}
		return resultsAfter(p, sources...)
	case r.Cause == pb.Rejection_DROPPED_COLUMN, r.Column != "":
		return resultsAfter(p, readersOfColumn(p, manifest, r.Operator, r.Column)...)
	case r.Cause == pb.Rejection_LOST_INPUT: // All sources of a table read its changes from the same log.
		return resultsAfter(p, append(twinNames(p, r.Operator), r.Operator)...)
	case r.Cause == pb.Rejection_CRASHES: // nothing shows which of them is the cause
		return resultsAfter(p, manifest.GetBuild().GetResults()...)
	}
	return resultsAfter(p, r.Operator)
}

// twinNames returns the sources that read the same table as a source, including that source.
func twinNames(p *plan.Plan, source string) (names []string) {
	if of := p.Node(source); of != nil {
		for _, n := range p.Nodes {
			if n.IsTwinOf(of) {
				names = append(names, n.Name)
			}
		}
	}
	return names
}

// resultsAfter returns the results downstream of the nodes with some names or labels, and their
// readers.
func resultsAfter(p *plan.Plan, names ...string) (results []*plan.Node) {
	isNamed := map[string]bool{}
	for _, name := range names {
		isNamed[name] = name != ""
	}
	consumers := make([][]*plan.Node, len(p.Nodes))
	var queue []*plan.Node
	for _, n := range p.Nodes {
		for _, in := range n.Inputs {
			consumers[in] = append(consumers[in], n)
		}
		if isNamed[n.Name] || isNamed[n.Owner] || isNamed[p.Origins[n.Name].Owner] {
			queue = append(queue, n)
		}
	}
	seen := make([]bool, len(p.Nodes))
	for ; len(queue) > 0; queue = queue[1:] {
		n := queue[0]
		if seen[n.ID] {
			continue
		}
		seen[n.ID] = true
		queue = append(queue, consumers[n.ID]...)
		if n.View != nil { // its readers may take its rows before they are stored
			queue = append(queue, p.RowsOfView(n))
		}
		if n.Index != nil && isNamed[n.Name] { // an index is no result, so the job can do without only its view
			_, view := p.IndexInputs(n)
			queue = append(queue, view)
		}
		if n.IsResult() {
			results = append(results, n)
		}
	}
	return results
}

// requiredInputs lists the splits from which the earlier rows of a result were computed, if its
// build has yet to replace these. It returns false if the manifest does not have them all, or they
// are too many to keep.
func requiredInputs(manifest *pb.Manifest, p *plan.Plan, n *plan.Node) (inputs []*pb.RequiredInput, ok bool) {
	for _, source := range p.SourcesOf(n) {
		if !slices.Contains(manifest.GetBuild().GetWhole(), source.Name) {
			continue
		}
		src := checkpoint.SourceOf(manifest, source.Name)
		if src.PastSplits > 0 || len(src.Splits) > maxRequiredSplits {
			return nil, false
		}
		input := &pb.RequiredInput{Location: plan.Hash(source.Source.Identity)}
		whole := wholeOf(source) // the next build may divide a split differently
		for _, s := range src.Splits {
			if !s.Bounded { // its oldest records may expire
				return nil, false
			}
			input.Splits = append(input.Splits, whole(s.Id))
		}
		inputs = append(inputs, input)
	}
	return inputs, true
}

package algebra

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// indexPlanner replaces trees of joins by delta joins, which look their rows up in indexes. The index of a table
// belongs to the job, and serves all joins that need the table by that key. Filters move above the join where that is
// exact, so that statements with different filters need the same rows.
type indexPlanner struct {
	*optimizer // a copy of outer that counts the parents in root
	outer      *optimizer
	root       *Node
	timed      map[*Node]bool // see needEventTime
	lifted     map[*Node]*lifted
	trees      map[*Node]*joinTree
	// isSurvey is set while the arrangements that the plan could use are being collected.
	isSurvey bool
}

// newIndexPlanner returns a planner for a pruned plan, or nil if the plan cannot have delta joins.
func (o *optimizer) newIndexPlanner(root *Node, keep []string) *indexPlanner {
	if !o.HasCheckpoints || !o.applies(plan.DeltaJoinRule) || o.Type(plan.CarriedColumn) != nil || !Contains(root, JoinOp) {
		return nil
	}
	s := &indexPlanner{optimizer: new(*o), outer: o, root: pruneColumns(root, keep, true)}
	s.parents = countParents(s.root)
	s.lifted, s.trees = map[*Node]*lifted{}, map[*Node]*joinTree{}
	s.timed = needEventTime(Postorder(s.root), o.Timing)
	return s
}

// replace returns the planner's plan with some nodes replaced, as by replaceOutermost. The optimizer must continue
// with that plan.
func (s *indexPlanner) replace(matches func(*Node) bool, replacement func(*Node) *Node) *Node {
	root := replaceOutermost(s.root, matches, replacement)
	maps.Copy(s.outer.parents, countParents(root))
	return root
}

// rewrite turns a join that a delta join cannot compute into a plan with joins that it can.
type rewrite struct {
	node    *Node
	joins   []*Node     // the joins of the result
	paysOff func() bool // may be called once the job knows the arrangements of all statements
	result  func() *Node
}

// surveyIndexes registers the arrangements that a plan could use with the job. It returns an equivalent
// plan, which is prepared to share the arrangements that other joins need too.
func (o *optimizer) surveyIndexes(root *Node, keep []string) *Node {
	s := o.newIndexPlanner(root, keep)
	if s == nil || !s.sharesIndexes() {
		return root
	}
	s.isSurvey = true
	rewrites := slices.Concat(s.findMatches(), s.findFullJoins())
	roots := []*Node{s.root}
	for _, r := range rewrites {
		roots = append(roots, r.joins...)
	}
	wanted := s.wantedBy(roots)
	if wanted == nil {
		return root
	}
	o.Arrangements.Announce(wanted)
	sharesFacts := false
	for _, n := range Postorder(s.root) {
		if e, ok := s.planEagerAggregation(n); ok && s.prefersSharedFacts(e) {
			e.join.sharesFacts, sharesFacts = true, true
		}
	}
	chosen := map[*Node]func() *Node{}
	for _, r := range rewrites {
		if r.paysOff() {
			chosen[r.node] = r.result
		}
	}
	if !sharesFacts && len(chosen) == 0 {
		return root
	}
	return s.replace(func(n *Node) bool { return chosen[n] != nil }, func(n *Node) *Node { return chosen[n]() })
}

func (s *indexPlanner) sharesIndexes() bool {
	return s.Arrangements != nil && s.applies(plan.SharedIndexRule)
}

// wantedBy returns the arrangements of the job that the largest trees of some plans could use.
func (s *indexPlanner) wantedBy(roots []*Node) (wanted []*plan.Arrangement) {
	seen := map[*Node]bool{}
	for queue := roots; len(queue) > 0; queue = queue[1:] {
		n := queue[0]
		if seen[n] {
			continue
		}
		seen[n] = true
		t := s.treeOf(n)
		if t == nil {
			queue = append(queue, n.Inputs...)
			continue
		}
		wanted = append(wanted, s.planJoin(n, t).wanted()...)
		for _, in := range t.inputs {
			queue = append(queue, in.node)
		}
	}
	return wanted
}

// users returns the number of joins in the job that could use an arrangement. During the survey it returns enough.
func (s *indexPlanner) users(a *plan.Arrangement) int {
	if s.isSurvey {
		return 2
	}
	return s.Arrangements.Users(a)
}

const (
	// partialGroupCost is the state of a partial group with its join, in rows of an arrangement.
	partialGroupCost = 8
	// assumedFanOut is the number of facts for each row of a dimension, if the sizes of the tables are unknown.
	assumedFanOut = 32
)

// prefersSharedFacts reports whether one arrangement of the facts of a join is smaller than the private state that
// eager aggregation needs for all its users together. Otherwise that state also makes a change of the dimension cheaper.
func (s *indexPlanner) prefersSharedFacts(e eagerAggregation) bool {
	t := s.treeOf(e.join)
	if t == nil {
		return false
	}
	facts := s.planJoin(e.join, t).indexOfEnd(t, len(t.edges)-1, e.side)
	if facts.Table == "" {
		return false
	}
	fanOut := float64(assumedFanOut)
	if s.Rows != nil {
		fanOut = s.unfilteredRows(e.facts()) / s.unfilteredRows(e.dimension())
	}
	users := s.Arrangements.Users(facts)
	return users > 1 && float64(partialGroupCost*users) >= fanOut
}

// joinIndexes replaces joins by delta joins where that saves state.
func (o *optimizer) joinIndexes(root *Node, keep []string) *Node {
	s := o.newIndexPlanner(root, keep)
	if s == nil {
		return root
	}
	plans := map[*Node]*deltaPlan{}
	savesState := func(n *Node) bool {
		if t := s.treeOf(n); t != nil {
			if p := s.planJoin(n, t); s.savesState(p) {
				plans[n] = p
			}
		}
		return plans[n] != nil
	}
	replaced := s.replace(savesState, func(n *Node) *Node { return s.nodeOf(n, plans[n]) })
	if len(plans) == 0 {
		return root
	}
	return replaced
}

// minPrivateInputs is the size of the smallest delta join that saves state without any index of another user. With
// fewer inputs, its indexes would take about as much space as the one intermediate result that it saves.
const minPrivateInputs = 4

// savesState reports whether a delta join stores fewer rows than private joins would.
func (s *indexPlanner) savesState(p *deltaPlan) bool {
	return len(p.join.Inputs) >= minPrivateInputs || slices.ContainsFunc(p.join.Arrangements(), func(a *plan.Arrangement) bool {
		return a.IsTable || (a.Table != "" && s.users(a) > 1)
	})
}

// nodeOf returns the plan that computes the rows of n with a delta join. If that reads only arrangements of the job,
// other statements may need the same join, and it becomes a table.
func (s *indexPlanner) nodeOf(n *Node, p *deltaPlan) *Node {
	join := &plan.DeltaJoin{Inputs: slices.Clone(p.join.Inputs)}
	var inputs []*Node // of a DeltaJoinOp
	provide := func(wanted, primary *plan.Arrangement) *plan.Arrangement {
		if wanted.Table == "" {
			inputs = append(inputs, p.rows[wanted])
			return wanted
		}
		a := s.Arrangements.Provide(wanted, primary)
		inputs = append(inputs, &Node{Op: ScanOp, Table: &Table{ID: a.Name, Changing: p.tables[wanted].Changing}, Index: a})
		return a
	}
	for i := range join.Inputs {
		in := &join.Inputs[i]
		in.Index = provide(in.Index, nil)
		if in.Referrers != nil {
			in.Referrers = provide(in.Referrers, join.Inputs[in.Parent].Index)
		}
	}
	out := &Node{Op: ScanOp, Table: &Table{ID: join.Name(), Rows: s.estimates.rows(n), Changing: p.isChanging}, Delta: join}
	if len(p.rows) > 0 {
		out.Op, out.Inputs = DeltaJoinOp, inputs
	}
	scanned := map[string]string{}
	read := append(ColumnsOf(slices.Concat(p.conditions...)...), slices.Collect(maps.Values(p.names))...)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(read))) {
		_, hint := plan.CutJoinedName(name)
		scanned[name] = s.New(hint, p.types[name])
		out.Exprs = append(out.Exprs, plan.Col(name).As(scanned[name]))
	}
	if keys := s.estimates.uniqueKeys(n); len(keys) > 0 {
		for _, column := range keys[0] {
			out.Table.Key = append(out.Table.Key, p.names[column])
		}
	}
	for _, conjuncts := range p.conditions {
		out = out.Filter(renamed(conjuncts, scanned)...)
	}
	var columns []plan.Expr
	for _, column := range n.Columns() {
		columns = append(columns, plan.Col(scanned[p.names[column]]).As(column))
	}
	return out.Project(columns...)
}

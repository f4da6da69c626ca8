package algebra

import (
	"cmp"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/plan"
)

// sharing replaces joins of tables by shared joins, if other joins of the job need the same arrangements. Filters
// move above the join where that is exact, so that statements with different filters need the same rows.
type sharing struct {
	*optimizer
	// users is Arrangements.Users, or nil while wanted is being collected.
	users  func(*plan.Arrangement) int
	wanted []*plan.Arrangement
	lifted map[*Node]*lifted
	facts  map[*Node]int   // for the joins to which eager aggregation applies: the input that it would aggregate
	inner  map[*Node]*Node // the results of innerJoinOf

	readers map[*Node][]*Node
	timed   map[*Node]bool // see needEventTime
}

// share returns a plan in which shared joins are scans, or else root.
func (o *optimizer) share(root *Node, keep []string) *Node {
	if o.Arrangements == nil || !o.applies(plan.SharedIndexRule) {
		return root
	}
	pruned, parents := prune(root, keep), o.parents
	o.parents = countParents(pruned)
	defer func() { o.parents = parents }()
	s := &sharing{optimizer: o, lifted: map[*Node]*lifted{}, facts: map[*Node]int{}, inner: map[*Node]*Node{}}
	nodes := Postorder(pruned)
	s.readers, s.timed = ParentsOf(pruned), needEventTime(nodes, o.Timing)
	for _, n := range nodes {
		s.lift(n)
		if inner := s.innerJoinOf(n); inner != nil {
			s.inner[n] = inner
			s.lift(inner)
		}
		if e, ok := o.planEagerAggregation(n); ok {
			s.facts[e.join] = e.side
		}
	}
	if s.wanted == nil {
		return root
	}
	o.Arrangements.Announce(s.wanted)
	s.users, s.lifted = o.Arrangements.Users, map[*Node]*lifted{}
	isReplaced := func(n *Node) bool { return s.isShared(n) || s.sharesMatches(n) }
	if o.prefersDeltaJoin(root, s.wanted) || !slices.ContainsFunc(nodes, isReplaced) {
		return root
	}
	root = replaceOutermost(pruned, isReplaced, func(n *Node) *Node {
		if s.inner[n] != nil {
			return s.joinWithMatches(n)
		}
		return s.scan(n)
	})
	parents = countParents(root)
	return root
}

// isShared reports whether a shared join has the rows and the columns of n.
func (s *sharing) isShared(n *Node) bool {
	l := s.lift(n)
	return l != nil && l.join != nil && !l.isTentative && !l.lacks(n.Columns())
}

// lift returns the description of n, or nil if it has none.
func (s *sharing) lift(n *Node) *lifted {
	l, known := s.lifted[n]
	if known {
		return l
	}
	s.Spend(len(n.Columns()))
	switch n.Op {
	case ScanOp:
		l = s.liftScan(n)
	case ProjectOp, FilterOp:
		l = s.liftStep(n)
	case JoinOp:
		l = s.liftJoin(n)
	}
	s.lifted[n] = l
	return l
}

// liftInput is lift for an input. A join with several parents becomes a scan of its own.
func (s *sharing) liftInput(n *Node) *lifted {
	l := s.lift(n)
	if s.parents[n] > 1 && l != nil && (l.isTentative || s.isShared(n)) {
		return nil
	}
	return l
}

func (s *sharing) liftScan(n *Node) *lifted {
	t := n.Table
	// Constants are too small to matter.
	if !t.Shareable || t.ProcTime != "" || n.Lookup || t.Schema.HasField(plan.CarriedColumn) {
		return nil
	}
	l := &lifted{table: t, depth: t.Depth, changing: t.Changing}
	l.names, l.columns = map[string]string{}, map[string]liftedColumn{}
	var checks []plan.Expr
	for _, e := range n.Exprs {
		name := cmp.Or(t.StoredNames[e.Column], e.Column)
		column := liftedColumn{TableColumn: t.identify(e.Column, s.Type(e.Name)), typ: s.Type(e.Name)}
		if t.Plain != nil {
			own, isPlain := t.Plain(e.Column)
			column.computed, checks = !isPlain, append(checks, own...)
		}
		l.names[e.Name], l.columns[name] = name, column
	}
	return l.where(checks)
}

func (s *sharing) liftStep(n *Node) *lifted {
	in := s.liftInput(n.Inputs[0])
	if in == nil || slices.Contains(n.reads(), Now) {
		return nil
	}
	if n.Op == FilterOp && in.lacks(n.reads()) {
		return nil
	}
	if n.Op == FilterOp {
		return in.where(renamed(n.Exprs, in.names))
	}
	names := map[string]string{}
	for _, e := range n.Exprs {
		if !s.isTotal(e) { // as a key, it would fail for rows that a later filter removes
			return nil
		}
		if in, names[e.Name] = in.define(e, s.Type(e.Name)); in == nil {
			return nil
		}
	}
	l := *in
	l.names = names
	return &l
}

// sharedInput is an input of a join that is being lifted.
type sharedInput struct {
	*lifted
	key        []string
	keyMayFail bool
}

func (s *sharing) liftJoin(n *Node) *lifted {
	// An arrangement is not sorted by the bounds, so a band join would read all pairs of a key.
	if s.timed[n] || slices.Contains(n.reads(), Now) || s.isBandJoin(n) {
		return nil
	}
	var in [2]sharedInput
	for i := range in {
		in[i].lifted = s.liftInput(n.Inputs[i])
		// An ordinary join checks the key of an append-only input, and drops the rows that have found their match.
		if in[i].lifted == nil || (!in[i].changing && s.estimates.joinsOnKeyOf(n, i)) {
			return nil
		}
	}
	// The order of the text must not matter.
	order := [2]int{0, 1}
	isSymmetric := n.Kind == plan.InnerJoin || n.Kind == plan.FullJoin
	if isSymmetric && in[0].identity() > in[1].identity() {
		order = [2]int{1, 0}
	}
	residual, ok := s.addKeys(n, &in, order[0])
	if !ok || (residual != nil && n.Kind != plan.InnerJoin) {
		return nil
	}
	level := max(in[0].depth, in[1].depth)
	l := &lifted{join: &plan.SharedJoin{Kind: n.Kind}}
	l.changing = in[0].changing || in[1].changing || (n.Kind != plan.InnerJoin && n.Kind != plan.SemiJoin)
	l.names, l.columns = map[string]string{}, map[string]liftedColumn{}

	// The rows of an optional input decide which other rows are unmatched, so all its conditions must come first.
	// They must also precede a key that may fail. An append-only input keeps its filter too, or else it would store
	// its whole history.
	var isOptional, keepsFilter [2]bool
	var wanted [2]*plan.Arrangement
	for side, i := range order {
		isOptional[i] = n.Kind == plan.FullJoin || (side == 1 && n.Kind != plan.InnerJoin)
		keepsFilter[i] = isOptional[i] || in[i].keyMayFail || !in[i].changing
		wanted[i] = in[i].arrangement(in[i].key, level, keepsFilter[i], isOptional[i])
	}
	level = s.levelOf(n, wanted)
	wanted[0].Level, wanted[1].Level, l.depth = level, level, level+1
	l.users = s.countUsers(wanted, len(in[0].conditions)+len(in[1].conditions) > 0)
	for side, i := range order {
		if l.users[i] < 2 {
			keepsFilter[i] = true
			wanted[i] = in[i].arrangement(in[i].key, level, true, isOptional[i])
		}
		l.join.Inputs[side] = wanted[i]
		l.add(side, in[i].lifted, keepsFilter[i])
	}
	if s.prefersPartialGroups(n, l.users) {
		return nil
	}
	l.isTentative = !s.savesState(n, in, l.users)
	return l.where(renamed(residual, l.names))
}

// savesState reports whether a join should be shared, given the users of its arrangements.
func (s *sharing) savesState(join *Node, in [2]sharedInput, users [2]int) bool {
	isPrivateJoin := func(i int) bool { return in[i].join != nil && (users[i] < 2 || in[i].isTentative) }
	for i := range in {
		// Such an input has as good a plan of its own. But if it is a dimension, arranging it
		// spares a copy of the facts.
		if isPrivateJoin(i) {
			return s.estimates.joinsOnKeyOf(join, i) && users[1-i] > 1 && !isPrivateJoin(1-i)
		}
	}
	return max(users[0], users[1]) > 1
}

// levelOf returns the level of the arrangements of a join, which have the lowest level that their
// inputs allow. Facts that other joins need at a higher level are stored only there, and their
// dimension follows them.
func (s *sharing) levelOf(join *Node, wanted [2]*plan.Arrangement) int {
	level := wanted[0].Level
	for i, a := range wanted {
		isDimension := s.estimates.joinsOnKeyOf(join, i) && !s.estimates.joinsOnKeyOf(join, 1-i)
		if s.users != nil && !isDimension {
			level = max(level, s.Arrangements.Level(a))
		}
	}
	return level
}

// countUsers returns the users of the arrangements of a join. It gives both sides of a self-join the same columns.
// If such a join has conditions, its sides count as one user, because by itself it had better apply them first.
func (s *sharing) countUsers(wanted [2]*plan.Arrangement, hasConditions bool) [2]int {
	isSelfJoin := wanted[0].Shape() == wanted[1].Shape()
	if isSelfJoin {
		maps.Copy(wanted[0].Columns, wanted[1].Columns)
		maps.Copy(wanted[1].Columns, wanted[0].Columns)
	}
	first := s.count(wanted[0])
	if isSelfJoin && hasConditions {
		return [2]int{first, first}
	}
	return [2]int{first, s.count(wanted[1])}
}

// count returns the users of an arrangement. While they are unknown, it records it, and returns enough.
func (s *sharing) count(a *plan.Arrangement) int {
	if s.users == nil {
		s.wanted = append(s.wanted, a)
		return 2
	}
	return s.users(a)
}

const (
	// partialGroupCost is the state of a partial group with its join, in rows of an arrangement.
	partialGroupCost = 8
	// assumedFanOut is the number of facts for each row of a dimension, if the sizes of the tables are unknown.
	assumedFanOut = 32
)

// prefersPartialGroups reports whether the private state that eager aggregation needs for each user of a join is
// smaller in total than one arrangement of the facts. It also makes a change of the dimension cheaper.
func (s *sharing) prefersPartialGroups(join *Node, users [2]int) bool {
	side, isEager := s.facts[join]
	if !isEager || s.users == nil {
		return false
	}
	fanOut := float64(assumedFanOut)
	if s.Rows != nil {
		fanOut = s.unfilteredRows(join.Inputs[side]) / s.unfilteredRows(join.Inputs[1-side])
	}
	return users[side] < 2 || float64(partialGroupCost*users[side]) < fanOut
}

// unfilteredRows returns the size of the largest table of a plan.
func (s *sharing) unfilteredRows(n *Node) (rows float64) {
	for _, scan := range Scans(n) {
		rows = max(rows, s.estimates.rows(scan))
	}
	return rows
}

// addKeys gives the inputs of a join the keys of its equalities, sorted by their names in the input first, and
// drops the columns that only the keys need. It returns the rest of the condition, or false if there are no keys.
func (s *sharing) addKeys(n *Node, in *[2]sharedInput, first int) (residual []plan.Expr, ok bool) {
	equalities, residual := joinKeys(n)
	pairs := make([][2]string, len(equalities))
	for k, equality := range equalities {
		values, ok := s.keyValues(equality)
		if !ok || rowkey.CommonType(s.MustTypeOf(values[0]), s.MustTypeOf(values[1])) == nil {
			return nil, false // as a residual, it would make the join read more rows
		}
		for i, e := range values {
			if in[i].lifted, pairs[k][i] = in[i].define(e, s.MustTypeOf(e)); in[i].lifted == nil {
				return nil, false
			}
			in[i].keyMayFail = in[i].keyMayFail || !s.isTotal(e)
		}
	}
	slices.SortStableFunc(pairs, func(a, b [2]string) int { return cmp.Compare(a[first], b[first]) })
	needed := slices.Concat(ColumnsInUse(n, s.readers[n]), ColumnsOf(residual...))
	for i := range in {
		for _, pair := range pairs {
			if slices.Contains(in[i].key, pair[i]) {
				return nil, false
			}
			in[i].key = append(in[i].key, pair[i])
		}
		if in[i].lifted = in[i].only(needed, in[i].key); in[i].lifted == nil {
			return nil, false
		}
	}
	return residual, len(pairs) > 0
}

// equatesKeyColumns reports whether an equality is between columns that have the same encoding as keys.
func (c *Columns) equatesKeyColumns(k joinKey) bool {
	if !equatesColumns(k.condition) {
		return false
	}
	x, y := c.Type(k.sides[0].Column), c.Type(k.sides[1].Column)
	return rowkey.CommonType(x, y) != nil && types.LayoutOf(x) != types.Null
}

// scan returns the plan that reads the rows of n from a shared join.
func (s *sharing) scan(n *Node) *Node {
	l := s.lift(n)
	join := s.Arrangements.Provide(l.join)
	t := &Table{ID: join.Name(), Rows: s.estimates.rows(n), Changing: l.changing}
	out, scanned := &Node{Op: ScanOp, Table: t, Shared: join}, map[string]string{}
	read := append(ColumnsOf(slices.Concat(l.conditions...)...), slices.Collect(maps.Values(l.names))...)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(read))) {
		scanned[name] = s.New(name, l.columns[name].typ)
		out.Exprs = append(out.Exprs, plan.Col(name).As(scanned[name]))
	}
	if keys := s.estimates.uniqueKeys(n); len(keys) > 0 {
		for _, column := range keys[0] {
			t.Key = append(t.Key, l.names[column])
		}
	}
	for _, conjuncts := range l.conditions {
		out = out.Filter(renamed(conjuncts, scanned)...)
	}
	var columns []plan.Expr
	for _, column := range n.Columns() {
		columns = append(columns, plan.Col(scanned[l.names[column]]).As(column))
	}
	return out.Project(columns...)
}

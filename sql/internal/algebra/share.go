package algebra

import (
	"cmp"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// sharing replaces joins of tables by shared joins, if other joins of the job need the same arrangements. Filters
// move above the join where that is exact, so that statements with different filters need the same rows.
type sharing struct {
	*optimizer
	// users is Arrangements.Users, or nil while wanted is being collected.
	users  func(*Arrangement) int
	wanted []*Arrangement
	lifted map[*Node]*lifted
	facts  map[*Node]int // for the joins to which eager aggregation applies: the input that it would aggregate
}

// lifted describes a node as a filtered and renamed table or shared join. Its conditions and the keys of columns
// use the names of that table or join.
type lifted struct {
	table      *Table
	join       *SharedJoin
	depth      int // as in Table.Depth
	changing   bool
	conditions [][]plan.Expr     // lists of conjuncts; an earlier one may guard a later one
	names      map[string]string // by column of the node
	columns    map[string]liftedColumn
}

type liftedColumn struct {
	ArrangedColumn
	typ      arrow.DataType
	computed bool // it is not Table.Plain
}

// share returns a plan in which shared joins are scans, or else root.
func (o *optimizer) share(root *Node, keep []string) *Node {
	if o.Arrangements == nil || !o.applies(plan.SharedIndexRule) {
		return root
	}
	pruned, parents := prune(root, keep), o.parents
	o.parents = countParents(pruned)
	defer func() { o.parents = parents }()
	s := &sharing{optimizer: o, lifted: map[*Node]*lifted{}, facts: map[*Node]int{}}
	nodes := postorder(pruned)
	for _, n := range nodes {
		s.lift(n)
		if e, ok := o.planEagerAggregation(n); ok {
			s.facts[e.join] = e.side
		}
	}
	if s.wanted == nil {
		return root
	}
	o.Arrangements.Announce(s.wanted)
	s.users, s.lifted = o.Arrangements.Users, map[*Node]*lifted{}
	if o.prefersDeltaJoin(root, s.wanted) || !slices.ContainsFunc(nodes, s.isShared) {
		return root
	}
	root = replaceOutermost(pruned, s.isShared, s.scan)
	parents = countParents(root)
	return root
}

func (s *sharing) isShared(n *Node) bool { return s.lift(n) != nil && s.lift(n).join != nil }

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
	if s.parents[n] > 1 && s.isShared(n) {
		return nil
	}
	return s.lift(n)
}

func (s *sharing) liftScan(n *Node) *lifted {
	t := n.Table
	// Arrangements have no event times, and constants are too small to matter.
	if !t.Shareable || t.EventTime != "" || t.ProcTime != "" || n.Lookup || t.Schema.HasField(plan.CarriedColumn) {
		return nil
	}
	l := &lifted{table: t, depth: t.Depth, changing: t.Changing}
	l.names, l.columns = map[string]string{}, map[string]liftedColumn{}
	var checks []plan.Expr
	for _, e := range n.Exprs {
		name := cmp.Or(t.StoredNames[e.Column], e.Column)
		column := liftedColumn{ArrangedColumn: t.arranged(e.Column, s.Type(e.Name)), typ: s.Type(e.Name)}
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
	if n.Op == FilterOp {
		return in.where(renamed(n.Exprs, in.names))
	}
	l := *in
	l.names = map[string]string{}
	for _, e := range n.Exprs {
		if e.Op != plan.OpCol {
			return nil
		}
		l.names[e.Name] = in.names[e.Column]
	}
	return &l
}

// where returns l with another condition.
func (l *lifted) where(conjuncts []plan.Expr) *lifted {
	out := *l
	if len(conjuncts) > 0 {
		out.conditions = append(slices.Clip(l.conditions), conjuncts)
	}
	return &out
}

// renamed returns expressions with other names for their columns.
func renamed(exprs []plan.Expr, names map[string]string) []plan.Expr {
	definitions := map[string]plan.Expr{}
	for from, to := range names {
		definitions[from] = plan.Col(to)
	}
	return substitute(exprs, definitions)
}

func (s *sharing) liftJoin(n *Node) *lifted {
	if n.Kind == plan.FullJoin || n.Within != nil || slices.Contains(n.reads(), Now) {
		return nil
	}
	in := [2]*lifted{s.liftInput(n.Inputs[0]), s.liftInput(n.Inputs[1])}
	if in[0] == nil || in[1] == nil {
		return nil
	}
	for side := range in {
		// An ordinary join checks the key of an append-only input, and drops the rows that have found their match.
		if !in[side].changing && s.estimates.joinsOnKeyOf(n, side) {
			return nil
		}
	}
	// The order of the text must not matter.
	order := [2]int{0, 1}
	if n.Kind == plan.InnerJoin && in[0].identity() > in[1].identity() {
		order = [2]int{1, 0}
	}
	keys, residual := s.sharedKeys(n, in, order[0])
	if keys[0] == nil || (residual != nil && n.Kind != plan.InnerJoin) {
		return nil
	}
	level := max(in[0].depth, in[1].depth)
	l := &lifted{join: &SharedJoin{Kind: n.Kind}, depth: level + 1}
	l.changing = in[0].changing || in[1].changing || n.Kind == plan.LeftJoin || n.Kind == plan.AntiJoin
	l.names, l.columns = map[string]string{}, map[string]liftedColumn{}
	var users [2]int
	for side, i := range order {
		// The rows of an optional input decide which other rows are unmatched, so all its conditions must come first.
		// An append-only input keeps its filter too, or else it would store its whole history.
		isOptional := side == 1 && n.Kind != plan.InnerJoin
		keepsFilter := isOptional || !in[i].changing
		a := in[i].arrangement(keys[i], level, keepsFilter, isOptional)
		users[i] = s.count(a)
		if users[i] < 2 && in[i].join != nil { // it has a better plan of its own, or as good a one
			return nil
		}
		if users[i] < 2 {
			keepsFilter = true
			a = in[i].arrangement(keys[i], level, keepsFilter, isOptional)
		}
		l.join.Inputs[side] = a
		l.add(side, in[i], keepsFilter)
	}
	// An arrangement cannot be probed with a change that it has just stored.
	isSelfJoin := l.join.Inputs[0].Shape() == l.join.Inputs[1].Shape()
	if isSelfJoin || max(users[0], users[1]) < 2 || s.prefersPartialGroups(n, users) {
		return nil
	}
	return l.where(renamed(residual, l.names))
}

// count returns the users of an arrangement. While they are unknown, it records it, and returns enough.
func (s *sharing) count(a *Arrangement) int {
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

// sharedKeys splits the condition of a join into equalities of columns with the same encoding, and the rest. The
// keys use the names of the inputs, and are sorted by their names in the input first.
func (s *sharing) sharedKeys(n *Node, in [2]*lifted, first int) (keys [2][]string, residual []plan.Expr) {
	equalities, residual := joinKeys(n)
	nameOf := func(k joinKey, side int) string { return in[side].names[k.sides[side].Column] }
	slices.SortStableFunc(equalities, func(a, b joinKey) int { return cmp.Compare(nameOf(a, first), nameOf(b, first)) })
	for _, k := range equalities {
		isRepeated := slices.Contains(keys[0], nameOf(k, 0)) || slices.Contains(keys[1], nameOf(k, 1))
		if isRepeated || !s.equatesKeyColumns(k) {
			return [2][]string{}, nil // as a residual, it would make the join read more rows
		}
		keys = [2][]string{append(keys[0], nameOf(k, 0)), append(keys[1], nameOf(k, 1))}
	}
	return keys, residual
}

// equatesKeyColumns reports whether an equality is between columns that have the same encoding as keys.
func (c *Columns) equatesKeyColumns(k joinKey) bool {
	if !equatesColumns(k.condition) {
		return false
	}
	x, y := c.Type(k.sides[0].Column), c.Type(k.sides[1].Column)
	return rowkey.CommonType(x, y) != nil && types.LayoutOf(x) != types.Null
}

// unarranged returns an arrangement with only the input of l.
func (l *lifted) unarranged() *Arrangement {
	if l.join != nil {
		return &Arrangement{Join: l.join}
	}
	return &Arrangement{Table: l.table.ID}
}

func (l *lifted) identity() string { return l.unarranged().input() }

// arrangement returns the arrangement by a key that has the columns of l.
func (l *lifted) arrangement(key []string, level int, keepsFilter, isOptional bool) *Arrangement {
	a := l.unarranged()
	a.Key, a.Level, a.Strict, a.Columns = key, level, map[string]ArrangedColumn{}, map[string]ArrangedColumn{}
	conditions := slices.Concat(l.conditions...)
	stored, strict := slices.Concat(key, slices.Collect(maps.Values(l.names))), slices.Clone(key)
	if keepsFilter {
		a.Filter, strict = conditions, append(strict, ColumnsOf(conditions...)...)
	} else {
		stored = append(stored, ColumnsOf(conditions...)...)
	}
	for _, name := range stored {
		a.Columns[name] = l.columns[name].ArrangedColumn
		if isOptional || l.columns[name].computed {
			strict = append(strict, name)
		}
	}
	for _, name := range strict {
		a.Strict[name] = l.columns[name].ArrangedColumn
	}
	return a
}

// add gives a join the columns of one side, and the conditions that its arrangement has not applied.
func (l *lifted) add(side int, in *lifted, keepsFilter bool) {
	joined := map[string]string{}
	for name, column := range in.columns {
		joined[name], column.computed = JoinedName(side, name), false
		l.columns[joined[name]] = column
	}
	if side == 0 || l.join.Kind == plan.InnerJoin || l.join.Kind == plan.LeftJoin {
		for column, name := range in.names {
			l.names[column] = joined[name]
		}
	}
	for i := 0; !keepsFilter && i < len(in.conditions); i++ {
		l.conditions = append(l.conditions, renamed(in.conditions[i], joined))
	}
}

// scan returns the plan that reads the rows of n from a shared join.
func (s *sharing) scan(n *Node) *Node {
	l := s.lift(n)
	join := s.Arrangements.Provide(l.join)
	t := &Table{ID: join.Name(), Rows: s.estimates.rows(n), Changing: l.changing, Partitioned: true}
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

package algebra

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Options configures Optimize. The zero value applies all rules.
type Options struct {
	DisabledRules []string           // those that are not among plan.QueryRules are ignored
	Rows          map[*Table]float64 // estimates that replace Table.Rows
	Arrangements  Arrangements       // of the job; nil: the plan shares no joins
	// HasCheckpoints is set if the plan may hold changes back until the next checkpoint of its job.
	HasCheckpoints bool
	Timing         Timing // of the result
}

func (o Options) applies(rule string) bool { return !slices.Contains(o.DisabledRules, rule) }

func countParents(root *Node) map[*Node]int {
	parents := map[*Node]int{}
	for _, n := range Postorder(root) {
		for _, in := range n.Inputs {
			parents[in]++
		}
	}
	return parents
}

// transform rewrites a plan from its scans up. rewrite gets a copy of each node, with the rewritten inputs,
// and may modify it. Each result takes over the count of its parents.
func (o *optimizer) transform(root *Node, rewrite func(*Node) *Node) *Node {
	rewritten, parents := map[*Node]*Node{}, countParents(root)
	for _, original := range Postorder(root) {
		n := original.with()
		for _, in := range original.Inputs {
			n.Inputs = append(n.Inputs, rewritten[in])
		}
		rewritten[original] = rewrite(n)
		o.parents[rewritten[original]] = parents[original]
	}
	return rewritten[root]
}

// replaceOutermost rewrites a plan from its root down. It replaces each node that matches by an equivalent one,
// and continues with the inputs of that.
func replaceOutermost(root *Node, matches func(*Node) bool, replacement func(*Node) *Node) *Node {
	rewritten := map[*Node]*Node{}
	var rewrite func(*Node) *Node
	rewrite = func(original *Node) *Node {
		if rewritten[original] == nil {
			n := original
			if matches(n) {
				n = replacement(n)
			}
			var inputs []*Node
			for _, in := range n.Inputs {
				inputs = append(inputs, rewrite(in))
			}
			rewritten[original] = n.with(inputs...)
		}
		return rewritten[original]
	}
	return rewrite(root)
}

// preserveKeys makes an aggregation return keys that occur in its input. The operators return a canonical
// form of equal values instead, such as 30 days for 1 month, which later expressions could tell apart.
func (c *Columns) preserveKeys(n *Node) *Node {
	n.Keys = slices.Clone(n.Keys)
	for i, key := range n.Keys {
		if n.Op == AggregateOp && !c.equalsByBytes(key) {
			value := plan.Col(key)
			if types.CheckComparable(c.Type(key)) != nil { // such as a column that depends on a primary key
				value = reinterpret(key, types.Binary)
			}
			grouped := c.Define(key, value)
			n.Inputs[0], n.Keys[i] = n.Inputs[0].Extend(grouped), grouped.Name
			c.addRepresentative(n, key)
		}
	}
	return n
}

// addRepresentative adds an aggregate that selects one of the equal values of a column, under its name.
func (c *Columns) addRepresentative(n *Node, column string) {
	choice := plan.Agg{Func: plan.MaxAgg, Column: column, Name: column} // is faster than arg_max
	if n.Preferred != "" || !types.Orderable(c.Type(column)) {
		preferred := plan.Lit(true)
		if n.Preferred != "" {
			preferred = plan.Col(n.Preferred)
		}
		rank := c.Define("rank", preferred)
		n.Inputs[0] = n.Inputs[0].Extend(rank)
		choice.Func, choice.By = plan.ArgMaxAgg, rank.Name
	}
	n.Aggs = append(slices.Clip(n.Aggs), choice)
}

// optimizer pushes predicates towards the scans, and orders the inner joins that it passes.
type optimizer struct {
	*Columns
	Options
	parents map[*Node]int
	shared  map[*Node]*Node // the results for nodes with several parents
}

func (o *optimizer) narrower() narrower { return narrower{o.applies(plan.IndexScanRule), o.parents} }

// push returns n filtered by conditions. A node with several parents is computed once, so it cannot take
// the conditions of one of them.
func (o *optimizer) push(n *Node, conditions []plan.Expr) *Node {
	if o.parents[n] <= 1 {
		return o.pushInto(n, conditions)
	}
	if o.shared[n] == nil {
		o.shared[n] = o.pushInto(n, nil)
	}
	return o.shared[n].Filter(conditions...)
}

func (o *optimizer) pushInto(n *Node, conditions []plan.Expr) *Node {
	o.Spend(1 + len(conditions))
	if n.Op == WindowOp {
		if joined := o.joinWithGroups(n, conditions); joined != nil {
			return joined
		}
	}
	var below, above []plan.Expr
	switch n.Op {
	case ScanOp:
		_, plain := partition(conditions, plan.Expr.CallsExternal)
		return o.narrower().narrow(n, Demand{Conditions: plain}).Filter(conditions...)
	case FilterOp: // the inner conditions come first, because they may guard the others
		return o.push(n.Inputs[0], append(simplify(n.Exprs), conditions...))
	case JoinOp:
		if hoisted := o.hoist(n); hoisted != nil {
			return o.pushInto(hoisted, conditions)
		}
		return o.join(n, conditions)
	case UnionOp:
		var inputs []*Node
		for _, in := range n.Inputs {
			inputs = append(inputs, o.push(in, conditions))
		}
		return n.with(inputs...)
	case ProjectOp:
		definitions := definitionsOf(n)
		below, above = partition(conditions, func(e plan.Expr) bool { return isCheapToRepeat(e, definitions) })
		below = Substitute(below, definitions)
	case UnnestOp, ArrivalOp:
		below, above = partition(conditions, over(n.Inputs[0].Columns()))
	case AsOfOp, LookupOp:
		readsLeft := over(n.Inputs[0].Columns())
		below, above = partition(conditions, func(e plan.Expr) bool {
			// A temporal filter retracts rows, and a lookup must happen once, when its row arrives.
			return readsLeft(e) && !((n.Op == LookupOp || n.Change != "") && readsClock(e))
		})
		return n.with(o.push(n.Inputs[0], below), o.push(n.Inputs[1], nil)).Filter(above...)
	case TimeWindowOp:
		below, above = partition(conditions, over(n.Inputs[0].Columns()))
		if n.Window.Kind == plan.SessionWindow {
			below, above = partition(conditions, o.selectsGroups(n.Keys))
		}
	case MatchOp:
		below, above = partition(conditions, o.selectsPartitions(n))
	case ProcessOp: // other results may share the operator
		above = conditions
	default: // a condition on the keys removes whole groups
		above = conditions
		if len(n.Keys) > 0 && !slices.ContainsFunc(conditions, plan.Expr.CallsExternal) {
			below, above = partition(conditions, o.selectsGroups(n.Keys))
		}
	}
	return n.with(o.push(n.Inputs[0], below)).Filter(above...)
}

// selectsGroups returns a predicate for the conditions that have one result for all rows with equal keys. A cast
// or a function can distinguish some equal keys, such as 1.0 and 1.00, but a comparison cannot.
func (c *Columns) selectsGroups(keys []string) func(plan.Expr) bool {
	hasSpellings := func(column string) bool { return column != Now && types.HasSpellings(c.Type(column)) }
	// A character type converts to text without a cast, so citext = text compares the spellings, even within
	// an array or a row.
	mayCompareAsText := func(column string) bool {
		return hasSpellings(column) && types.Contains(c.Type(column), types.IsText)
	}
	var ignoresSpelling func(plan.Expr) bool
	ignoresSpelling = func(e plan.Expr) bool {
		switch {
		case e.Op == plan.OpCol:
			return !hasSpellings(e.Column)
		case e.OnlyCompares():
			return !slices.ContainsFunc(e.Columns(), mayCompareAsText)
		}
		return every(e.Args, ignoresSpelling)
	}
	readsKeys := over(keys)
	return func(e plan.Expr) bool { return readsKeys(e) && ignoresSpelling(e) }
}

// maxRepeated bounds the size of an expression that is copied into a condition. Without a bound, nested
// projections would make conditions grow exponentially.
const maxRepeated = 30

func isCheapToRepeat(e plan.Expr, definitions map[string]plan.Expr) bool {
	added := 0
	for _, c := range e.Columns() {
		if definitions[c].CallsExternal() {
			return false
		}
		added += size(definitions[c]) - 1
	}
	return added == 0 || added+size(e) <= maxRepeated
}

func size(e plan.Expr) int {
	n := 1
	for _, a := range e.Args {
		n += size(a)
	}
	return n
}

func (o *optimizer) join(n *Node, conditions []plan.Expr) *Node {
	left, right := n.Inputs[0], n.Inputs[1]
	switch kind := n.Kind; {
	case kind == plan.InnerJoin:
		return o.orderJoins(n, conditions)
	case kind == plan.LeftJoin && rejectsPadding(conditions, right):
		return o.orderJoins(left.Join(plan.InnerJoin, right, n.Exprs...), conditions)
	case kind == plan.LeftJoin && o.applies(plan.DynamicFilterRule) && comparesWithScalar(n, conditions):
		// The subquery may fail, so it must not be computed unless a row needs it.
		onScalar, others := partition(conditions, over(right.Columns()))
		return o.orderJoins(left.Join(plan.InnerJoin, right), others).Filter(onScalar...)
	case kind == plan.FullJoin:
		return n.with(o.push(left, nil), o.push(right, nil)).Filter(conditions...)
	}
	toLeft, above := partition(conditions, over(left.Columns()))
	toRight, on := partition(simplify(n.Exprs), over(right.Columns()))
	if n.Kind == plan.SemiJoin {
		var more []plan.Expr
		more, on = partition(on, over(left.Columns()))
		toLeft = append(toLeft, more...)
	}
	left, right = o.push(left, toLeft), o.push(right, toRight)
	if n.testsExistence() {
		return o.placeExistenceJoin(left, n.Kind, right, on).Filter(above...)
	}
	return left.Join(n.Kind, right, on...).Filter(above...)
}

// rejectsPadding reports whether some condition is not true if all columns of n are null.
func rejectsPadding(conditions []plan.Expr, n *Node) bool {
	var isNull func(plan.Expr) bool
	isNull = func(e plan.Expr) bool {
		switch e.Op {
		case plan.OpCol:
			return n.Has(e.Column)
		case plan.OpAdd, plan.OpSub, plan.OpMul, plan.OpDiv, plan.OpMod, plan.OpNeg, plan.OpCast, plan.OpNot,
			plan.OpEq, plan.OpNe, plan.OpLt, plan.OpLe, plan.OpGt, plan.OpGe:
			return slices.ContainsFunc(e.Args, isNull)
		}
		return false
	}
	return slices.ContainsFunc(conditions, func(e plan.Expr) bool {
		return isNull(e) || (e.Op == plan.OpNot && e.Args[0].Op == plan.OpIsNull && isNull(e.Args[0].Args[0]))
	})
}

// simplify drops conjuncts that are true, and factors the terms that all branches of an OR share, which
// may be the keys of a join.
func simplify(conjuncts []plan.Expr) (out []plan.Expr) {
	for _, e := range conjuncts {
		if e.Op == plan.OpOr {
			out = append(out, factor(e)...)
		} else if !e.Lit.Bool {
			out = append(out, e)
		}
	}
	return out
}

func factor(or plan.Expr) []plan.Expr {
	branches := operands(plan.OpOr, or)
	in := func(list []plan.Expr) func(plan.Expr) bool {
		return func(e plan.Expr) bool {
			return slices.ContainsFunc(list, func(other plan.Expr) bool { return Equal(e, other) })
		}
	}
	common := Conjuncts(branches[0])
	for _, b := range branches[1:] {
		common, _ = partition(common, in(Conjuncts(b)))
	}
	// Only column equalities move, because any other term may rely on a guard that precedes it.
	if common, _ = partition(common, equatesColumns); len(common) == 0 {
		return []plan.Expr{or}
	}
	for i, b := range branches {
		_, rest := partition(Conjuncts(b), in(common))
		if len(rest) == 0 {
			return common
		}
		branches[i] = combine(plan.OpAnd, rest)
	}
	return append(common, combine(plan.OpOr, branches))
}

// prune removes the columns that nothing reads. An expression that is not needed must not fail a query.
func prune(root *Node, keep []string) *Node { return pruneColumns(root, keep, false) }

// pruneColumns implements prune. If keepsKeys is set, the inputs of joins keep their enforced keys, by which a
// delta join may find their rows.
func pruneColumns(root *Node, keep []string, keepsKeys bool) *Node {
	nodes, needed := Postorder(root), map[*Node]map[string]bool{root: setOf(keep)}
	own := map[*Node]*Node{}
	for _, n := range slices.Backward(nodes) {
		wanted, cut := needed[n], n.with()
		if n.Op == ScanOp || n.Op == ProjectOp || n.Op == DeltaJoinOp {
			cut.Exprs, _ = partition(n.Exprs, func(e plan.Expr) bool { return wanted[e.Name] })
		}
		cut.Aggs, _ = partition(n.Aggs, func(a plan.Agg) bool { return wanted[a.Name] })
		if !wanted[n.Position] {
			cut.Position = ""
		}
		own[n] = cut
		reads := setOf(cut.reads())
		for _, in := range n.Inputs {
			if keepsKeys && n.Op == JoinOp {
				key, _ := enforcedKey(in)
				maps.Copy(reads, setOf(key))
			}
			if n.Op == DeltaJoinOp { // its indexes store all their columns
				maps.Copy(reads, setOf(in.Columns()))
			}
			if needed[in] == nil {
				needed[in] = map[string]bool{}
			}
			for _, c := range in.Columns() {
				passedOn := wanted[c] && n.Op != ProjectOp && n.Op != AggregateOp
				needed[in][c] = needed[in][c] || reads[c] || passedOn
			}
		}
	}
	// A filter or join passes on the columns that it reads, so a projection after it drops them.
	narrowed := func(n *Node) *Node {
		columns, unused := partition(own[n].Columns(), func(c string) bool { return needed[n][c] })
		if len(unused) == 0 {
			return own[n]
		}
		return own[n].Project(Refs(columns)...)
	}
	for _, n := range nodes {
		for _, in := range n.Inputs {
			input := own[in]
			if n.Op == UnionOp { // a shared input may have more columns than the others
				columns, _ := partition(n.Columns(), func(c string) bool { return needed[n][c] })
				input = input.Project(Refs(columns)...)
			}
			own[n].Inputs = append(own[n].Inputs, input)
		}
		addsNothing := len(own[n].defines()) == 0
		if addsNothing && (n.Op == WindowOp || n.Op == ArrivalOp) {
			own[n] = own[n].Inputs[0]
		}
		own[n] = narrowed(n)
	}
	return own[root]
}

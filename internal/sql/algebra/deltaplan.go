package algebra

import (
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/plan"
)

// deltaPlan is a delta join whose arrangements have no names yet, followed by filters.
type deltaPlan struct {
	join   *plan.DeltaJoin
	tables map[*plan.Arrangement]*Table // of the arrangements of the job
	rows   map[*plan.Arrangement]*Node  // of the statement's own
	// isFiltered has the arrangements of the job whose input has conditions.
	isFiltered map[*plan.Arrangement]bool
	isChanging bool

	// These use the columns of the join's result.
	conditions [][]plan.Expr
	names      map[string]string // by column of the node that it replaces
	types      map[string]arrow.DataType
}

// inputUse lists the columns that a delta join needs of one input.
type inputUse struct {
	treeInput
	placement
	children []placement
	read     []string // for the result of the join, and for the conditions after it
}

// joinColumns returns the columns by which the input is found, or finds others.
func (u inputUse) joinColumns() []string {
	columns := slices.Clone(u.key)
	for _, child := range u.children {
		columns = append(columns, child.references...)
	}
	return columns
}

// planJoin returns the delta join for a node with a tree.
func (s *indexPlanner) planJoin(n *Node, t *joinTree) *deltaPlan {
	p := &deltaPlan{
		join:       &plan.DeltaJoin{Inputs: make([]plan.JoinInput, len(t.order))},
		tables:     map[*plan.Arrangement]*Table{},
		rows:       map[*plan.Arrangement]*Node{},
		isFiltered: map[*plan.Arrangement]bool{},
		names:      map[string]string{},
		types:      map[string]arrow.DataType{},
	}
	needed := ColumnsOf(slices.Concat(t.conditions...)...)
	for _, column := range n.Columns() {
		needed = append(needed, t.names[column])
	}
	joined := map[string]string{} // by column of an input
	early := make([][]plan.Expr, len(t.order))
	for position, at := range t.order {
		u := inputUse{treeInput: t.inputs[at.input], placement: at}
		u.read, _ = partition(u.node.Columns(), func(c string) bool { return slices.Contains(needed, c) })
		if position > 0 {
			kind := t.edges[at.edge].kind
			p.join.Inputs[position].Kind, p.join.Inputs[position].Parent = kind, at.parent
			p.isChanging = p.isChanging || kind == plan.LeftJoin || kind == plan.AntiJoin
		}
		for _, child := range t.order[position+1:] {
			if child.parent == position {
				u.children = append(u.children, child)
			}
		}
		p.isChanging = p.isChanging || mayChange(u.node)
		var names map[string]string
		if l := s.liftForJoin(u); l != nil {
			names, early[position] = l.names, s.readTable(p, t, position, u, l)
		} else {
			names = s.readPrivately(p, t, position, u)
		}
		for _, column := range u.read {
			joined[column] = plan.JoinedName(position, names[column])
			p.types[joined[column]] = s.Type(column)
		}
	}
	for _, conjuncts := range t.conditions {
		p.conditions = append(p.conditions, renamed(conjuncts, joined))
	}
	for _, column := range n.Columns() {
		p.names[column] = joined[t.names[column]]
	}
	// Statements with different filters can share a join, but only if they share all its indexes.
	isOwn := func(a *plan.Arrangement) bool { return a.Table == "" || s.users(a) < 2 }
	for i := 0; i < len(early) && slices.ContainsFunc(p.join.Arrangements(), isOwn); i++ {
		p.join.Inputs[i].Filter = early[i]
	}
	return p
}

// liftForJoin returns the description of an input with its computed keys, or nil if no arrangement of the job can
// have the columns that the join needs.
func (s *indexPlanner) liftForJoin(u inputUse) *lifted {
	l := s.lift(u.node)
	if l == nil || u.isExact {
		return nil
	}
	names := maps.Clone(l.names)
	for _, key := range u.keys {
		if l, names[key.Name] = l.define(key, s.Type(key.Name)); l == nil {
			return nil
		}
	}
	l = new(*l)
	l.names = names
	joinColumns := l.storedNames(u.joinColumns())
	for _, name := range l.storedNames(u.read) {
		if l.columns[name].value != nil && !slices.Contains(joinColumns, name) {
			return nil
		}
	}
	// The node may have the same column of its table under two names.
	repeats := func(key []string) bool { return len(sortedSet(l.storedNames(key))) < len(key) }
	if repeats(u.key) || slices.ContainsFunc(u.children, func(child placement) bool { return repeats(child.references) }) {
		return nil
	}
	return l
}

func sortedSet(columns ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(columns...))))
}

// readTable makes an input of a delta join read arrangements of the job. It returns the conditions on the input
// that the join could apply early.
func (s *indexPlanner) readTable(p *deltaPlan, t *joinTree, position int, u inputUse, l *lifted) (early []plan.Expr) {
	// The rows of an optional input decide which other rows are unmatched, so all its conditions must come first.
	// They must also precede a key that may fail. An append-only input keeps its filter too, or else it would store
	// its whole history.
	mustFilter := u.keyMayFail || !l.table.Changing
	// The only user of an arrangement need not store the rows that it would drop.
	choose := func(want indexWant, mayFilter bool) *plan.Arrangement {
		a := l.arrangement(want)
		if mayFilter && !want.keepsFilter && !a.IsTable && s.users(a) < 2 {
			want.keepsFilter = true
			a = l.arrangement(want)
		}
		p.tables[a], p.isFiltered[a] = l.table, len(l.conditions) > 0
		return a
	}
	key, read := l.storedNames(u.key), l.storedNames(u.read)
	want := indexWant{key: key, strict: l.storedNames(u.joinColumns()), columns: read, keepsFilter: mustFilter || u.isOptional}
	want.filterLater = true
	if u.isOptional {
		want.strict = append(want.strict, read...)
	}
	in := &p.join.Inputs[position]
	in.Index = choose(want, true)
	for _, child := range u.children {
		references := l.storedNames(child.references)
		at := &p.join.Inputs[t.positionOf(child.input)]
		at.References, read = references, append(read, references...)
		if !slices.Equal(references, key) {
			// They must find every row that enters the join, because a later filter may count it as a failure.
			referrers := indexWant{key: references, strict: references, columns: key, keepsFilter: mustFilter}
			at.Referrers = choose(referrers, in.Index.Filter != nil)
		}
	}
	if in.Index.Filter == nil {
		joined := map[string]string{}
		for _, name := range ColumnsOf(slices.Concat(l.conditions...)...) {
			joined[name], read = plan.JoinedName(position, name), append(read, name)
			p.types[joined[name]] = l.columns[name].typ
		}
		for _, conjuncts := range l.conditions {
			p.conditions = append(p.conditions, renamed(conjuncts, joined))
		}
		early = l.total
	}
	in.Columns = sortedSet(read)
	return early
}

// readPrivately makes an input of a delta join read indexes of the statement's own. It returns the names that
// they give the columns of the input.
func (s *indexPlanner) readPrivately(p *deltaPlan, t *joinTree, position int, u inputUse) map[string]string {
	columns, names := sortedSet(u.read, u.joinColumns()), map[string]string{}
	for _, column := range columns {
		names[column] = column
	}
	rows := u.node.Extend(u.keys...).Project(Refs(columns)...)
	index := func(key, others []string) *plan.Arrangement {
		a := &plan.Arrangement{Key: key, Columns: map[string]plan.TableColumn{}}
		for _, column := range slices.Concat(key, others) {
			a.Columns[column] = plan.TableColumn{}
		}
		p.rows[a] = rows
		return a
	}
	in, read := &p.join.Inputs[position], slices.Clone(u.read)
	for _, child := range u.children {
		at := &p.join.Inputs[t.positionOf(child.input)]
		at.References, read = child.references, append(read, child.references...)
		if !slices.Equal(child.references, u.key) {
			at.Referrers = index(child.references, u.key)
		}
	}
	in.Index, in.Columns = index(u.key, read), sortedSet(read)
	return names
}

func (t *joinTree) positionOf(input int) int {
	return slices.IndexFunc(t.order, func(p placement) bool { return p.input == input })
}

// indexOfEnd returns the index in which the join finds one end of an edge by the columns of that edge.
func (p *deltaPlan) indexOfEnd(t *joinTree, edge, side int) *plan.Arrangement {
	child := slices.IndexFunc(t.order, func(p placement) bool { return p.edge == edge })
	switch in := p.join.Inputs[child]; {
	case t.order[child].input == t.edges[edge].ends[side]:
		return in.Index
	case in.Referrers != nil:
		return in.Referrers
	default:
		return p.join.Inputs[in.Parent].Index
	}
}

// wanted returns the arrangements of the job that the join could use, once for each user. The inputs of a self-join
// with conditions count as one user, because private state that is filtered first would be smaller.
func (p *deltaPlan) wanted() (all []*plan.Arrangement) {
	for _, a := range p.join.Arrangements() {
		if a.Table == "" {
			continue
		}
		i := slices.IndexFunc(all, func(other *plan.Arrangement) bool { return other.Shape() == a.Shape() })
		if i >= 0 && (p.isFiltered[a] || p.isFiltered[all[i]]) {
			maps.Copy(all[i].Columns, a.Columns)
			continue
		}
		all = append(all, a)
	}
	return all
}

package sqljob

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/lower"
	"github.com/sabot-stream/sabot/internal/sql/parser"
)

// An arrangement is built like a statement without a result: it reads its table as the statements of its
// revision do. Its name is a digest of its definition, so it keeps its state while any statement uses it.

// tableOf returns the table of an arrangement that q uses, in the arrangement's revision. It returns nil if
// the table no longer has all columns that the arrangement reads, even if q does not need them.
func (c *compiler) tableOf(q *query, a *plan.Arrangement) *algebra.Table {
	t := q.tables[a.Table]
	source := c.sources[t]
	if source == nil { // a view is the same in all revisions, and keeps its stored columns
		return t
	}
	if a.Revision != q.revision {
		if source.reference.File != "" { // only a query can name it
			return nil
		}
		name := parser.Ident{Identifier: plan.Identifier{Name: t.Name, Quoted: true}}
		entry, err := catalog{compiler: c, revision: a.Revision}.Relation([]parser.Ident{name})
		if t = entry.Table; err != nil || t == nil || t.ID != a.Table {
			return nil
		}
	}
	for name, was := range a.Reads() {
		if now, _ := t.StoredColumn(name); now != was {
			return nil
		}
	}
	return t
}

// canBuild reports whether the tables of q still fit some arrangements.
func (c *compiler) canBuild(q *query, all []*plan.Arrangement) bool {
	return !slices.ContainsFunc(all, func(a *plan.Arrangement) bool { return a.Join == nil && c.tableOf(q, a) == nil })
}

// sharedJoin returns the rows of a join for the operators of a revision. If these are newer than its
// arrangements, they begin with a replay.
func (c *compiler) sharedJoin(q *result, j *plan.SharedJoin, revision int) (_ *plan.Node, err error) {
	name := j.Name()
	var inputs [2]lower.Stream
	for i, a := range j.Inputs {
		if inputs[i], err = c.arrange(q, a); err != nil {
			return nil, err
		}
	}
	label := labelOf(j.Inputs[0]) + "." + labelOf(j.Inputs[1])
	if c.nodes[name] == nil {
		leave := c.Enter(planner.Scope{Prefix: name, Label: label, At: q.place(q.offset)})
		c.nodes[name], err = c.target.JoinArranged(j, inputs).Node()
		leave()
	}
	if err != nil {
		return nil, err
	}
	return c.backfill(c.nodes[name], name, label, q.in(revision, nil))
}

// in returns a stand-in for q that reads its tables in another revision. shares is as in plan.Query.
func (q *result) in(revision int, shares map[string]string) *result {
	return &result{query: q.query, Query: &plan.Query{Revision: revision, Shares: shares}}
}

// labelOf returns the name of an arrangement without its digest.
func labelOf(a *plan.Arrangement) string { return a.Name[:strings.LastIndexByte(a.Name, '.')] }

// arrange returns the changes of an arrangement, and adds its operators unless the job has them.
func (c *compiler) arrange(q *result, a *plan.Arrangement) (_ lower.Stream, err error) {
	if arranged, ok := c.arranged[a.Name]; ok {
		return arranged, nil
	}
	var rows *plan.Node
	t := &algebra.Table{}
	if a.Join != nil {
		rows, err = c.sharedJoin(q, a.Join, a.Revision)
	} else {
		t = c.tableOf(q.query, a)
		c.keepColumns(t)
		rows, err = c.connect(q.in(a.Revision, map[string]string{a.Table: a.Source}), t)
	}
	if err != nil {
		return lower.Stream{}, err
	}
	defer c.Enter(planner.Scope{Prefix: a.Name, Label: labelOf(a), At: q.place(q.offset)})()
	c.arranged[a.Name] = lower.Arrange(a, c.target.Of(rows), t.Complete)
	return c.arranged[a.Name], nil
}

// demand holds the arrangements that the results of a script could use, by result and shape.
type demand map[*relation]map[string][]*plan.Arrangement

// set replaces the demand of a result.
func (d demand) set(r *relation, wanted []*plan.Arrangement) {
	d[r] = map[string][]*plan.Arrangement{}
	for _, a := range wanted {
		shape := a.Shape()
		d[r][shape] = append(d[r][shape], a)
	}
}

// of returns the arrangements with the given shape, in no order.
func (d demand) of(shape string) (all []*plan.Arrangement) {
	for _, wanted := range d {
		all = append(all, wanted[shape]...)
	}
	return all
}

// survey is an algebra.Arrangements that only records the demand of a result.
type survey struct {
	algebra.Arrangements // Provide is not called
	demand               demand
	of                   *relation
}

func (s survey) Announce(wanted []*plan.Arrangement) { s.demand.set(s.of, wanted) }
func (survey) Users(*plan.Arrangement) int           { return 0 }
func (survey) Level(wanted *plan.Arrangement) int    { return wanted.Level }

// surveyResults adds the results of the script to the demand. It skips a result that reads a view without
// operators, which may depend on the decision that is being made. A later call adds that result.
func (c *compiler) surveyResults() {
	c.surveying = true
	defer func() { c.surveying = false }()
	for _, r := range c.script.rebuildable {
		if _, known := c.demand[r]; known || !r.sharesJoins() {
			continue
		}
		revision := c.Earlier.Revision + 1
		if earlier := c.earlier[queryKey{name: r.name}]; earlier != nil {
			revision = earlier.Revision
		}
		q, err := c.bind(r, revision, nil)
		if err != nil { // a mistake is reported when the result is built
			continue
		}
		c.demand[r] = nil
		options := c.optionsFor(q)
		options.Arrangements, options.HasCheckpoints = survey{demand: c.demand, of: r}, true
		q.binder.Optimize(q.bound.Node, q.bound.Columns(), options)
	}
}

// provider is the algebra.Arrangements of a result that is being planned.
type provider struct {
	*compiler
	q *query
}

// Announce implements algebra.Arrangements.
func (p provider) Announce(wanted []*plan.Arrangement) {
	p.demand.set(p.q.relation, wanted)
	p.surveyResults()
}

// Users implements algebra.Arrangements.
func (p provider) Users(wanted *plan.Arrangement) int {
	users := len(p.demand.of(wanted.Shape()))
	if p.existing(wanted) != nil { // its other users may have been removed, but it saves reading the table
		return max(2, users)
	}
	return users
}

// Level implements algebra.Arrangements.
func (p provider) Level(wanted *plan.Arrangement) int {
	var stored []int
	for _, a := range p.covering(wanted) {
		if a.Level >= wanted.Level {
			stored = append(stored, a.Level)
		}
	}
	if stored != nil {
		return slices.Min(stored)
	}
	level := wanted.Level
	for _, other := range p.demand.of(wanted.Shape()) {
		level = max(level, other.Level)
	}
	return level
}

// Provide implements algebra.Arrangements.
func (p provider) Provide(wanted *plan.SharedJoin) *plan.SharedJoin {
	j := *wanted
	for i, a := range wanted.Inputs {
		if j.Inputs[i] = p.existing(a); j.Inputs[i] == nil {
			j.Inputs[i] = p.create(a)
		}
	}
	return &j
}

// existing returns the newest arrangement that can take the place of the wanted one, or nil.
func (p provider) existing(wanted *plan.Arrangement) *plan.Arrangement {
	for _, a := range p.covering(wanted) {
		if a.Level == wanted.Level {
			return a
		}
	}
	return nil
}

// covering returns the arrangements that cover the wanted one, newest first.
func (p provider) covering(wanted *plan.Arrangement) (all []*plan.Arrangement) {
	if p.arrangements == nil {
		p.compiler.arrangements = p.storedArrangements()
	}
	newestFirst := func(a, b *plan.Arrangement) int {
		return cmp.Or(cmp.Compare(b.Revision, a.Revision), cmp.Compare(a.Name, b.Name))
	}
	for _, a := range slices.SortedFunc(maps.Values(p.arrangements), newestFirst) {
		if !a.Covers(wanted) {
			continue
		}
		inputs := []*plan.Arrangement{a}
		if a.Join != nil {
			inputs = a.Join.Arrangements()
		}
		if p.canBuild(p.q, inputs) {
			all = append(all, a)
		}
	}
	return all
}

// storedArrangements returns the arrangements of the last checkpoint that new statements may join, by name.
func (c *compiler) storedArrangements() map[string]*plan.Arrangement {
	all := map[string]*plan.Arrangement{}
	if len(c.Resnapshot) > 0 { // a start that reads tables again may give their columns other types
		return all
	}
	for _, q := range c.Earlier.Queries {
		for _, a := range q.Arrangements() {
			if slices.Contains(c.Joinable, a.Name) {
				all[a.Name] = a
			}
		}
	}
	return all
}

// create returns a new arrangement. It also has the columns that other results want, so that they can use it.
func (p provider) create(wanted *plan.Arrangement) *plan.Arrangement {
	a := *wanted
	a.Revision, a.Columns = p.q.revision, maps.Clone(a.Columns)
	for _, other := range p.demand.of(a.Shape()) {
		for name, column := range other.Columns {
			if p.columnOf(&a, name) == column { // another revision may have inferred another type
				a.Columns[name] = column
			}
		}
	}
	input := "join"
	if a.Join == nil {
		t := p.q.tables[a.Table]
		input, a.Source = t.Name, p.storedSource(t, slices.Collect(maps.Keys(a.Reads())))
	} else {
		a.Join = p.Provide(withColumns(a.Join, a.Reads()))
	}
	a.Name = operatorName(input+"_by_"+strings.Join(a.KeyOperands(), "_")) + "." + plan.Hash(a)
	p.arrangements[a.Name] = &a
	return &a
}

// columnOf returns a column of the input of an arrangement, or the zero value if there is none.
func (p provider) columnOf(a *plan.Arrangement, name string) plan.TableColumn {
	table, name := a.Origin(name)
	if table == "" { // all users of the arrangement have its key
		return plan.TableColumn{}
	}
	column, _ := p.q.tables[table].StoredColumn(name)
	return column
}

// withColumns returns a copy of a wanted join whose result has some more columns.
func withColumns(wanted *plan.SharedJoin, columns map[string]plan.TableColumn) *plan.SharedJoin {
	j := *wanted
	for i, a := range j.Inputs {
		j.Inputs[i] = new(*a)
		j.Inputs[i].Columns = maps.Clone(a.Columns)
	}
	for joined, column := range columns {
		side, name := plan.CutJoinedName(joined)
		j.Inputs[side].Columns[name] = column
	}
	return &j
}

// depthOf returns the most shared joins on any path to a node.
func (c *compiler) depthOf(n *plan.Node) int {
	depth, isKnown := c.depths[n]
	if isKnown {
		return depth
	}
	for i := range n.Inputs {
		depth = max(depth, c.depthOf(c.Input(n, i)))
	}
	if n.Kind == plan.KindSharedJoin {
		depth++
	}
	c.depths[n] = depth
	return depth
}

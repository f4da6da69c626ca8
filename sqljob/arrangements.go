package sqljob

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/lower"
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
		if source.relation == nil { // only a query can name a file
			return nil
		}
		entry, err := catalog{compiler: c, revision: a.Revision}.entryOf(source.relation)
		if t = entry.Table; err != nil || t == nil || t.ID != a.Table {
			return nil
		}
	}
	for name, was := range a.Reads() {
		if now, _ := t.StoredColumn(name); now != was {
			return nil
		}
	}
	if a.IsTable && !(t.IsStoredByKey && slices.Equal(t.Key, a.Key)) {
		return nil
	}
	return t
}

// canBuild reports whether the tables of q still fit some arrangements.
func (c *compiler) canBuild(q *query, all []*plan.Arrangement) bool {
	return !slices.ContainsFunc(all, func(a *plan.Arrangement) bool { return c.tableOf(q, a) == nil })
}

// sharedJoin returns the rows of a join for the statements of a revision. If these are newer than its
// arrangements, it begins with a replay.
func (c *compiler) sharedJoin(q *result, j *plan.DeltaJoin) (_ *plan.Node, err error) {
	name := fmt.Sprint(j.Name(), "-", q.Revision)
	if c.nodes[name] != nil {
		return c.nodes[name], nil
	}
	indexes := map[*plan.Arrangement]lower.Stream{}
	for _, a := range j.Arrangements() {
		if indexes[a], err = c.arrange(q, a); err != nil {
			return nil, err
		}
	}
	label := operatorName(q.tables[j.Inputs[0].Index.Table].Name + "_join_" + q.tables[j.Inputs[1].Index.Table].Name)
	defer c.Enter(planner.Scope{Prefix: name, Label: label, At: q.place(q.offset)})()
	c.nodes[name], err = c.target.JoinIndexes(j, name, indexes).Node()
	return c.nodes[name], err
}

// in returns a stand-in for q that reads its tables in another revision. shares is as in plan.Query.
func (q *result) in(revision int, shares map[string]string) *result {
	return &result{query: q.query, Query: &plan.Query{Revision: revision, Shares: shares}}
}

// labelOf returns the name of an arrangement without its digest.
func labelOf(a *plan.Arrangement) string { return a.Name[:strings.LastIndexByte(a.Name, '.')] }

// arrange returns the operator that has the rows of an arrangement, and adds it unless the job has it.
func (c *compiler) arrange(q *result, a *plan.Arrangement) (lower.Stream, error) {
	if arranged, ok := c.arranged[a.Name]; ok {
		return arranged, nil
	}
	t := c.tableOf(q.query, a)
	c.keepColumns(t)
	rows, err := c.connect(q.in(a.Revision, map[string]string{a.Table: a.Source}), t)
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
	demand demand
	of     *relation
}

func (s survey) Announce(wanted []*plan.Arrangement) { s.demand.set(s.of, wanted) }
func (survey) Users(*plan.Arrangement) int           { return 0 }

func (survey) Provide(wanted, _ *plan.Arrangement) *plan.Arrangement { return wanted }

// surveyResults adds the results of the script to the demand. It skips a result that reads a view without
// operators, which may depend on the decision that is being made. A later call adds that result.
// It also skips the unchanged results that share no table with the one that is being planned.
func (c *compiler) surveyResults(planned *query) {
	c.surveying = true
	defer func() { c.surveying = false }()
	for _, r := range slices.Concat(c.script.rebuildable, c.clients.toSurvey()) {
		if _, known := c.demand[r]; known || !r.sharesJoins() {
			continue
		}
		c.withinLimits(r, func() { c.surveyResult(r, planned) })
	}
}

func (c *compiler) surveyResult(r *relation, planned *query) {
	earlier, revision := c.earlier[queryKey{name: r.name}], c.Earlier.Revision+1
	if earlier != nil {
		revision = earlier.Revision
	}
	unchanged, err := catalog{compiler: c, revision: revision}.repeatLookups(r, earlier)
	isShared := func(t *algebra.Table) bool { return t != nil && planned.tables[t.ID] != nil }
	if err != nil || (unchanged != nil && !slices.ContainsFunc(unchanged.resolved, isShared)) {
		return
	}
	q, err := c.bind(r, revision, nil)
	if err != nil { // a mistake is reported when the result is built
		return
	}
	c.demand[r] = nil
	options := c.optionsFor(q)
	options.Arrangements, options.HasCheckpoints = survey{demand: c.demand, of: r}, true
	q.binder.Optimize(q.bound.Node, q.bound.Columns(), options)
}

// provider is the algebra.Arrangements of a result that is being planned.
type provider struct {
	*compiler
	q *query
}

// Announce implements algebra.Arrangements.
func (p provider) Announce(wanted []*plan.Arrangement) {
	p.demand.set(p.q.relation, wanted)
	p.surveyResults(p.q)
}

// Users implements algebra.Arrangements.
func (p provider) Users(wanted *plan.Arrangement) int {
	users := len(p.demand.of(wanted.Shape()))
	if p.existing(wanted, "") != nil { // its other users may have been removed, but it saves reading the table
		return max(2, users)
	}
	return users
}

// Provide implements algebra.Arrangements.
func (p provider) Provide(wanted, primary *plan.Arrangement) *plan.Arrangement {
	source := ""
	if primary != nil { // Two sources of the same table may be at different positions.
		source = p.sourceOf(primary)
	}
	if a := p.existing(wanted, source); a != nil {
		return a
	}
	return p.create(wanted, source)
}

// sourceOf returns the name of the source that feeds an arrangement, or "" if it holds the rows of a view.
func (p provider) sourceOf(a *plan.Arrangement) string {
	source := p.sources[p.tableOf(p.q, a)]
	if source == nil {
		return ""
	}
	return cmp.Or(a.Source, source.name)
}

// existing returns the newest arrangement that can take the place of the wanted one, or nil. Unless source is
// empty, that must feed it.
func (p provider) existing(wanted *plan.Arrangement, source string) (newest *plan.Arrangement) {
	if p.arrangements == nil {
		p.compiler.arrangements = p.storedArrangements()
	}
	for _, a := range p.arrangements {
		isNewer := newest == nil || cmp.Or(cmp.Compare(newest.Revision, a.Revision), cmp.Compare(a.Name, newest.Name)) < 0
		if !isNewer || a.Table != wanted.Table || !a.Covers(wanted) || p.tableOf(p.q, a) == nil {
			continue
		}
		if source == "" || p.sourceOf(a) == source {
			newest = a
		}
	}
	return newest
}

// storedArrangements returns the arrangements of the last checkpoint that new statements may join, by name.
func (c *compiler) storedArrangements() map[string]*plan.Arrangement {
	all := map[string]*plan.Arrangement{}
	if len(c.Resnapshot) > 0 { // a start that reads tables again may give their columns other types
		return all
	}
	for _, q := range c.Earlier.Queries {
		for _, a := range q.Arrangements() {
			if !a.IsTable && c.stored[a.Name] != nil {
				all[a.Name] = a
			}
		}
	}
	return all
}

// create returns a new arrangement. source is as for existing.
func (p provider) create(wanted *plan.Arrangement, source string) *plan.Arrangement {
	a, t := *wanted, p.q.tables[wanted.Table]
	a.Revision, a.Columns = p.q.revision, maps.Clone(a.Columns)
	if source != "" && source != p.sources[t].name {
		a.Source = source
	}
	// It also gets the columns that other results want, so that they can use it. Any of these can read a table.
	for _, other := range p.demand.of(a.Shape()) {
		for name, column := range other.Columns {
			now, _ := t.StoredColumn(name) // another revision may have inferred another type
			if now == column && !a.IsTable && (a.Source == "" || p.canProvide(a.Source, t, name)) {
				a.Columns[name] = column
			}
		}
	}
	if source == "" {
		a.Source = p.storedSource(t, slices.Collect(maps.Keys(a.Reads())))
	}
	a.Name = operatorName(t.Name+"_by_"+strings.Join(a.KeyOperands(), "_")) + "." + plan.Hash(a)
	if !a.IsTable {
		p.arrangements[a.Name] = &a
	}
	return &a
}

// canProvide reports whether the stored rows of a source have, or can get, some columns of a table.
func (c *compiler) canProvide(source string, t *algebra.Table, columns ...string) bool {
	stored, isStored := c.Stored[source]
	extends := len(c.Resnapshot) == 0 // a start that reads tables again may give their columns other types
	if !isStored || !c.sources[t].isStoredIn(stored, columns, extends) {
		return false
	}
	// The reader would get the recorded types. These are outdated if the source has followed a
	// migration while it only stood in for a twin.
	recorded, err := schemacodec.Decode(c.EarlierInput(source).Columns.Schema)
	if err != nil { // An edit has added the source, so it will be described again.
		return true
	}
	return c.sources[t].isStoredIn(plan.StoredTable{Columns: recorded, Source: recorded}, columns, true)
}

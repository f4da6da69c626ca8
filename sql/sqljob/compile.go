package sqljob

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/frontend"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/sql/parser"
)

// compiler builds the operators of a script, for one expansion of its job.
type compiler struct {
	*sabot.Expansion
	script *Script
	newest int // the latest generation of the earlier decisions; 0 in a new run

	tables     map[instance]*algebra.Table
	sources    map[*algebra.Table]*tableSource // of the tables that have a connector
	viewTables map[*algebra.Table]*view        // of the tables that are materialized views
	views      map[*relation]*view
	streams    map[string]*sabot.Stream // of sources, backfills and copies of views, by name
	gained     map[string][]arrow.Field // by source: the columns that later generations know of its table
	claimed    map[string]bool          // the keys of the earlier statements that renamed views have taken
	binding    []*relation              // the views that are being bound
	results    []*result                // that have been decided, without copies
	late       []lateOutput             // of the results that have been built
	inlined    int                      // plain views in the current statement

	demand       demand
	surveying    bool                            // binding must not build views
	arrangements map[string]*algebra.Arrangement // that new statements may use, by name; nil until one wants any
}

// instance is a table or a file in one generation.
type instance struct {
	name       string
	generation int
}

// view is a materialized view whose operators the job has. Its streams have the stored columns.
type view struct {
	*result
	computed *sabot.Stream  // its changes, for the statements of its own generation
	stored   *sabot.Stream  // its operator, for backfills
	table    *algebra.Table // nil until a statement reads it
}

func compilerOf(s *Script, x *sabot.Expansion) *compiler {
	if x.Shared[s] == nil {
		c := &compiler{
			Expansion:  x,
			script:     s,
			tables:     map[instance]*algebra.Table{},
			sources:    map[*algebra.Table]*tableSource{},
			viewTables: map[*algebra.Table]*view{},
			views:      map[*relation]*view{},
			streams:    map[string]*sabot.Stream{},
			claimed:    map[string]bool{},
			gained:     map[string][]arrow.Field{},
			demand:     demand{},
		}
		c.newest, _ = strconv.Atoi(x.Earlier[newestKey])
		x.Shared[s] = c
		x.Review(c.findMoves)
	}
	return x.Shared[s].(*compiler)
}

// bind binds a result in a generation. key is as in role.
func (c *compiler) bind(r *relation, generation int, key []string) (*query, error) {
	return catalog{compiler: c, generation: generation}.bindQuery(r, key)
}

// bindQuery is bind for the tables of a catalog.
func (c catalog) bindQuery(r *relation, key []string) (q *query, err error) {
	if slices.Contains(c.binding, r) {
		return nil, fmt.Errorf("the view %q reads itself", r.name)
	}
	c.binding, c.inlined = append(c.binding, r), 0
	defer func() { c.binding = c.binding[:len(c.binding)-1] }()
	q = &query{relation: r, generation: c.generation, tables: map[string]*algebra.Table{}}
	env := binder.Env{Catalog: mentionRecorder{c, q}, Zone: r.zone}
	env.ClockStep = cmp.Or(r.options.Clock, r.defaults.Clock)
	env.MaxDepth = cmp.Or(r.options.MaxDepth, r.defaults.MaxDepth)
	b := binder.New(env, r.text)
	q.binder = b
	if r.view == nil {
		q.bound, err = bindInserts(b, r)
	} else if q.bound, err = b.Query(r.view.Query); err == nil {
		q.bound, err = b.Rename(q.bound, r.view.Columns)
	}
	if err != nil {
		return nil, err
	}
	var fields []arrow.Field
	for _, o := range q.bound.Outputs {
		if slices.ContainsFunc(fields, func(f arrow.Field) bool { return f.Name == o.Name }) {
			return nil, fmt.Errorf("there are two columns %q: rename one with AS", o.Name)
		}
		fields = append(fields, b.Field(o))
	}
	q.schema, q.identity = arrow.NewSchema(fields, nil), b.Identify(q.bound.Node, q.bound.Columns())
	q.identity.Rows = algebra.Hash(q.identity.Rows, key)
	for _, n := range algebra.Scans(q.bound.Node) {
		q.tables[n.Table.ID] = n.Table
	}
	// The optimizer may add this table to any plan.
	unit := algebra.Unit().Table
	q.tables[unit.ID] = unit
	return q, nil
}

// bindInserts returns the union of all INSERT statements of a table.
func bindInserts(b *binder.Binder, r *relation) (all binder.Relation, err error) {
	inserts := slices.Clone(r.inserts)
	canonical := func(s *parser.Insert) string { return strings.ToLower(strings.Join(strings.Fields(s.In(r.text)), "")) }
	slices.SortStableFunc(inserts, func(x, y *parser.Insert) int { return strings.Compare(canonical(x), canonical(y)) })
	for i, insert := range inserts {
		if i > 0 && r.table.Columns == nil {
			return all, fmt.Errorf("the table %q has several INSERT statements, so it needs a list of columns", r.name)
		}
		next, err := r.table.BindInsert(b, r.text, insert)
		if err != nil || len(inserts) == 1 {
			return next, err
		}
		var columns []plan.Expr
		for c, o := range next.Outputs {
			if i == 0 {
				all.Outputs = append(all.Outputs, binder.Output{Name: o.Name, Column: b.New(o.Name, b.Type(o.Column))})
			}
			columns = append(columns, plan.Col(o.Column).As(all.Outputs[c].Column))
		}
		rows := next.Node.Project(columns...)
		if i == 0 {
			all.Node = rows
		} else {
			all.Node = algebra.Union(all.Node, rows)
		}
	}
	return all, nil
}

// own attributes the operators that are added to a result, until the returned function is called.
func (c *compiler) own(q *result) (restore func()) {
	label := operatorName(q.name)
	if q.isCopy { // it is not a change of the view
		label = fmt.Sprint(label, ".", q.Generation)
	}
	return c.Own(q.Prefix, label, q.place(q.offset))
}

// build adds the operators of a result. Its stream has the given outputs, under their names.
func (c *compiler) build(q *result, outputs []output) (*sabot.Stream, error) {
	isCaptured := func(id string) bool { return c.sources[q.tables[id]] != nil && q.tables[id].Changing }
	tables := map[string]*algebra.Table{}
	for _, n := range q.Plan.Nodes {
		if n.Shared != nil {
			recordReads(c.Decisions, n.Shared, algebra.ColumnsOf(n.Exprs...), isCaptured)
			rows, err := c.sharedJoin(q, narrowedJoin(c.Earlier, n.Shared), q.Generation)
			if err != nil {
				return nil, err
			}
			source := func(string, *sabot.Job) *sabot.Stream { return rows }
			tables[n.TableID] = &algebra.Table{Source: source, Partitioned: true}
		} else if t := q.tables[n.TableID]; t != nil && tables[t.ID] == nil {
			var err error
			if tables[t.ID], err = c.connect(q, t); err != nil {
				return nil, err
			}
		}
	}
	root, columns, err := q.Plan.Load(tables)
	if err == nil {
		err = cmp.Or(algebra.CheckClock(root), q.binder.CheckLateness())
	}
	if err != nil {
		return nil, err
	}
	var selected []plan.Expr
	for _, o := range outputs {
		selected = append(selected, plan.Col(o.Column).As(o.Name))
	}
	defer c.own(q)()
	rows := columns.Build(c.Job, q.Prefix, root).Select(selected...)
	for _, late := range columns.LateRows() {
		if !q.isCopy { // the view itself publishes them
			c.late = append(c.late, lateOutput{late, q})
		}
	}
	return rows, nil
}

// named returns the outputs of a result under the names that its query has now.
func (q *result) named() []output {
	outputs := slices.Clone(q.published)
	for k := range outputs {
		outputs[k].Name = q.schema.Field(k).Name
	}
	return outputs
}

// connect returns a table with the Source from which a result reads it.
func (c *compiler) connect(q *result, t *algebra.Table) (_ *algebra.Table, err error) {
	var rows func() *sabot.Stream // a lookup does not call it
	// An edited INSERT keeps its generation, but its new lookups need all rows of their tables again.
	continues := !slices.Contains(c.script.rebuildable, q.relation)
	replaysAlone := continues && q.Plan.OnlyLooksUp(t.ID) && !q.needsTime(t)
	backfill := func(stored *sabot.Stream, prefix, label string) *sabot.Stream {
		if c.continuesWith(q, t) {
			return stored
		}
		if replaysAlone {
			prefix = fmt.Sprintf("%s.%.6s", q.Prefix, algebra.Hash(prefix))
		}
		return c.backfill(stored, prefix, label, q)
	}
	switch source, v := c.sources[t], c.viewTables[t]; {
	case source != nil && c.backfills(q, t):
		shared := *source
		shared.name = q.Shares[t.ID]
		c.gained[shared.name] = append(c.gained[shared.name], source.described.Fields()...)
		_, err = c.columnsOf(shared.node(), "") // keeps that decision, although no statement may bind to it
		rows = func() *sabot.Stream { return backfill(c.read(&shared), shared.name, shared.name) }
	case source != nil && replaysAlone && t.Changing && t.Key != nil:
		rows = func() *sabot.Stream { return backfill(c.read(source), source.name, source.name) }
	case source != nil:
		rows = func() *sabot.Stream { return c.read(source) }
	case t.Constant != nil:
		return c.connectConstant(t)
	case v == nil: // a stream of the Go program
		return t, nil
	case c.continuesWith(q, t):
		rows = func() *sabot.Stream { return v.computed }
	case c.backfills(q, t) || replaysAlone:
		rows = func() *sabot.Stream { return backfill(v.stored, v.Prefix, operatorName(v.name)) }
	case v.Generation == q.Generation:
		rows = func() *sabot.Stream { return v.computed }
	default:
		var copied *sabot.Stream
		copied, err = c.copyOf(v, q.Generation)
		rows = func() *sabot.Stream { return copied }
	}
	connected := *t
	connected.Source = func(string, *sabot.Job) *sabot.Stream { return rows() }
	if t.Lookup != nil {
		connected.Lookup = func(name string) connectors.Table {
			c.referToSource(name, c.sources[t])
			return t.Lookup(name)
		}
	}
	connected.Partitioned = t.Partitioned || c.backfills(q, t) || replaysAlone
	return &connected, err
}

// read returns the rows of a source.
func (c *compiler) read(s *tableSource) *sabot.Stream {
	if c.streams[s.name] == nil {
		defer c.Own(s.name, s.name, s.at)()
		rows := c.Job.Source(s.name, s.input, s.rows.Options...)
		c.SetTable(rows, algebra.Hash(s.reference))
		if s.reference.Mirrored.Name != "" {
			c.SetMirror(rows, &s.reference.Mirrored)
		}
		c.streams[s.name] = s.rows.Convert(rows)
		c.Decisions[sourceKey+s.name] = s.rows.ID
		c.referToSource(s.name, s)
	}
	return c.streams[s.name]
}

// backfill returns stored rows and their changes. The statements of a generation share one replay.
func (c *compiler) backfill(stored *sabot.Stream, prefix, label string, q *result) *sabot.Stream {
	name := fmt.Sprint(prefix, ".backfill-", q.Generation)
	if c.streams[name] == nil {
		defer c.Own(name, fmt.Sprint(label, ".backfill-", q.Generation), q.place(q.offset))()
		c.streams[name] = c.Backfill(stored, name)
	}
	return c.streams[name]
}

// copyOf computes a view again from the sources of another generation, so that its rows have event times.
func (c *compiler) copyOf(v *view, generation int) (_ *sabot.Stream, err error) {
	name := fmt.Sprint(v.Prefix, ".copy-", generation)
	if c.streams[name] != nil {
		return c.streams[name], nil
	}
	q, err := c.decideCopy(v.relation, generation)
	if err != nil {
		return nil, err
	}
	var outputs []output
	for k, o := range q.published {
		o.Name = v.published[k].Name
		if !slices.ContainsFunc(outputs, func(other output) bool { return other.Name == o.Name }) {
			outputs = append(outputs, o)
		}
	}
	c.streams[name], err = c.build(q, outputs)
	return c.streams[name], err
}

func (c *compiler) query(r *relation) (*sabot.Stream, error) {
	q, err := c.decide(r, role{continues: true})
	if err != nil {
		return nil, err
	}
	return c.build(q, q.named())
}

func (c *compiler) materialize(r *relation) (*sabot.Stream, error) {
	v, err := c.view(r)
	if err != nil {
		return nil, err
	}
	indexed := indexedView{prefix: v.Prefix, rows: v.stored, schema: v.schema}
	for _, o := range v.Outputs {
		indexed.stored = append(indexed.stored, o.Name)
	}
	for _, o := range v.published {
		indexed.published = append(indexed.published, o.Name)
	}
	buildIndexes(c.Expansion, indexed, r.indexes)
	return nil, nil
}

// view adds the operators of a materialized view, unless the job has them.
func (c *compiler) view(r *relation) (*view, error) {
	if c.views[r] != nil {
		return c.views[r], nil
	}
	if c.surveying {
		return nil, fmt.Errorf("the view %q has no operators yet", r.name)
	}
	q, err := c.decide(r, role{})
	if err != nil {
		return nil, err
	}
	for _, comment := range r.comments {
		if err := declared.CheckComment(comment.text, comment.tree, r.kind(), q.schema); err != nil {
			comment.report(c.Job, comment.tree.Start, err)
		}
	}
	v := &view{result: q}
	if v.computed, err = c.build(q, q.Outputs); err != nil {
		return nil, err
	}
	if q.Aggregates != nil && endsInAggregation(c.Upstream(v.computed)) {
		c.Decisions[replaysKey+q.Prefix] = "true"
	}
	spec := plan.ViewSpec{Name: r.name, History: r.options.History}
	if !slices.Equal(q.named(), q.Outputs) {
		for k, o := range q.published {
			spec.Published = append(spec.Published, plan.PublishedColumn{Name: q.schema.Field(k).Name, Stored: o.Name})
		}
	}
	defer c.own(q)()
	v.stored, c.views[r] = c.View(v.computed, spec, q.Prefix+".view"), v
	c.describeQuery(plan.MaterializedRelation, q.query, q.Prefix+".view")
	c.planRelation(plan.MaterializedRelation, q.name).Origins = c.originsOf(q)
	return v, nil
}

// endsInAggregation reports whether only steps without state follow the last aggregation of a plan.
func endsInAggregation(p *plan.Plan) bool {
	n := p.Nodes[len(p.Nodes)-1]
	for n.Kind == plan.KindProject || n.Kind == plan.KindFilter {
		n = p.Nodes[n.Inputs[0]]
	}
	return n.Aggregate != nil
}

// checkInputs refuses an INSERT that continues at its position, but has gained an input that the job has
// read before: it would miss the earlier rows. A captured table is exempt, because it is read again.
func (c *compiler) checkInputs(q *result) (err error) {
	key := "sql inputs " + q.name
	earlier, resumes := c.Earlier[key]
	before, inputs := strings.Fields(earlier), []string(nil)
	for _, n := range q.Plan.Nodes {
		t := q.tables[n.TableID]
		if t == nil || t.Constant != nil {
			continue
		}
		input, source := algebra.Hash(t.ID, c.backfills(q, t)), c.sources[t]
		if source != nil {
			input = algebra.Hash(source.name)
		}
		inputs = append(inputs, input)
		wasRead := source == nil || (!t.Changing && c.Earlier[columnsKey+source.name] != "")
		if c.viewTables[t] != nil && q.Plan.OnlyLooksUp(t.ID) && !q.needsTime(t) { // connect replays its rows
			wasRead = false
		}
		if i := slices.Index(before, input); i >= 0 {
			before = slices.Delete(before, i, i+1)
		} else if resumes && wasRead {
			err = fmt.Errorf("the INSERT into %q continues at its position, so it would miss the earlier rows of "+
				"%q, which is a new or changed input: insert into a table with another name and destination, "+
				"or start over with --fresh", q.name, t.Name)
		}
	}
	slices.Sort(inputs)
	c.Decisions[key] = strings.Join(inputs, " ")
	return err
}

// isRebuildable reports whether a sink holds exactly the rows of its query, so that the query may start over.
func isRebuildable(sink declared.Sink) bool { return sink.Upserts() && sink.Modes == nil }

func (c *compiler) insert(r *relation, sink declared.Sink) (*sabot.Stream, error) {
	as := role{continues: true, beginsNow: sink.BeginsNow}
	if isRebuildable(sink) {
		as = role{key: connectors.OfSink(sink.Committed).Key}
	}
	q, err := c.decide(r, as)
	if err == nil && as.continues {
		err = cmp.Or(c.checkInputs(q), c.checkBeginning(q))
	}
	if err != nil {
		return nil, err
	}
	rows, err := c.build(q, q.named())
	if err != nil {
		return nil, err
	}
	c.describeQuery(plan.SinkRelation, q.query, operatorName(r.name))
	if !as.continues {
		c.DescribeSink(rows, plan.SinkSpec{Generation: q.Generation})
	}
	if r.mustAppend {
		if t, err := c.inspect(rows); err != nil {
			return nil, err
		} else if t.Changing {
			return nil, c.errChanging(q)
		}
	}
	defer c.own(q)()
	for _, mode := range sink.Modes {
		rows = frontend.EmitModes[mode](rows, q.Prefix)
	}
	if as.beginsNow {
		c.DescribeSink(rows, plan.SinkSpec{BeginsNow: true})
	}
	return rows, nil
}

// errChanging returns the error for a changing result whose sink can only append rows.
func (c *compiler) errChanging(q *result) error {
	const problem = "the rows of this query can change, but the table can only append them: "
	const remedies = "add final = true to its options to write the result when the input ends, or changes = true to " +
		"write each insert and delete, or use a postgres, iceberg or compacted kafka table with a PRIMARY KEY"
	var changing []string
	readsStream := false
	for _, n := range q.Plan.Nodes {
		switch t := q.tables[n.TableID]; {
		case t == nil || t.Constant != nil || q.Plan.OnlyLooksUp(t.ID): // it makes no difference
		case !t.Changing:
			readsStream = true
		case !slices.Contains(changing, t.Name):
			changing = append(changing, t.Name)
		}
	}
	changesAnyway := q.Plan.Has(algebra.AggregateOp) && !q.Plan.Has(algebra.TimeWindowOp)
	if !readsStream || changing == nil || !q.Plan.Has(algebra.JoinOp) || changesAnyway {
		return errors.New(problem + remedies)
	}
	return fmt.Errorf("%sto join each row once, with what %s has at that time, write JOIN %s FOR SYSTEM_TIME AS OF "+
		"proctime(), followed by its alias. Otherwise %s", problem, strings.Join(changing, " and "), changing[0], remedies)
}

// isRereadWhole reports whether --resnapshot replaces all that a job has read from a source.
func isRereadWhole(source any) bool {
	c := connectors.OfSource(source).Capture
	return c != nil && !c.ChangesOnly && !c.InsertsOnly
}

// starsOf returns plan.Relation.Stars. A * counts only if all columns of the table reach the result.
func (c *compiler) starsOf(q *query) (stars map[string][]string) {
	if q.binder == nil || !q.binder.HasStar { // a sink of late rows has no query of its own
		return nil
	}
	selected := map[*algebra.Table]map[int]bool{}
	for _, o := range q.bound.Outputs {
		t, index := q.bound.Node.Origin(o.Column)
		if selected[t] == nil {
			selected[t] = map[int]bool{}
		}
		selected[t][index] = true
	}
	for t, columns := range selected {
		source := c.sources[t]
		if source == nil || !source.isOpen || !isRereadWhole(source.input) || len(columns) < t.Schema.NumFields() {
			continue
		}
		name := source.name
		if i := slices.IndexFunc(c.results, func(r *result) bool { return r.query == q }); i >= 0 {
			name = cmp.Or(c.results[i].Shares[t.ID], name)
		}
		if stars == nil {
			stars = map[string][]string{}
		}
		for _, f := range source.described.Fields() {
			stars[name] = append(stars[name], f.Name)
		}
	}
	return stars
}

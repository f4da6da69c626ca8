package sqljob

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// catalog is the binder.Catalog of one revision.
type catalog struct {
	*compiler
	revision  int
	follows   map[string]int // as in plan.Query
	within    *relation      // the plain view whose names are being bound; nil outside a plain view
	now       time.Time      // as in binder.Env
	columnsOf *tableSource   // the table whose computed columns are being bound, or nil
}

// maxInlined ends the recursion of a view that reads itself.
const maxInlined = 1000

// Relation implements binder.Catalog.
func (c catalog) Relation(name []parser.Ident) (binder.Entry, error) {
	r, err := c.lookup(name)
	if err != nil {
		return binder.Entry{}, err
	}
	if err := c.checkMayRead(r); err != nil {
		return binder.Entry{}, err
	}
	if r.isMaterialized() {
		return c.entryOf(r)
	}
	if err := c.checkSecret(r.kind(), r.name, r.secret); err != nil {
		return binder.Entry{}, err
	}
	entry, err := c.entryOf(r)
	if source := c.sources[entry.Table]; err == nil && source != nil {
		err = c.checkSecret(r.kind(), r.name, source.secret)
	}
	if err == nil && c.author().client.IsFromClient() {
		entry = c.withNamesOf(c.author().edition(), entry)
	}
	return entry, err
}

func (c catalog) entryOf(r *relation) (_ binder.Entry, err error) {
	if r.view != nil && !r.view.Materialized {
		if c.inlined++; c.inlined > maxInlined {
			return binder.Entry{}, fmt.Errorf("the view %q reads itself, or is read too often", r.name)
		}
		if c.clients.failed[r] {
			return binder.Entry{}, errReadsFailed(r)
		}
		c.within = r
		view := &binder.View{Source: r.text, Query: r.view.Query, Columns: r.view.Columns, Catalog: c}
		if r.client.IsFromClient() {
			view.Zone = cmp.Or(r.zone, "UTC")
		}
		return binder.Entry{View: view}, nil
	}
	if r.view != nil {
		if err := c.checkReadable(r); err != nil {
			return binder.Entry{}, err
		}
		t, err := c.viewTable(r)
		return binder.Entry{Table: t}, err
	}
	if r.stream != nil || (r.table != nil && r.table.IsTransient()) { // these cannot be read twice
		c.revision = 1
	}
	source := operatorName(r.name)
	if r.inserts != nil { // the sink has the table's name
		source += ".source"
	}
	c.revision = cmp.Or(c.follows[source], c.revision)
	key, ref := instance{r.name, c.revision}, r.follows
	if ref.View == "" && ref.Mirrored.Name == "" {
		ref.Table = r.name
	}
	switch {
	case c.tables[key] != nil:
	case r.stream != nil:
		c.tables[key], err = c.streamTable(r)
	default:
		if !r.isDestination() {
			err = r.table.CheckReadOnly()
		}
		if err == nil {
			c.tables[key], err = c.sourceTable(source, r.source, r.table, ref)
		}
		if err == nil {
			c.sources[c.tables[key]].relation = r
		}
	}
	entry := binder.Entry{Table: c.tables[key]}
	if source := c.sources[entry.Table]; source != nil {
		entry.Excluded = source.excluded
	}
	return entry, err
}

// File implements binder.Catalog.
func (c catalog) File(file *parser.FileRef) (*algebra.Table, error) {
	url, err := c.script.grants.urlOf(file)
	if err != nil {
		return nil, err
	}
	r := c.binding[len(c.binding)-1]
	t, err := declared.File(c.script.connectors, r.text, parser.Span{Start: r.offset}, url, nil)
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("%s.%.6s", operatorName(fileName(t)), plan.Hash(url))
	c.revision = cmp.Or(c.follows[name], c.revision)
	key := instance{"'" + url, c.revision}
	if c.tables[key] == nil {
		if c.tables[key], err = c.sourceTable(name, r.source, t, plan.TableName{File: plan.Hash(url)}); err != nil {
			return nil, err
		}
	}
	return c.tables[key], nil
}

// tableSource is the source of a table in one revision.
type tableSource struct {
	name, at  string        // of its operator
	table     string        // its name without the revision
	inferred  *arrow.Schema // see declared.Table.WithInferred; nil unless the table needs it
	input     connectors.Source
	reference plan.TableName
	described *arrow.Schema
	excluded  []plan.ExcludedColumn // the columns that a mirror withholds from described
	rows      *declared.Rows
	isOpen    bool   // its declaration lists no columns
	secret    string // of a function that its computed columns call; see secrets

	text        *source
	declaration *declared.Table
	relation    *relation // nil for a file that a query names
}

func (s *tableSource) node() *plan.Node {
	caps := s.input.Capabilities()
	spec := &plan.SourceSpec{Table: s.table, Identity: caps.Location, Supplied: caps.Supplied}
	n := &plan.Node{Name: s.name, Kind: plan.KindSource, Source: spec, Impl: s.input, At: s.at}
	if s.reference.Mirrored.Name != "" {
		n.Mirror = &s.reference.Mirrored
	}
	return n
}

// connector returns the reference by which a worker finds the source's connector.
func (s *tableSource) connector() plan.Connector {
	connector := plan.Connector{TableName: s.reference}
	if s.inferred != nil {
		connector.Inferred = schemacodec.Encode(s.inferred)
	}
	return connector
}

// definition returns a column of the table in terms of the connector's columns.
func (s *tableSource) definition(column string) (e plan.Expr) {
	if i := plan.IndexOfName(s.rows.Columns, column); i >= 0 {
		return s.rows.Columns[i]
	}
	return e // proctime() has none
}

// isStoredIn reports whether the stored rows of a source suffice to compute some columns of the table. If extends
// is set, they may first gain the columns that they lack.
func (s *tableSource) isStoredIn(stored plan.StoredTable, columns []string, extends bool) bool {
	renamed := renamedColumns(stored.Source, s.described)
	for _, column := range columns {
		for _, name := range s.definition(column).Columns() {
			has, ok := stored.Columns.FieldsByName(name)
			if ok && slices.Contains(renamed, name) { // The stored values belong to another column.
				return false
			}
			if !ok && (!extends || stored.Source == nil) {
				return false
			}
			if !ok {
				has, ok = stored.Source.FieldsByName(name) // or else it has been added to the table since
			}
			needs, _ := s.described.FieldsByName(name)
			if ok && types.ArrowName(has[0].Type) != types.ArrowName(needs[0].Type) {
				return false
			}
		}
	}
	return true
}

// sourceName returns the name of the source from which a revision reads a table.
func sourceName(table string, revision int) string {
	if revision > 1 {
		return fmt.Sprint(table, ".", revision)
	}
	return table
}

func (c catalog) sourceTable(name string, src *source, t *declared.Table, ref plan.TableName) (*algebra.Table, error) {
	declaration, err := c.script.sourceOf(t, ref)
	if err != nil {
		return nil, err
	}
	s := &tableSource{name: sourceName(name, c.revision), table: name, at: src.place(t.Tree.Start),
		input: declaration.Input, reference: ref, isOpen: t.Columns == nil, text: src, declaration: t}
	if t.NeedsInference() {
		if s.inferred, err = c.InferredColumnsOf(s.node()); err != nil {
			return nil, err
		}
		t = t.WithInferred(s.inferred)
		if declaration, err = c.script.sourceOf(t, ref); err != nil {
			return nil, err
		}
		s.input = declaration.Input
	}
	if s.described, err = c.ColumnsOf(s.node(), plan.Hash(fmt.Sprint(t.Columns))); err != nil {
		return nil, err
	}
	s.excluded = c.recordExcluded(s)
	c.columnsOf = s
	bind := declaration.Bind
	if c.revision <= c.Earlier.Revision && planner.IsRereadWhole(s.input) {
		bind = declaration.BindRemaining
	}
	if s.rows, err = bind(s.described, binder.Env{Catalog: c, Zone: src.zone, KeepsUTC: c.keepsUTC}); err != nil {
		return nil, err
	}
	table := &s.rows.Table
	table.ID = plan.Hash(t.Name, s.node().Source.Identity, s.rows.Time, s.rows.Checks)
	if s.rows.IDs.Column != "" { // another retention keeps the state
		table.ID = plan.Hash(table.ID, s.rows.IDs.Column)
	}
	table.ColumnID = func(column string) string { return plan.Hash(column, s.definition(column)) }
	table.IsStoredByKey = table.Changing && table.Key != nil && s.rows.Options.History == ""
	table.RejectsRecords = !table.Changing && s.rows.Options.History == ""
	table.Shareable, c.sources[table] = true, s
	return table, nil
}

// viewTable returns a materialized view as a table, which is the same in all revisions.
func (c *compiler) viewTable(r *relation) (*algebra.Table, error) {
	v, err := c.view(r)
	if err != nil {
		return nil, err
	}
	if v.table != nil {
		return v.table, nil
	}
	t, storedAs := c.tableFor(v.computed), map[string]string{}
	t.Name, t.ID, t.Schema, t.Shareable = r.name, v.Prefix, v.schema, true
	var names []string
	for k, o := range v.published {
		names = append(names, v.schema.Field(k).Name)
		storedAs[names[k]] = o.Name
	}
	t.StoredNames = storedAs
	t.Collation = v.traits.Collation
	t.JSONCollations = v.traits.JSONCollations
	t.EventTime, t.TimeColumns = timeColumns(c.TypeOf(v.computed).EventTime, names, storedAs)
	v.table, c.viewTables[t] = t, v
	return t, nil
}

func (c catalog) streamTable(r *relation) (*algebra.Table, error) {
	rows := c.Built(r.stream.Node())
	if rows == nil {
		return nil, errors.New("the table must be added before the statements that read it")
	}
	t := c.tableFor(rows)
	t.Name, t.ID = r.name, plan.Hash(r.name)
	c.streams[t] = rows
	return t, nil
}

// tableFor returns the rows of a node as a table without a name.
func (c *compiler) tableFor(rows *plan.Node) *algebra.Table {
	typ := c.TypeOf(rows)
	t := &algebra.Table{Schema: typ.Columns, Changing: typ.Changelog}
	if typ.Timed && len(typ.Time) > 0 {
		t.EventTime = typ.Time[0]
	}
	return t
}

// timeColumns returns the first column of a view that is its event time, and all columns that bound the event time.
func timeColumns(t eventtime.Trait, names []string, storedAs map[string]string) (eventTime string, all []string) {
	for _, name := range names {
		if eventTime == "" && t.Equals(storedAs[name]) {
			eventTime = name
		}
		if t.Bounds(storedAs[name]) {
			all = append(all, name)
		}
	}
	return eventTime, all
}

// mention is a table, view or file that the text of a query names.
type mention struct {
	relation *relation      // nil for a file
	table    *algebra.Table // nil for a plain view
}

// mentionRecorder is a catalog that fills in query.mentions and query.resolved. Unlike a walk of the syntax tree, it
// never mistakes the name of a WITH query for a table.
type mentionRecorder struct {
	catalog
	q *query
}

// Relation implements binder.Catalog.
func (m mentionRecorder) Relation(name []parser.Ident) (binder.Entry, error) {
	last := name[len(name)-1]
	return m.resolve(name, m.within == nil && m.q.spells(last.Span, last.Name))
}

// resolve looks up a name. For isMentioned, see plan.BoundName.
func (m mentionRecorder) resolve(name []parser.Ident, isMentioned bool) (binder.Entry, error) {
	target, _ := m.targetOf(name) // Relation reports the error.
	if view := m.databases().View(target); view != nil {
		m.q.hasOtherInputs = true
		return binder.Entry{View: view}, nil
	}
	entry, err := m.catalog.Relation(name)
	entry.Choose = m.originalColumns(parser.Spelling(name), target)
	listed, _ := m.listings().MirrorOf(target.Mirror).Table(target.Schema, target.Name)
	entry.HasChildren = listed.HasChildren
	m.q.resolved = append(m.q.resolved, entry.Table)
	l := lookup{IsMentioned: isMentioned, table: entry.Table}
	if m.within != nil {
		l.Within = m.within.name
	}
	if entry.View != nil {
		inner := entry.View.Catalog.(catalog)
		l.view = inner.within
		entry.View.Catalog = mentionRecorder{inner, m.q}
	}
	m.q.noteLookup(name, l)
	m.q.hasOtherInputs = m.q.hasOtherInputs || err != nil
	if err != nil || !isMentioned {
		return entry, err
	}
	r, err := m.lookup(name)
	m.q.mentions = append(m.q.mentions, mention{r, entry.Table})
	return entry, err
}

// File implements binder.Catalog.
func (m mentionRecorder) File(file *parser.FileRef) (*algebra.Table, error) {
	t, err := m.catalog.File(file)
	m.q.resolved, m.q.hasOtherInputs = append(m.q.resolved, t), true
	if err == nil && m.q.spells(file.Span, "'") { // the URL itself may come from a parameter
		m.q.mentions = append(m.q.mentions, mention{table: t})
	}
	return t, err
}

// spells reports whether the query of r has a word at a position. The binder also resolves the
// names inside the plain views that it inlines, which may come from another text of a Go program.
func (r *relation) spells(at parser.Span, word string) bool {
	covers := func(s parser.Span) bool { return s.Start <= at.Start && at.End <= s.End }
	inView := r.view != nil && covers(r.view.Span)
	inInsert := slices.ContainsFunc(r.inserts, func(s *parser.Insert) bool { return covers(s.Span) })
	fold := func(s string) string { return strings.ToLower(strings.ReplaceAll(s, `"`, "")) }
	return (inView || inInsert) && strings.Contains(fold(at.In(r.text)), fold(word))
}

// planRelation returns the entry of plan.Plan.Relations with a name, and adds it if there is none.
func (c *compiler) planRelation(kind plan.RelationKind, name string) *plan.Relation {
	id := kind.ID(name)
	if c.relations[id] == nil {
		c.relations[id] = &plan.Relation{ID: id, Kind: kind, Name: name}
		c.Plan.Relations = append(c.Plan.Relations, c.relations[id])
	}
	return c.relations[id]
}

// tableRelation is planRelation for the table to which a reference leads.
func (c *compiler) tableRelation(ref plan.TableName) *plan.Relation {
	switch {
	case ref.File != "":
		r := c.planRelation(plan.TableRelation, ref.File)
		r.Name = "" // its URL may hold secrets
		return r
	case ref.Mirrored.Name != "":
		return c.planRelation(plan.TableRelation, ref.Mirrored.Name+"."+ref.Mirrored.Schema+"."+ref.Mirrored.Table)
	case ref.View != "":
		return c.planRelation(plan.TableRelation, ref.Job+"."+ref.View)
	}
	return c.planRelation(plan.TableRelation, ref.Table)
}

// describeQuery adds a view or a sink to the plan's relations, with all that it reads.
func (c *compiler) describeQuery(kind plan.RelationKind, q *result, nodes ...string) {
	r := c.planRelation(kind, q.name)
	r.SQL, r.Columns, r.Nodes = q.definition, planner.PlanColumns(q.schema), nodes
	if kind != plan.PlainViewRelation { // the statements that read it decide which columns they need
		r.Stars = c.starsOf(q)
		r.NameWarning = q.nameWarning
	}
	for _, m := range q.mentions {
		id := c.describeMention(m, q.revision)
		if len(c.script.streams) == 0 && !slices.Contains(r.Reads, id) {
			r.Reads = append(r.Reads, id)
		}
	}
}

// describeMention returns the ID of a relation that a query reads, or "" for a stream of the
// program.
func (c *compiler) describeMention(m mention, revision int) string {
	switch source := c.sources[m.table]; {
	case source != nil:
		r := c.tableRelation(source.reference)
		if m.table.Schema.NumFields() > len(r.Columns) { // a later revision may know more columns
			r.Columns = planner.PlanColumns(m.table.Schema)
		}
		if m.relation != nil {
			r.SQL = m.relation.definition
		} else {
			r.File = fileName(source.declaration)
		}
		return r.ID
	case m.relation.stream != nil:
		return ""
	case m.relation.isMaterialized():
		return plan.MaterializedRelation.ID(m.relation.name)
	case m.relation.client.IsPlainView(): // see describePlainViews
		return plan.PlainViewRelation.ID(m.relation.name)
	}
	r := c.planRelation(plan.PlainViewRelation, m.relation.name)
	if r.SQL == "" {
		r.SQL = m.relation.definition
		// A view that repeats a column name can be read, but not bound on its own.
		if q, err := c.bind(m.relation, revision, nil); err == nil {
			c.describeQuery(plan.PlainViewRelation, &result{query: q})
		}
	}
	return r.ID
}

// originsOf traces the columns of a view to captured tables, also through other views.
func (c *compiler) originsOf(q *result) map[string]plan.ColumnOrigin {
	indexed := map[string]string{}
	for _, a := range q.Arrangements() {
		indexed[a.Table] = provider{c, q.query}.sourceOf(a)
	}
	origins := map[string]plan.ColumnOrigin{}
	for k, o := range q.origins {
		if o.table == nil {
			continue
		}
		if origin, ok := c.originOf(q, o.table, o.table.Schema.Field(o.index).Name, indexed); ok {
			origins[q.schema.Field(k).Name] = origin
		}
	}
	return origins
}

// originOf traces a column of a table that q reads. indexed has the sources that feed the indexes
// of q, by the ID of their table. These may belong to an earlier revision.
func (c *compiler) originOf(q *result, t *algebra.Table, column string,
	indexed map[string]string) (origin plan.ColumnOrigin, ok bool) {
	if v := c.viewTables[t]; v != nil {
		origin, ok = c.planRelation(plan.MaterializedRelation, v.name).Origins[column]
		return origin, ok
	}
	source := c.sources[t]
	if source == nil {
		return origin, false
	}
	value := source.definition(column)
	origin = plan.ColumnOrigin{Source: source.name, Column: value.Column}
	if c.backfills(q, t) {
		origin.Source = q.Shares[t.ID]
	}
	origin.Source = cmp.Or(indexed[t.ID], origin.Source)
	_, isCaptured := connectors.AsCapture(source.input)
	return origin, isCaptured && value.Op == plan.OpCol && source.rows.Options.History == ""
}

package verify

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/rowhash"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
	"github.com/sabot-stream/sabot/internal/plan/outline"
)

// viewQuery is the definition of a view, down to its tables. It resolves no names, but follows the
// bindings that the job has stored.
type viewQuery struct {
	plan, outline *plan.Plan
	root          *plan.Relation
	node          *plan.Node

	relations   map[plan.Target]*relation
	views       []*relation // in dependency order, so the root is last
	tables      []rowhash.QueriedTable
	functions   map[string]*function       // by ID, or by text if the script defines it
	called      []string                   // the names in all calls
	builtIn     map[string]rowhash.BuiltIn // those of them that PostgreSQL has
	renamedRows []plan.RenamedRow          // of all views
	// doubt says why the view may differ from the database's result although both are right. It may be empty.
	doubt string
}

// relation is a table or a view of a viewQuery.
type relation struct {
	name   string
	index  int              // into viewQuery.tables or views
	listed plan.MirrorTable // has the current and former names of its columns, if the database defines it

	query   *parser.Query // nil for a table
	text    string
	columns []string // that its statement lists
	clock   time.Duration
	edition plan.Edition
	isPlain bool // it is the plain view of a client
	bound   map[plan.NameList]plan.Target
	inputs  map[plan.NameList][]string // as in plan.Client.Inputs

	path       []string                    // in which to look for the database's functions
	definition connectors.Definition       // zero unless the database defines it
	calls      map[parser.Expr][]*function // the users' functions that each call may mean
}

func incomparable(format string, args ...any) error {
	return fmt.Errorf("%w: %s", rowhash.ErrIncomparable, fmt.Sprintf(format, args...))
}

// newViewQuery returns the query of the view at a target. The root describes its result, and may be nil.
func newViewQuery(p, outline *plan.Plan, root *plan.Relation, target plan.Target) (_ *viewQuery, err error) {
	if root == nil || len(root.Nodes) == 0 {
		return nil, incomparable("it is not written in SQL")
	}
	q := &viewQuery{plan: p, outline: outline, root: root, node: p.Node(root.Nodes[0])}
	q.relations, q.functions = map[plan.Target]*relation{}, map[string]*function{}
	if target.Mirror != "" { // describeOwn finds those of the job's own views.
		q.renamedRows = slices.Clone(root.RenamedRows)
	}
	readsTable := false
	p.WalkUpstream(q.node, func(n *plan.Node) bool {
		switch {
		case n.TTL > 0:
			err = incomparable("it forgets rows after its state_ttl")
		case n.Source == nil || n.Source.Constant:
		case n.Source.Capture == nil || n.Source.History != "":
			err = incomparable("it reads %s, which is not a captured table", n.TableName())
		default:
			readsTable = true
		}
		return true
	})
	if err == nil && readsTable {
		err = q.add(target, root.Clock)
	}
	if err == nil && len(q.tables) == 0 {
		err = incomparable("it reads no table")
	}
	return q, err
}

// mirroredTables returns the sources of the mirrors' tables that the query reads, as in plan.MirrorTable.
func (q *viewQuery) mirroredTables() (sources []string) {
	for _, r := range q.relations {
		if r.listed.Source != "" {
			sources = append(sources, r.listed.Source)
		}
	}
	slices.Sort(sources)
	return sources
}

// inputRows estimates the rows that the database reads for the query, from the job's copies of its tables.
func (q *viewQuery) inputRows(manifest *pb.Manifest) (rows int64) {
	sizes := checkpoint.TableSizes(manifest)
	q.plan.WalkUpstream(q.node, func(n *plan.Node) bool {
		if n.Normalize != nil {
			rows += sizes[n.Name].Rows
		}
		return true
	})
	return rows
}

// add adds a relation after all that it reads. A plain view has the clock of its first reader.
func (q *viewQuery) add(target plan.Target, clock time.Duration) error {
	if q.relations[target] != nil {
		return nil
	}
	r := &relation{name: target.Name, clock: clock, edition: plan.CurrentNames}
	q.relations[target] = r
	var err error
	switch {
	case target.Job != "":
		err = incomparable("it reads a view of job %s", target.Job)
	case target.Mirror != "":
		err = q.describeMirrored(r, target)
	default:
		err = q.describeOwn(r)
	}
	if err != nil || r.query == nil {
		return err
	}
	for _, t := range parser.NodesOf[*parser.TypeName](r.query) {
		q.resolveType(t, r.edition, 0)
	}
	if err := q.addCalls(r); err != nil {
		return err
	}
	for _, ref := range parser.TablesOf(r.query) {
		spelling, last := parser.Spelling(ref.Name), ref.Name[len(ref.Name)-1].Normalized()
		if target.Mirror != "" { // The database writes each name with its schema.
			r.bound[spelling] = plan.Target{Mirror: target.Mirror, Schema: ref.Name[0].Normalized(), Name: last}
		} else if _, ok := r.bound[spelling]; !ok { // A script has no bindings for its own relations.
			r.bound[spelling] = plan.Target{Name: last}
		}
		if err := q.add(r.bound[spelling], r.clock); err != nil {
			return err
		}
	}
	r.index = len(q.views)
	q.views = append(q.views, r)
	return nil
}

// maxDomainDepth ends the search for the base of a domain, which may seem to be the domain itself if their names
// differ only in case.
const maxDomainDepth = 16

// resolveType gives an enum its current schema and spelling, and a domain its base, if only one type can be meant.
func (q *viewQuery) resolveType(t *parser.TypeName, edition plan.Edition, depth int) {
	_, err := t.Type()
	isBuiltIn := err == nil && t.Schema == ""
	if isBuiltIn || t.Defined != nil || t.Children != nil || depth > maxDomainDepth {
		return
	}
	for _, s := range q.plan.Script {
		if t.Schema == "" && mayDefine(s, t.Name) && q.resolveDomain(t, s.Text, depth) {
			return
		}
	}
	var found []plan.MirrorDefinition
	for _, m := range q.plan.Mirrors {
		for _, d := range m.Definitions {
			schema, name := d.Formerly.In(edition, d.Schema, d.Name)
			isType := d.Kind == connectors.EnumDefinition || d.Kind == connectors.DomainDefinition
			if isType && strings.EqualFold(name, t.Name) && (t.Schema == "" || strings.EqualFold(schema, t.Schema)) {
				found = append(found, d)
			}
		}
	}
	if len(found) != 1 {
		return
	}
	t.Schema, t.Name = found[0].Schema, found[0].Name
	if enum := found[0].Enum(); enum != nil {
		t.Defined = &parser.UserType{Type: enum}
	} else {
		q.resolveDomain(t, found[0].SQL, depth) // The connector refuses a type that is left as it is.
	}
}

// resolveDomain reports whether a statement creates the domain t, and if so gives t its base.
func (q *viewQuery) resolveDomain(t *parser.TypeName, text string, depth int) bool {
	statements, _ := parser.ParseScript(text)
	for _, s := range statements {
		domain, ok := s.(*parser.CreateType)
		if !ok || domain.Base == nil || !strings.EqualFold(domain.Name[len(domain.Name)-1].Name, t.Name) {
			continue
		}
		for _, part := range parser.NodesOf[*parser.TypeName](domain.Base) {
			q.resolveType(part, plan.CurrentNames, depth+1)
		}
		t.Defined = parser.DomainOver(domain.Base)
		return true
	}
	return false
}

func (q *viewQuery) describeMirrored(r *relation, target plan.Target) error {
	listing := q.plan.MirrorOf(target.Mirror)
	d, isView := listing.ViewBehind(target.Schema, target.Name) // The job reads the view instead of its table.
	if !isView {
		d, isView = listing.View(target.Schema, target.Name)
	}
	if isView {
		r.listed, r.columns, r.bound = d.AsTable(), d.Columns, map[plan.NameList]plan.Target{}
		r.definition = d.Definition
		return r.parse(d.SQL)
	}
	t, ok := listing.Table(target.Schema, target.Name)
	if !ok || t.Suspect != nil {
		return fmt.Errorf("the job cannot read %s.%s", target.Schema, target.Name)
	}
	r.listed = t
	for i, typ := range t.Types {
		q.noteType(t.Columns[i], typ)
	}
	// Job.Tables has checked that the outline has the mirror.
	return q.addTable(r, q.outline.Node(target.Mirror).Impl.(*mirror.Mirror).SourceOf(t, plan.MirrorQuery))
}

// noteType doubts the result if a query so far names a column whose operators are not in pg_catalog.
func (q *viewQuery) noteType(column, typ string) {
	if !strings.Contains(typ, "citext") {
		return
	}
	for _, r := range q.relations {
		if strings.Contains(r.text, column) {
			q.doubt = "the database has compared the citext column " + column + " as text"
		}
	}
}

func (q *viewQuery) describeOwn(r *relation) error {
	stored := q.plan.Relation(plan.MaterializedRelation.ID(r.name))
	if stored != nil {
		r.clock = stored.Clock
		q.noteZones(r, stored)
		q.renamedRows = append(q.renamedRows, stored.RenamedRows...)
	}
	r.path = q.plan.Defaults().SearchPath
	for _, s := range q.plan.Script {
		if s.IsFromClient() && s.Client.View == r.name && s.Query != "" {
			r.edition, r.bound = s.Client.Edition, q.plan.TargetsOf(s.Client)
			r.isPlain, r.path = s.IsPlainView(), slices.Concat(s.Client.Path.Names(), r.path)
			r.inputs = s.Client.Inputs.ByInput()
			return r.parse(s.Text)
		}
	}
	view := cmp.Or(stored, q.plan.Relation(plan.PlainViewRelation.ID(r.name)))
	if view == nil {
		return q.describeDeclared(r)
	}
	if strings.Contains(view.SQL, "${") {
		return fmt.Errorf("the view %s has a ${NAME}, whose value must not reach the database's log", r.name)
	}
	r.bound = q.plan.Bound.Targets()
	return r.parse(view.SQL)
}

// noteZones doubts the result if a materialized view needs another time zone than the root's. The database
// runs the whole query in that one.
func (q *viewQuery) noteZones(r *relation, view *plan.Relation) {
	switch {
	case view.Zones.HasForeignLiterals:
		q.doubt = "the view " + r.name + " has a timestamp without an offset that was written in another time zone"
	case view.Zones.Matters && cmp.Or(view.Zone, "UTC") != cmp.Or(q.root.Zone, "UTC"):
		q.doubt = "it reads the view " + r.name + ", which has another time zone"
	}
}

// describeDeclared describes a table of the script.
func (q *viewQuery) describeDeclared(r *relation) error {
	table := cmp.Or(q.plan.Relation(plan.TableRelation.ID(r.name)), &plan.Relation{})
	for _, c := range table.Columns {
		r.listed.Columns = append(r.listed.Columns, c.Name)
		q.noteType(c.Name, c.Type)
	}
	for _, name := range table.Nodes {
		if n := q.plan.Node(name); n != nil && n.Source != nil {
			connector, err := outline.ConnectorOf(q.outline.Nodes, q.plan, n)
			if err != nil {
				return fmt.Errorf("table %s: %w", r.name, err)
			}
			return q.addTable(r, connector)
		}
	}
	return incomparable("it names %s, which the job does not capture", r.name)
}

func (q *viewQuery) addTable(r *relation, connector any) error {
	source, ok := connector.(rowhash.QuerySource)
	if !ok {
		return incomparable("it reads %s, which is not in PostgreSQL", r.name)
	}
	r.index = len(q.tables)
	q.tables = append(q.tables, rowhash.QueriedTable{Source: source, Columns: r.listed.Columns})
	return nil
}

// parse takes a query, or the statement of a view.
func (r *relation) parse(text string) error {
	r.text = text
	statements, err := parser.ParseScript(text)
	for _, s := range statements {
		switch tree := s.(type) {
		case *parser.Query:
			r.query = tree
		case *parser.CreateView:
			r.query = tree.Query
			for _, column := range tree.Columns {
				r.columns = append(r.columns, column.Normalized())
			}
		}
	}
	if r.query == nil {
		return fmt.Errorf("the view %s: %w", r.name, cmp.Or(err, errors.New("the job has not stored its query")))
	}
	return nil
}

// restate returns the query for the database, as of a time. Each view becomes a WITH query, so the result
// depends on nothing that the job has computed.
func (q *viewQuery) restate(db rowhash.Querier, now time.Time, reading parser.Reading) (out restatedQuery, _ error) {
	if !q.root.IsDefaultZone {
		out.Zone = cmp.Or(q.root.Zone, "UTC")
	}
	rows, err := q.wholeRows(db)
	if err != nil {
		return out, err
	}
	var definitions, columns []string
	for _, r := range q.views {
		restated, err := parser.Restate(r.text, r.query, names{q, db, r}, clockSQL(now, r.clock), rows[r], reading)
		if err != nil {
			return out, fmt.Errorf("in the view %s: %w", r.name, err)
		}
		name := r.alias()
		if r.columns != nil {
			name += " (" + quoteAll(r.columns) + ")"
		}
		definitions = append(definitions, fmt.Sprintf("%s as (%s)", name, restated.SQL))
		out.Calls = append(out.Calls, restated.Calls...)
		out.Fields = append(out.Fields, restated.Fields...)
		out.Types = append(out.Types, restated.Types...)
		for _, id := range restated.Functions {
			out.Functions = append(out.Functions, q.functions[id].definition)
		}
		out.ties = cmp.Or(out.ties, restated.Ties)
		out.hasOpenOrder = out.hasOpenOrder || restated.HasOpenOrder
	}
	for _, c := range q.root.Columns { // In the database, a * also has the columns that are newer than the view.
		columns = append(columns, c.Name)
	}
	out.SQL = fmt.Sprintf("with %s select %s from %s", strings.Join(definitions, ", "), quoteAll(columns),
		q.views[len(q.views)-1].alias())
	return out, nil
}

// restatedQuery is a query with the choices that it leaves open, as in parser.Restated.
type restatedQuery struct {
	rowhash.Query
	ties         string
	hasOpenOrder bool
}

// clockSQL returns the value of now() in a view whose clock advances in steps. Whole days begin at local midnight.
func clockSQL(now time.Time, step time.Duration) string {
	sql := fmt.Sprintf("timestamptz '%s'", now.UTC().Format(time.RFC3339Nano))
	if step == 0 {
		return sql
	}
	if step%(24*time.Hour) == 0 {
		sql += "::timestamp"
	}
	return fmt.Sprintf("date_bin('%d microseconds', %s, 'epoch')::timestamptz", step.Microseconds(), sql)
}

// inputSQL returns the item of FROM for a name in a view.
func (q *viewQuery) inputSQL(db rowhash.Querier, view *relation, name plan.NameList) string {
	input := q.relations[view.bound[name]]
	current := input.listed.Columns
	if current == nil {
		current = q.plan.ColumnNames(view.bound[name])
	}
	isLost := func(column string) bool { return !slices.Contains(current, column) }
	original := slices.DeleteFunc(slices.Clone(view.inputs[name]), isLost)
	if len(original) == 0 || slices.Equal(original, current) {
		return input.sql(db, view)
	}
	return fmt.Sprintf("(select %s from %s t)", quoteAll(original), input.sql(db, view))
}

func (r *relation) alias() string { return fmt.Sprintf(`"sabot %d"`, r.index) }

// sql returns an item of FROM with the columns that a view sees.
func (r *relation) sql(db rowhash.Querier, reader *relation) string {
	names := r.listed.ColumnsIn(reader.edition, r.listed.Columns)
	if reader.isPlain || r.query != nil {
		names = clientview.OriginalColumns(r.listed, reader.edition, r.listed.Columns)
	}
	if r.query == nil {
		return withExcluded(db.TableSQL(r.index, names), names, excludedIn(r.listed, reader.edition))
	}
	if slices.Equal(names, r.listed.Columns) {
		return r.alias()
	}
	var items []string
	for i, name := range names {
		if name != "" {
			items = append(items, parser.QuoteName(r.listed.Columns[i])+" as "+parser.QuoteName(name))
		}
	}
	return fmt.Sprintf("(select %s from %s)", strings.Join(items, ", "), r.alias())
}

func quoteAll(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = parser.QuoteName(name)
	}
	return strings.Join(quoted, ", ")
}

package sqljob

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// The keys of decisions.
const (
	newestKey    = "sql generation"
	resultKey    = "sql result "    // and the name of a view or table: its statement
	copyKey      = "sql copy "      // and a generation and the name of a view: the statement of its copy
	columnsKey   = "sql columns "   // and the name of a source
	inferredKey  = "sql inferred "  // and the name of a source with * among its columns: those of its input
	mergedKey    = "sql merged "    // and the name of a source or a lookup: the same, for a worker
	sourceKey    = "sql source "    // and the name of a source: the ID of its table
	replaysKey   = "sql replays "   // and the prefix of a view: set if its rows follow from the state of an aggregation
	connectorKey = "sql connector " // and the name of a source or a lookup: a reference
)

// statement is what a job has decided for a result. It is stored as JSON, and stays the same for as long
// as the text computes the same rows.
type statement struct {
	Generation int
	Prefix     string // of its operators
	IsView     bool   `json:",omitzero"`
	Rows       string // as in algebra.Identity
	Outputs    []output
	EventTime  string `json:",omitzero"` // the name of the output that is the event time of its rows
	// Shares names the sources of earlier generations whose stored rows it reads, by the ID of their table.
	Shares map[string]string `json:",omitzero"`
	// Follows is set for an INSERT that an edit has added with begin = 'now'. It has the
	// generations whose rows the INSERT has joined at their current positions, by
	// compiler.inputKey.
	Follows map[string]int `json:",omitzero"`
	Plan    algebra.Stored

	Aggregates algebra.Aggregates `json:",omitzero"`
	Revision   int                `json:",omitzero"` // counts the edits that have derived other outputs from them
}

// output is a column that the operators of a statement compute.
type output struct {
	algebra.Value
	Column string // in the plan
	Name   string // the name that it had at first, under which a view stores it
}

// query is the current text of a result, bound in some generation.
type query struct {
	*relation
	generation int
	binder     *binder.Binder
	bound      binder.Relation
	identity   algebra.Identity
	schema     *arrow.Schema
	tables     map[string]*algebra.Table // by ID
	mentions   []mention
}

// result is a query with the statement that computes it.
type result struct {
	*query
	*statement
	published []output // for each column of the query
	isCopy    bool     // it computes a view again, for the statements of another generation
}

// role says how an edit affects a result.
type role struct {
	// continues is set if the result must not read its input again, because it would repeat rows that it
	// has appended. An edit then keeps its generation.
	continues bool
	beginsNow bool     // as in declared.Sink
	key       []string // of a sink that holds exactly the result's rows
}

// decide returns the statement of a result. The earlier one stays if it computes the same rows. Otherwise
// the result starts over in a new generation, unless it continues.
func (c *compiler) decide(r *relation, as role) (*result, error) {
	earlier, err := c.earlier(resultKey + r.name)
	if err != nil {
		return nil, err
	}
	if earlier == nil && r.isMaterialized() {
		if renamed, err := c.findRenamed(r); renamed != nil || err != nil {
			return renamed, err
		}
	}
	if earlier != nil && !slices.Contains(c.Obsolete, resultKey+r.name) {
		q, err := catalog{c, earlier.Generation, earlier.Follows}.bindQuery(r, as.key)
		if err != nil && as.continues {
			return nil, err
		}
		if err == nil {
			if kept := c.keep(earlier, q, as); kept != nil {
				return c.record(resultKey+r.name, kept), nil
			}
			if derived := c.derive(earlier, q); derived != nil {
				return c.record(resultKey+r.name, derived), nil
			}
		}
		if as.continues { // it reads its tables where it did before
			return c.record(resultKey+r.name, c.plan(&result{query: q}, earlier)), nil
		}
	}
	q, err := c.bind(r, c.newest+1, as.key)
	if err != nil {
		return nil, err
	}
	planned := c.plan(&result{query: q}, nil)
	if as.beginsNow && c.newest > 0 { // a new run has read nothing, so there is nothing to skip
		if planned, err = c.beginNow(planned); err != nil {
			return nil, err
		}
	}
	return c.record(resultKey+r.name, planned), nil
}

// findRenamed returns the result of a new view if it computes the rows of one that the script has lost.
func (c *compiler) findRenamed(r *relation) (*result, error) {
	for _, key := range slices.Sorted(maps.Keys(c.Earlier)) {
		name, isResult := strings.CutPrefix(key, resultKey)
		exists := func(other *relation) bool { return other.name == name && other.isMaterialized() }
		if !isResult || c.claimed[key] || slices.ContainsFunc(c.script.relations, exists) {
			continue
		}
		earlier, err := c.earlier(key)
		if err != nil {
			return nil, err
		}
		if !earlier.IsView {
			continue
		}
		if q, err := c.bind(r, earlier.Generation, nil); err == nil { // the caller reports an error
			if kept := c.keep(earlier, q, role{}); kept != nil {
				c.claimed[key] = true
				return c.record(resultKey+r.name, kept), nil
			}
		}
	}
	return nil, nil
}

// decideCopy returns the statement that computes a view again in another generation.
func (c *compiler) decideCopy(r *relation, generation int) (*result, error) {
	key := fmt.Sprint(copyKey, generation, " ", r.name)
	earlier, err := c.earlier(key)
	if err != nil {
		return nil, err
	}
	q, err := c.bind(r, generation, nil)
	if err != nil {
		return nil, err
	}
	if earlier != nil {
		if published, _ := earlier.match(q); published != nil {
			return c.record(key, &result{q, earlier, published, true}), nil
		}
	}
	return c.record(key, c.plan(&result{query: q, isCopy: true}, nil)), nil
}

// earlier returns the statement that the last checkpoint has under a key, or nil.
func (c *compiler) earlier(key string) (*statement, error) {
	if c.Earlier[key] == "" {
		return nil, nil
	}
	s := &statement{}
	if err := json.Unmarshal([]byte(c.Earlier[key]), s); err != nil {
		return nil, fmt.Errorf("decode the stored statement: %w", err)
	}
	return s, nil
}

// record stores the statement of a result. The result continues with the decoded copy, so that its first
// start builds the same operators as every later one.
func (c *compiler) record(key string, q *result) *result {
	encoded, err := json.Marshal(q.statement)
	if err == nil {
		q.statement = &statement{}
		err = json.Unmarshal(encoded, q.statement)
	}
	if err != nil {
		panic(fmt.Sprint("encode a statement: ", err))
	}
	newest, _ := strconv.Atoi(c.Decisions[newestKey])
	c.Decisions[newestKey] = strconv.Itoa(max(newest, c.newest, q.Generation))
	c.Decisions[key] = string(encoded)
	if !q.isCopy {
		c.results = append(c.results, q)
	}
	return q
}

// match returns the output for each column of a query, and the other outputs. It returns nil unless the
// statement computes all these columns, over the same rows.
func (s *statement) match(q *query) (published, dropped []output) {
	if s.Rows != q.identity.Rows || !s.fits(q.tables) {
		return nil, nil
	}
	for k, column := range q.identity.Columns {
		// Of several equal outputs, a column keeps its own.
		i := slices.IndexFunc(s.Outputs, func(o output) bool { return o.ID == column.ID && o.Name == q.schema.Field(k).Name })
		if i < 0 {
			i = slices.IndexFunc(s.Outputs, func(o output) bool { return o.ID == column.ID })
		}
		if i < 0 {
			return nil, nil
		}
		published = append(published, s.Outputs[i])
	}
	return published, slices.DeleteFunc(slices.Clone(s.Outputs), func(o output) bool { return slices.Contains(published, o) })
}

// fits reports whether the tables still have all columns that the plan reads, also for dropped outputs.
func (s *statement) fits(tables map[string]*algebra.Table) bool {
	for _, n := range s.Plan.Nodes {
		t := tables[n.TableID]
		if n.Op != algebra.ScanOp || n.Shared != nil || (t != nil && t.StoredNames != nil) { // a view keeps its stored columns
			continue
		}
		if t == nil {
			return false
		}
		for _, e := range n.Exprs {
			if f, ok := t.Schema.FieldsByName(e.Column); !ok || types.ArrowName(f[0].Type) != s.Plan.Types[e.Name] {
				return false
			}
		}
	}
	return true
}

// keep returns a query with its earlier statement, or nil if that does not compute it.
func (c *compiler) keep(earlier *statement, q *query, as role) *result {
	published, dropped := earlier.match(q)
	if published == nil || earlier.IsView != q.isMaterialized() || (len(dropped) > 0 && !c.mayHide(q, dropped)) {
		return nil
	}
	if !c.canBuild(q, earlier.Plan.Arrangements()) {
		return nil
	}
	for k, o := range published {
		if as.key != nil && o.Name != q.schema.Field(k).Name { // the published rows have the old columns
			return nil
		}
	}
	return &result{query: q, statement: earlier, published: published}
}

// mayHide reports whether a view should keep computing the columns that it has dropped. A value that fails
// would still omit its row.
func (c *compiler) mayHide(q *query, dropped []output) bool {
	return c.viewsStream(q) && !slices.ContainsFunc(dropped, func(o output) bool { return o.MayFail })
}

// viewsStream reports whether q is a view whose state is worth keeping even if it computes more than is needed.
// That holds if it reads a stream, whose old rows may be gone. A captured table may be about to lose a column.
func (c *compiler) viewsStream(q *query) bool {
	readsStream := false
	for _, t := range q.tables {
		if source := c.sources[t]; source != nil && t.Changing {
			return false
		} else if source != nil {
			readsStream = true
		}
	}
	return readsStream && q.isMaterialized()
}

// derive returns a view whose columns are computed from the aggregates that its earlier statement has, or nil
// if it needs others. The start then computes the view's rows from the state of the aggregation.
func (c *compiler) derive(earlier *statement, q *query) *result {
	hasSameRows := earlier.IsView && earlier.Rows == q.identity.Rows && earlier.fits(q.tables)
	if !hasSameRows || !c.viewsStream(q) || c.Earlier[replaysKey+earlier.Prefix] == "" {
		return nil
	}
	if !q.identity.Tolerates(earlier.Aggregates) {
		return nil
	}
	s := *earlier
	s.Revision++
	s.Outputs = slices.DeleteFunc(slices.Clone(s.Outputs), func(o output) bool {
		return o.MayFail && !slices.Contains(q.identity.Columns, o.Value)
	})
	var keep []string
	for _, o := range s.Outputs {
		if !slices.Contains(keep, o.Column) {
			keep = append(keep, o.Column)
		}
	}
	var added []algebra.Derived
	for k, value := range q.identity.Columns {
		if slices.ContainsFunc(s.Outputs, func(o output) bool { return o.ID == value.ID }) {
			continue
		}
		column := q.bound.Outputs[k].Column
		e, ok := q.identity.Derive(q.bound.Node, column, s.Aggregates)
		if !ok {
			return nil
		}
		name := fmt.Sprintf("%s.%d.%d", q.schema.Field(k).Name, s.Revision, k)
		added = append(added, algebra.Derived{Expr: e.As(name), Type: q.binder.Type(column)})
		s.Outputs = append(s.Outputs, output{value, name, name})
	}
	s.Plan = s.Plan.Extend(keep, added)
	return c.keep(&s, q, role{})
}

// plan gives a result a new statement. earlier is the statement that it continues, or nil.
func (c *compiler) plan(q *result, earlier *statement) *result {
	options := c.optionsFor(q.query)
	options.MustAppend = q.mustAppend
	if !q.isCopy && slices.Contains(c.script.rebuildable, q.relation) {
		options.Arrangements, options.HasCheckpoints = provider{c, q.query}, true
	}
	root := q.binder.Optimize(q.bound.Node, q.bound.Columns(), options)
	q.statement = &statement{
		Generation: q.generation,
		Prefix:     fmt.Sprintf("%.40s.%.6s", operatorName(q.name), algebra.Hash(q.identity, q.schema.String(), q.generation)),
		IsView:     q.isMaterialized(),
		Rows:       q.identity.Rows,
		Plan:       q.binder.Store(root),
		Aggregates: q.identity.StoredAggregates(root),
	}
	if earlier != nil {
		q.Shares, q.Follows = earlier.Shares, earlier.Follows
		if q.mustAppend { // another threshold for an alert must not cost the open windows
			q.Plan.InheritState(earlier.Plan, earlier.Prefix, q.tables)
		}
	} else {
		q.Shares = c.findShares(q, root)
	}
	losesTime := slices.ContainsFunc(algebra.Scans(root), func(n *algebra.Node) bool {
		return n.Table.EventTime != "" && c.backfills(q, n.Table)
	})
	for k, o := range q.bound.Outputs {
		q.Outputs = append(q.Outputs, output{q.identity.Columns[k], o.Column, o.Name})
		if q.EventTime == "" && !losesTime && isEventTime(root, o.Column) {
			q.EventTime = o.Name
		}
	}
	q.published = q.Outputs
	return q
}

func (c *compiler) optionsFor(q *query) algebra.Options {
	bytesOf := func(t *algebra.Table) int64 {
		if c.sources[t] == nil {
			return 0
		}
		return c.SourceBytes[c.sources[t].name]
	}
	return algebra.Options{DisabledRules: c.DisabledRules, Rows: estimateRows(q.tables, bytesOf)}
}

// needsTime reports whether a result needs the event times of a table, which stored rows lack.
func (q *result) needsTime(t *algebra.Table) bool {
	return t.EventTime != "" && (q.isCopy || q.Plan.UsesEventTime())
}

// backfills reports whether a result reads the stored rows of a table.
func (c *compiler) backfills(q *result, t *algebra.Table) bool {
	if v := c.viewTables[t]; v != nil {
		return v.Generation != q.Generation && !q.needsTime(t)
	}
	return q.Shares[t.ID] != ""
}

// findShares returns statement.Shares: the captured tables of which the job stores, or can store, all columns
// in use.
func (c *compiler) findShares(q *result, root *algebra.Node) (shares map[string]string) {
	// A captured stream could not wait for a table that first reads more columns from the same log.
	isCapturedStream := func(n *algebra.Node) bool {
		s := c.sources[n.Table]
		return s != nil && !n.Table.Changing && s.input.Capabilities().Capture != nil
	}
	if q.Plan.HasLookups() && slices.ContainsFunc(algebra.Scans(root), isCapturedStream) {
		return nil
	}
	used := map[*algebra.Table][]string{}
	for _, n := range algebra.Scans(root) {
		if c.sources[n.Table] != nil && n.Table.Changing && !q.needsTime(n.Table) {
			used[n.Table] = append(used[n.Table], algebra.ColumnsOf(n.Exprs...)...)
		}
	}
	for t, columns := range used {
		name := c.storedSource(t, columns)
		if name == "" {
			continue
		}
		if shares == nil {
			shares = map[string]string{}
		}
		shares[t.ID] = name
	}
	return shares
}

// storedSource returns a source of which the job stores, or can store, some columns of a captured table, or "".
func (c *compiler) storedSource(t *algebra.Table, columns []string) string {
	if c.sources[t] == nil || !t.Changing {
		return ""
	}
	extends := len(c.Resnapshot) == 0 // a start that reads tables again converts no stored rows
	for _, name := range slices.Sorted(maps.Keys(c.Stored)) {
		isSame := c.Earlier[sourceKey+name] == t.ID && !slices.Contains(c.Resnapshot, name)
		if isSame && c.sources[t].isStoredIn(c.Stored[name], columns, extends) {
			return name
		}
	}
	return ""
}

// isEventTime reports whether a column of n is a copy of the event time of its rows.
func isEventTime(n *algebra.Node, column string) bool {
	i := slices.IndexFunc(n.Exprs, func(e plan.Expr) bool { return e.Name == column && e.Op == plan.OpCol })
	switch n.Op {
	case algebra.ScanOp:
		return i >= 0 && n.Table.EventTime != "" && n.Exprs[i].Column == n.Table.EventTime
	case algebra.ProjectOp:
		return i >= 0 && isEventTime(n.Inputs[0], n.Exprs[i].Column)
	case algebra.LookupOp:
		return isEventTime(n.Inputs[0], column)
	case algebra.AggregateOp:
		w := n.Window
		return w != nil && w.Kind == plan.SessionWindow && w.Lateness == 0 && column == w.End
	case algebra.FilterOp, algebra.UnionOp, algebra.UnnestOp:
		return !slices.ContainsFunc(n.Inputs, func(in *algebra.Node) bool { return !isEventTime(in, column) })
	}
	return false
}

package sqljob

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/frontend"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
	"github.com/sabot-stream/sabot/sql/internal/binder"
	"github.com/sabot-stream/sabot/sql/internal/declared"
	"github.com/sabot-stream/sabot/sql/parser"
)

// compiler builds the operators of a script, for one expansion of its job.
type compiler struct {
	*sabot.Expansion
	script *Script
	newest int // the latest generation of the earlier decisions; 0 in a new run

	tables   map[instance]*algebra.Table
	meanings map[*algebra.Table]func(column string) any // what the digest of a scan depends on
	sources  map[*algebra.Table]string                  // the names of their operators
	flows    map[string]*sabot.Stream                   // by prefix
	binding  []*relation                                // the views that are being bound
	inlined  int                                        // plain views in the current statement
}

// instance is a table, a view or a file in one generation.
type instance struct {
	name       string
	generation int
}

// The keys of decisions.
const (
	newestKey  = "sql generation"
	resultKey  = "sql result "  // and the name of a view or table
	columnsKey = "sql columns " // and the name of a source
)

func compilerOf(s *Script, x *sabot.Expansion) *compiler {
	if x.Shared[s] == nil {
		c := &compiler{Expansion: x, script: s, tables: map[instance]*algebra.Table{}, flows: map[string]*sabot.Stream{},
			meanings: map[*algebra.Table]func(string) any{}, sources: map[*algebra.Table]string{}}
		c.newest, _ = strconv.Atoi(x.Earlier[newestKey])
		x.Shared[s] = c
	}
	return x.Shared[s].(*compiler)
}

// result is a bound and optimized statement.
type result struct {
	*relation
	binder  *binder.Binder
	root    *algebra.Node
	columns []plan.Expr // the outputs, by their names
	schema  *arrow.Schema
	digest  string
	prefix  string // of its operators
	label   string // of its operators
}

// decide binds a statement in its generation. A statement keeps its generation while its plan is the same,
// or if it continues, which means that reading the input again would repeat rows that it has appended.
func (c *compiler) decide(r *relation, continues bool) (q *result, err error) {
	c.inlined = 0
	key, generation, digest := resultKey+r.name, 0, ""
	if _, unknown := fmt.Sscan(c.Earlier[key], &generation, &digest); unknown == nil {
		q, err = c.bind(r, generation)
	}
	if generation == 0 || (!continues && (err != nil || q.digest != digest)) {
		generation = c.newest + 1
		q, err = c.bind(r, generation)
	}
	if err != nil {
		return nil, err
	}
	newest, _ := strconv.Atoi(c.Decisions[newestKey])
	c.Decisions[newestKey] = strconv.Itoa(max(newest, c.newest, generation))
	c.Decisions[key] = fmt.Sprint(generation, " ", q.digest)
	return q, nil
}

func (c *compiler) bind(r *relation, generation int) (q *result, err error) {
	if slices.Contains(c.binding, r) {
		return nil, fmt.Errorf("the view %q reads itself", r.name)
	}
	c.binding = append(c.binding, r)
	defer func() { c.binding = c.binding[:len(c.binding)-1] }()
	b := binder.New(binder.Env{Catalog: catalog{c, generation}, Zone: r.zone}, r.text)
	var query binder.Relation
	if r.view == nil {
		query, err = bindInserts(b, r)
	} else if query, err = b.Query(r.view.Query); err == nil {
		query, err = b.Rename(query, r.view.Columns)
	}
	if err != nil {
		return nil, err
	}
	q = &result{relation: r, binder: b}
	var fields []arrow.Field
	for _, o := range query.Outputs {
		if slices.ContainsFunc(fields, func(f arrow.Field) bool { return f.Name == o.Name }) {
			return nil, fmt.Errorf("there are two columns %q: rename one with AS", o.Name)
		}
		fields, q.columns = append(fields, b.Field(o)), append(q.columns, plan.Col(o.Column).As(o.Name))
	}
	q.schema, q.root = arrow.NewSchema(fields, nil), b.Optimize(query.Node, query.Columns())
	q.digest = c.digest(q)
	q.prefix = fmt.Sprintf("%.40s.%.6s", operatorName(r.name), hash(q.digest, generation))
	// A later result computes the views that it reads again. Such a copy is not a change of the view.
	own := generation
	_, _ = fmt.Sscan(c.Earlier[resultKey+r.name], &own) // a new result has no decision yet
	q.label = operatorName(r.name)
	if own != generation {
		q.label = fmt.Sprint(q.label, ".", generation)
	}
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

// build adds the operators of a result, unless the job has them.
func (c *compiler) build(q *result) *sabot.Stream {
	if c.flows[q.prefix] == nil {
		defer c.Own(q.prefix, q.label, q.place(q.offset))()
		c.flows[q.prefix] = q.binder.Build(c.Job, q.prefix, q.root).Select(q.columns...)
	}
	return c.flows[q.prefix]
}

func (c *compiler) query(r *relation) (*sabot.Stream, error) {
	q, err := c.decide(r, true)
	if err != nil {
		return nil, err
	}
	return c.build(q), nil
}

func (c *compiler) materialize(r *relation) (*sabot.Stream, error) {
	q, err := c.decide(r, false)
	if err != nil {
		return nil, err
	}
	defer c.Own(q.prefix, operatorName(r.name), r.place(r.offset))()
	c.View(c.build(q), r.name, q.prefix+".view")
	return nil, nil
}

// checkInputs refuses an INSERT that continues at its position, but has gained an input that the job has
// read before: it would miss the earlier rows. A captured table is exempt, because it is read again.
func (c *compiler) checkInputs(q *result) (err error) {
	key := "sql inputs " + q.name
	earlier, resumes := c.Earlier[key]
	before, inputs, seen := strings.Fields(earlier), []string(nil), map[*algebra.Node]bool{}
	var visit func(n *algebra.Node)
	visit = func(n *algebra.Node) {
		if seen[n] {
			return
		}
		seen[n] = true
		for _, in := range n.Inputs {
			visit(in)
		}
		if c.meanings[n.Table] == nil {
			return
		}
		source, isSource := c.sources[n.Table]
		input := hash(source)
		if !isSource {
			input = hash(c.meanings[n.Table](""))
		}
		inputs = append(inputs, input)
		if i := slices.Index(before, input); i >= 0 {
			before = slices.Delete(before, i, i+1)
		} else if resumes && (!isSource || (!n.Table.Changing && c.Earlier[columnsKey+source] != "")) {
			err = fmt.Errorf("the INSERT into %q continues at its position, so it would miss the earlier rows of "+
				"%q, which is a new or changed input: insert into a table with another name and destination, "+
				"or start over with --fresh", q.name, n.Table.Name)
		}
	}
	visit(q.root)
	slices.Sort(inputs)
	c.Decisions[key] = strings.Join(inputs, " ")
	return err
}

func (c *compiler) insert(r *relation, sink declared.Sink) (*sabot.Stream, error) {
	continues := !sink.Upserts() || sink.Modes != nil
	q, err := c.decide(r, continues)
	if err == nil && continues {
		err = c.checkInputs(q)
	}
	if err != nil {
		return nil, err
	}
	rows := c.build(q)
	if !sink.Upserts() && sink.Modes == nil {
		if t, err := c.inspect(rows); err != nil {
			return nil, err
		} else if t.Changing {
			return nil, errors.New("the rows of this query can change, but the table can only append them: add " +
				"final = true to its options to write the result when the input ends, or changes = true to write " +
				"each insert and delete, or use a postgres, iceberg or compacted kafka table with a PRIMARY KEY")
		}
	}
	defer c.Own(q.prefix, operatorName(r.name), r.place(r.offset))()
	for _, mode := range sink.Modes {
		rows = frontend.EmitModes[mode](rows, q.prefix)
	}
	return rows, nil
}

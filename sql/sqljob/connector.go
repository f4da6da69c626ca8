package sqljob

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/frontend"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/sql/parser"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// reference tells a worker which connector a node of the stored plan has, so that it need not bind any query.
// It holds no options, which may be secret: the worker takes them from its own script.
type reference struct {
	Table string `json:",omitzero"` // a table of the script
	File  string `json:",omitzero"` // the hash of a URL that a query names
	Job   string `json:",omitzero"` // and View: a view of another job
	View  string `json:",omitzero"`
	Rows  []byte `json:",omitzero"` // of a constant, as package pack encodes them

	// Mirrored is set for a table of a mirror. Its node has the same, from which the job finds its connector.
	Mirrored plan.MirrorSpec `json:",omitzero"`
}

// refer records the connector of a node.
func (c *compiler) refer(node string, r reference) {
	encoded, _ := json.Marshal(r) // it consists of strings
	c.Decisions[connectorKey+node] = string(encoded)
	if r.Rows == nil {
		table := c.tableRelation(r)
		table.Nodes = append(table.Nodes, node)
	}
}

// referToSource is refer for a node that reads a table.
func (c *compiler) referToSource(node string, s *tableSource) {
	c.refer(node, s.reference)
	if s.inferred != nil {
		c.Decisions[mergedKey+node] = base64.StdEncoding.EncodeToString(pack.EncodeSchema(s.inferred))
	}
}

// withStoredInference completes a table with the columns that referToSource has recorded for a
// node.
func withStoredInference(t *declared.Table, stored *plan.Plan, node string) (*declared.Table, error) {
	text := stored.Decisions[mergedKey+node]
	if text == "" || !t.NeedsInference() { // the script may have been edited since
		return t, nil
	}
	encoded, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, err
	}
	inferred, err := pack.DecodeSchema(encoded)
	if err != nil {
		return nil, err
	}
	return t.WithInferred(inferred), nil
}

// connectConstant returns a table whose rows are stored with the plan.
func (c *compiler) connectConstant(t *algebra.Table) (*algebra.Table, error) {
	var batches []*batch.Batch
	for _, rows := range t.Constant.Batches {
		batches = append(batches, batch.FromRecord(rows))
	}
	encoded, err := pack.Encode(nil, t.Constant.Schema, batches)
	if err != nil {
		return nil, fmt.Errorf("encode the rows of VALUES: %w", err)
	}
	connected := *t
	connected.Source = func(name string, job *sabot.Job) *sabot.Stream {
		c.refer(name, reference{Rows: encoded})
		return t.Source(name, job)
	}
	return &connected, nil
}

// connector implements sabot.ConnectFunc.
func (s *Script) connector(stored *plan.Plan, n *plan.Node) (any, error) {
	var r reference
	if err := json.Unmarshal([]byte(stored.Decisions[connectorKey+n.Name]), &r); err != nil {
		return nil, fmt.Errorf("decode its stored connector: %w", err)
	}
	if r.Rows != nil {
		batches, err := pack.Decode(r.Rows)
		if err != nil {
			return nil, fmt.Errorf("decode its stored rows: %w", err)
		}
		return algebra.Records{Schema: batches[0].Schema(), Batches: batches, ID: n.Source.Identity}, nil
	}
	t, err := s.tableOf(r)
	if t == nil || err != nil {
		return nil, err
	}
	if t, err = withStoredInference(t, stored, n.Name); err != nil {
		return nil, fmt.Errorf("decode its inferred columns: %w", err)
	}
	source, err := s.sourceOf(t, r)
	switch {
	case err != nil:
		return nil, err
	case n.Lookup != nil:
		return sabot.TableOf(source.Input), nil
	}
	return source.Input, nil
}

// tableOf returns the declaration to which a reference leads, or nil if the script has none.
func (s *Script) tableOf(r reference) (*declared.Table, error) {
	switch {
	case r.View != "":
		return declared.JobView(s.connectors, "", parser.Span{}, r.Job, r.View)
	case r.File != "":
		if i := slices.IndexFunc(s.files, func(url string) bool { return algebra.Hash(url) == r.File }); i >= 0 {
			return declared.File(s.connectors, "", parser.Span{}, s.files[i], nil)
		}
	default:
		if i := slices.IndexFunc(s.relations, func(other *relation) bool { return other.name == r.Table }); i >= 0 {
			return s.relations[i].table, nil
		}
	}
	return nil, nil
}

// noteFiles records the files that a statement may read.
func (s *Script) noteFiles(statement parser.Statement) {
	for _, file := range binder.FileNames(statement) {
		s.files = append(s.files, file.URL)
	}
}

// sourceOf decodes the source of the table to which a reference leads.
func (s *Script) sourceOf(t *declared.Table, r reference) (*declared.Source, error) {
	source, err := t.Source()
	if err != nil || s.fakes == nil || t.Fakes != nil || r.Mirrored.Name != "" {
		return source, err
	}
	name := r.Job + "." + r.View
	if i := slices.IndexFunc(s.files, func(url string) bool { return algebra.Hash(url) == r.File }); i >= 0 {
		name = s.files[i]
	}
	source.Input = s.fakes.Undeclared(name, source.Input)
	return source, nil
}

// lateOutput is the late output of a window operator of a result.
type lateOutput struct {
	algebra.LateRows
	of *result
}

// publishLateRows adds the sinks of the tables that windows name with late => table. They must follow the
// results that have these windows.
func (s *Script) publishLateRows(src *source, statements []parser.Statement) {
	tables := map[string]parser.Ident{}
	for _, statement := range statements {
		for _, id := range binder.LateTables(statement) {
			tables[id.Normalized()] = id
		}
	}
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		if err := s.publishLateTable(src, tables[name]); err != nil {
			src.report(s.job, tables[name].Start, err)
		}
	}
}

func (s *Script) publishLateTable(src *source, id parser.Ident) error {
	target, err := s.lookup([]parser.Ident{id})
	if err != nil {
		return err
	}
	if target.table == nil || target.inserts != nil {
		return fmt.Errorf("%q cannot take late rows: create a table with a connector that no INSERT writes", target.name)
	}
	sink, err := target.table.Sink()
	if err != nil {
		return err
	}
	r := &relation{name: id.Normalized(), source: src, offset: id.Start, table: target.table}
	r.definition = target.definition
	target.takesLateRows = true
	s.job.At(r.place(r.offset))
	defer s.job.At("")
	addSink(s.later(r, func(c *compiler, r *relation) (*sabot.Stream, error) { return c.lateRows(r, sink) }), r, sink)
	return nil
}

// lateRows returns the rows for a table of late rows.
func (c *compiler) lateRows(r *relation, sink declared.Sink) (*sabot.Stream, error) {
	outputs := slices.DeleteFunc(slices.Clone(c.late), func(l lateOutput) bool { return l.Table != r.name })
	if len(outputs) == 0 {
		return nil, fmt.Errorf("these windows have no late rows for %q: they must read an append-only table with a "+
			"WATERMARK, and be grouped by window_start or window_end before any join", r.name)
	}
	if len(outputs) > 1 {
		return nil, fmt.Errorf("several aggregations send their late rows to %q: give each a table of its own, or "+
			"make a view that they share materialized", r.name)
	}
	q := outputs[0].of
	scope := q.Prefix + "." + operatorName(r.name)
	defer c.Own(scope, operatorName(r.name), r.place(r.offset))()
	rows := outputs[0].Stream()
	if r.table.Columns != nil {
		var columns []plan.Expr
		for _, f := range r.table.Columns.Fields() {
			columns = append(columns, plan.Cast(plan.Col(f.Name), f.Type).As(f.Name))
		}
		rows = rows.Select(columns...)
	}
	t, err := c.inspect(rows)
	if err != nil {
		return nil, err
	}
	described := &query{relation: r, generation: q.generation, schema: t.Schema, mentions: q.mentions}
	c.describeQuery(plan.SinkRelation, described, operatorName(r.name))
	for _, mode := range sink.Modes {
		rows = frontend.EmitModes[mode](rows, scope)
	}
	return rows, nil
}

// createMirror adds a mirror to the job. Its name then serves as a schema.
func (s *Script) createMirror(src *source, c *parser.CreateMirror) error {
	m, err := declared.NewMirror(s.connectors, src.text, c, src.fakes)
	if err != nil {
		return err
	}
	if m.Name == "public" || operatorName(m.Name) != m.Name {
		return fmt.Errorf("a mirror cannot be named %q: use up to 40 letters, digits and underscores, but not public", m.Name)
	}
	if slices.Contains(s.mirrors, m.Name) {
		return fmt.Errorf("there is already a mirror %q", m.Name)
	}
	s.mirrors = append(s.mirrors, m.Name)
	s.job.At(src.place(c.Start))
	defer s.job.At("")
	s.job.Mirror(m.Name, m.From, m.To, m.Options)
	return nil
}

// isMirrored reports whether the first part of a qualified name is a mirror.
func (s *Script) isMirrored(name []parser.Ident) bool {
	mirror, _, ok := declared.SplitMirrored(name)
	return ok && slices.Contains(s.mirrors, mirror)
}

// mirroredTable returns the relation for mirror.table or mirror.schema.table. It has a source of its own, on the
// same change log, because a query needs the previous version of each row, and a copy does not.
func (c catalog) mirroredTable(name []parser.Ident) (*relation, error) {
	mirror, table, _ := declared.SplitMirrored(name)
	input, spec, err := c.MirroredTable(mirror, table.Schema, table.Table)
	if err != nil && c.script.fakes != nil {
		return nil, fmt.Errorf("%w: begin the test with CREATE TABLE %s.%s (..., PRIMARY KEY (...))", err, mirror,
			strings.TrimPrefix(table.String(), "."))
	}
	if err != nil {
		return nil, err
	}
	reader := c.binding[len(c.binding)-1]
	r := &relation{name: mirror + "-" + spec.Schema + "-" + spec.Table, source: reader.source, offset: reader.offset}
	r.follows = reference{Mirrored: *spec}
	r.table, err = declared.MirroredTable(r.text, parser.Span{Start: r.offset}, spec.Table, input)
	return r, err
}

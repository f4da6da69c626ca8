package declared

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
)

// Mirror is a decoded CREATE MIRROR.
type Mirror struct {
	Name    string
	From    connectors.Database
	To      connectors.MirrorSink // may be nil
	Options mirror.Options
	Views   []string // as for mirror.Mirror.CopyViews; nil if it copies tables
}

// NewMirror decodes the options of a mirror. An error has the type *parser.Error. fakes is nil
// except in a test.
func NewMirror(available frontend.Connectors, text string, c *parser.CreateMirror, fakes Fakes) (*Mirror, error) {
	o, m := &Options{Source: text, Connectors: available}, &Mirror{Name: c.Name.Normalized()}
	from := o.Tree(c.Start, c.From)
	reads := o.connector(from, false)
	if o.Err != nil {
		return nil, o.Err
	}
	valueOf := func(name string, n *option.Node, options []parser.Option) option.Value {
		return o.valueExcept(func(offset int) bool { return fakes != nil && lacksVariable(options, offset) }, name, n)
	}
	sinkOf := func(offset int, options []parser.Option) connectors.MirrorSink {
		to := o.Tree(offset, options)
		writes := o.connector(to, true)
		if o.Err != nil {
			return nil
		}
		return frontend.DecodeMirrorSink(writes, valueOf(writes.Name, to, options))
	}
	m.From = frontend.DecodeDatabase(reads, valueOf(reads.Name, from, c.From))
	if c.To != nil {
		m.To = sinkOf(c.Start, c.To)
	}
	fields := frontend.MirrorFields(&m.Options)
	maps.Copy(fields, frontend.MirrorChangeFields(&m.Options.Changes))
	maps.Copy(fields, frontend.MirrorViewFields(&m.Views))
	o.Value("a mirror", o.Tree(c.Start, c.Options)).Decode(fields)
	for _, clause := range c.Overrides {
		override := connectors.MirrorOverride{Tables: clause.Tables, Changes: new(m.Options.Changes)}
		o.Value("FOR TABLES", o.Tree(clause.Start, clause.Options)).Decode(frontend.MirrorChangeFields(override.Changes))
		if clause.To != nil && c.To != nil { // without a destination, mirror.New refuses the clause
			override.To = sinkOf(clause.Start, overridden(c.To, clause.To))
		}
		if fakes != nil { // all tables go to the fake
			override.To = nil
		}
		m.Options.Overrides = append(m.Options.Overrides, override)
	}
	if o.Err == nil && fakes != nil {
		m.From, m.To = fakes.Mirror(m)
	}
	return m, o.Err
}

// overridden returns the options of a sink after some have been replaced, together with those below them. If the
// replacements name a connector, none of the others apply.
func overridden(options, replacements []parser.Option) []parser.Option {
	kept := slices.Clone(options)
	for _, r := range replacements {
		kept = slices.DeleteFunc(kept, func(o parser.Option) bool {
			return r.Name == "connector" || o.Name == r.Name || strings.HasPrefix(o.Name, r.Name+".")
		})
	}
	return append(kept, replacements...)
}

// SplitMirrored splits a name of the form mirror.table or mirror.schema.table. The former has an
// empty schema.
func SplitMirrored(name []parser.Ident) (mirror string, table connectors.TableName, ok bool) {
	if len(name) != 2 && len(name) != 3 {
		return "", table, false
	}
	return name[0].Normalized(), TableNameOf(name[1:]), true
}

// TableNameOf converts a name of the form table or schema.table. The former has an empty schema.
func TableNameOf(name []parser.Ident) (table connectors.TableName) {
	if len(name) == 2 {
		table.Schema = name[0].Normalized()
	}
	table.Table = name[len(name)-1].Normalized()
	return table
}

// ListedTable is a table in the database of a mirror.
type ListedTable struct {
	*Table
	Excluded []plan.ExcludedColumn // the columns that Table lacks
}

// Names returns the tables of the mirror's database, with its search path, for a query outside of a job. It
// does I/O, but changes nothing.
func (m *Mirror) Names(ctx context.Context, env connectors.Env) (*namespace.Catalog, error) {
	planner, err := mirror.New(m.Name, m.From, m.To, m.Options)
	if err != nil {
		return nil, err
	}
	ctx = dryrun.With(ctx, nil)
	req := connectors.TablesRequest{Env: env, Mirror: m.Name, Matches: planner.Matches}
	listed, err := m.From.Tables(ctx, req)
	if err != nil {
		return nil, err
	}
	described := plan.Mirror{Name: m.Name}
	for _, t := range listed {
		described.Tables = append(described.Tables, plan.MirrorTable{Schema: t.Name.Schema, Table: t.Name.Table})
	}
	if definer, ok := m.From.(connectors.Definer); ok {
		req.Matches = planner.MatchesDefinition
		definitions, err := definer.Definitions(ctx, req, nil)
		if err != nil {
			return nil, err
		}
		described.Defaults = definitions.Defaults
	}
	return namespace.Of(&plan.Plan{Mirrors: []plan.Mirror{described}}, nil), nil
}

// ListTable finds a table in the mirror's database, for a query outside of a job. It does I/O, but
// changes nothing.
func (m *Mirror) ListTable(ctx context.Context, env connectors.Env, name connectors.TableName) (ListedTable, error) {
	planner, err := mirror.New(m.Name, m.From, m.To, m.Options)
	if err != nil {
		return ListedTable{}, err
	}
	req := connectors.TablesRequest{Env: env, Mirror: m.Name, Matches: planner.Matches}
	listed, err := m.From.Tables(dryrun.With(ctx, nil), req)
	if err != nil {
		return ListedTable{}, err
	}
	// A query needs no change log. Decide finds the excluded columns only for a table without a
	// problem.
	for i, t := range listed {
		if t.Schema != nil {
			listed[i].Problem = ""
		}
	}
	tables := planner.Decide(mirror.Facts{Listed: listed, Taken: map[string]mirror.Occupant{}})
	t, err := mirror.Find(mirror.Describe(m.Name, tables), name.Schema, name.Table)
	if err != nil {
		return ListedTable{}, err
	}
	if !t.Active() {
		return ListedTable{}, fmt.Errorf("mirror %q would set aside table %s: %s", m.Name, t.Name(), t.Problem)
	}
	table, err := MirroredTable("", parser.Span{}, t.Table, planner.SourceOf(t, plan.MirrorQuery))
	return ListedTable{table, t.Excluded}, err
}

// MirroredTable returns the table through which a query at a position reads a source of a mirror.
func MirroredTable(text string, at parser.Span, name string, input connectors.Source) (*Table, error) {
	id := parser.Ident{Span: at}
	id.Name, id.Quoted = name, true
	t, err := New(nil, "", text, &parser.CreateTable{Span: at, Name: []parser.Ident{id}})
	if err == nil {
		t.input = input
	}
	return t, err
}

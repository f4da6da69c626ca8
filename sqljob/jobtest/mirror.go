package jobtest

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// database is a fake that lists the tables that the test has created in the schema of a mirror. The
// real mirror runs over it, so its patterns apply.
//
// The tables never change their columns, so a test does not cover migrations.
type database struct {
	name   string
	schema string                           // of the tables that the test names without one
	tables map[connectors.TableName]*source // changes only between the runs of the job
}

func newDatabase(m *declared.Mirror) *database {
	d := &database{name: m.Name, schema: "public", tables: map[connectors.TableName]*source{}}
	// A mirror of MySQL selects the tables of some database, and none in public.
	for _, pattern := range slices.Backward(m.Options.Tables) {
		schema, _, _ := strings.Cut(pattern, ".")
		d.schema = strings.Trim(schema, `"`)
		if strings.Contains(schema, "*") || d.schema == "public" {
			d.schema = "public"
			break
		}
	}
	return d
}

// qualified adds the default schema to a name without one.
func (d *database) qualified(name connectors.TableName) connectors.TableName {
	name.Schema = cmp.Or(name.Schema, d.schema)
	return name
}

// Location implements connectors.Database.
func (d *database) Location() string { return "test " + d.name }

// Tables implements connectors.Database.
func (d *database) Tables(_ context.Context, req connectors.TablesRequest) (all []connectors.ListedTable, _ error) {
	for name, s := range d.tables {
		if t, exists := s.table(); exists && req.Matches(name) {
			schema := connectors.ChangeSchema(t.Schema.Fields(), t.Key)
			splits := []connectors.Split{{ID: "test"}}
			all = append(all, connectors.ListedTable{Name: name, Schema: schema, Splits: splits})
		}
	}
	slices.SortFunc(all, func(a, b connectors.ListedTable) int {
		return strings.Compare(a.Name.String(), b.Name.String())
	})
	return all, nil
}

// Mirrored implements connectors.Database.
func (d *database) Mirrored(t connectors.MirroredTable) connectors.CaptureSource {
	return mirroredSource{d.tables[t.Name], t.Excluded}
}

// mirroredSource is a source without some of its columns.
type mirroredSource struct {
	*source
	excluded []string
}

// Describe implements connectors.Source.
func (s mirroredSource) Describe(ctx context.Context, req connectors.DescribeRequest) (*arrow.Schema,
	[]connectors.Split, error) {
	if t, _ := s.table(); t.Key == nil {
		return nil, nil, invalid("a mirror needs the key of %s: add PRIMARY KEY to its CREATE TABLE", s.name)
	}
	schema, splits, err := s.source.Describe(ctx, req)
	if err != nil {
		return nil, nil, err
	}
	fields := slices.DeleteFunc(schema.Fields(), func(f arrow.Field) bool { return slices.Contains(s.excluded, f.Name) })
	return arrow.NewSchema(fields, new(schema.Metadata())), splits, nil
}

// discard is the destination of a mirror, and the sink of each of its tables.
type discard struct {
	mirror string
	target connectors.MirrorTarget
}

// Mirroring implements connectors.MirrorSink.
func (d discard) Mirroring(target connectors.MirrorTarget) connectors.Sink {
	return discard{d.mirror, target}
}

// Capabilities implements connectors.Sink.
func (d discard) Capabilities() connectors.SinkCapabilities {
	location := "test " + d.mirror + "." + d.target.Name.String()
	return connectors.SinkCapabilities{Location: location, Key: d.target.Key, Truncates: true, Transactional: true}
}

// Inspect implements connectors.Inspector.
func (discard) Inspect(context.Context, connectors.InspectRequest) (connectors.Inspection, error) {
	return connectors.Inspection{Empty: true}, nil
}

// Publish implements connectors.Sink.
func (discard) Publish(context.Context, connectors.Output) error { return nil }

// useMirrored replaces the names of mirrored tables in a statement with their names in the session, and
// starts to log the changes of these tables.
func (f *fakes) useMirrored(statement parser.Statement) {
	rename := func(name *[]parser.Ident, creates bool) bool {
		d, table := f.findMirrored(*name, creates)
		if d == nil {
			return false
		}
		s := f.sourceOf(d, table)
		*name = []parser.Ident{{Span: (*name)[0].Span, Identifier: plan.Identifier{Name: s.name, Quoted: true}}}
		return true
	}
	_ = parser.Walk(statement, func(node parser.Statement, _ int) error { // the visitor never fails
		switch n := node.(type) {
		case *parser.CreateTable:
			rename(&n.Name, true)
		case *parser.Insert:
			rename(&n.Table, false)
		case *parser.TableRef:
			last := n.Name[len(n.Name)-1]
			if rename(&n.Name, false) && n.Alias.Name.Name == "" {
				n.Alias.Name = last
			}
		}
		return nil
	})
}

// findMirrored returns the mirror and the table that a name means, or nil. If the job has one mirror, the name
// need not begin with the mirror's. The mirror then gets each table that the test creates and the script lacks.
func (f *fakes) findMirrored(name []parser.Ident, creates bool) (*database, connectors.TableName) {
	if mirror, table, ok := declared.SplitMirrored(name); ok && f.mirrors[mirror] != nil {
		return f.mirrors[mirror], f.mirrors[mirror].qualified(table)
	}
	if len(f.mirrors) != 1 || len(name) > 2 {
		return nil, connectors.TableName{}
	}
	d, table := slices.Collect(maps.Values(f.mirrors))[0], declared.TableNameOf(name)
	switch {
	case f.scriptNames[table.Table] && (table.Schema == "" || table.Schema == namespace.Public):
		return nil, table
	case strings.ContainsAny(table.Table, "./"): // "crm.leads" is a view of another job, and "in/" a folder
		return nil, table
	case !creates && d.tables[d.qualified(table)] == nil:
		return nil, table
	}
	return d, d.qualified(table)
}

// sourceOf returns the source of a mirrored table, which it adds if necessary. The test may not have created
// the table yet.
//
// A session has only one schema, so it knows sales.orders by the single name "shop.sales.orders". A table that
// statements may name without a schema keeps that name, because a WITH query can have the same.
func (f *fakes) sourceOf(d *database, table connectors.TableName) *source {
	if d.tables[table] != nil {
		return d.tables[table]
	}
	s := &source{name: d.name + "." + table.String(), db: f.db}
	if len(f.mirrors) == 1 && table.Schema == d.schema && !f.scriptNames[table.Table] {
		s.name = table.Table
	}
	s.original.Capture = &connectors.Capture{Log: d.Location()}
	d.tables[table], f.sources[s.name] = s, s
	return s
}

package sqljob

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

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
	s.outline().At(src.place(c.Start))
	defer s.outline().At("")
	s.job.Mirror(m.Name, m.From, m.To, sabot.MirrorOptions(m.Options))
	n := s.outline().Node(m.Name)
	if n == nil || !n.IsMirrorCatalog() { // The job has reported a problem.
		return nil
	}
	planned := n.Impl.(*mirror.Mirror)
	planned.IsBuiltIn = binder.IsBuiltIn
	if len(m.Views) == 0 {
		return nil
	}
	n.Mirror.OnDemand = true
	s.later(&relation{source: src}, func(c *compiler, _ *relation) (*plan.Node, error) {
		c.copyViews(m.Name)
		return nil, nil
	})
	return planned.CopyViews(m.Views, describeCopiedView)
}

// isMirrored reports whether the first part of a qualified name is a mirror.
func (s *Script) isMirrored(name []parser.Ident) bool {
	mirrorName, _, ok := declared.SplitMirrored(name)
	return ok && slices.Contains(s.mirrors, mirrorName)
}

// checkHidesNoTable refuses a new view with the name of a table, since other statements would silently
// begin to read the view. If a migration adds such a table later, the view keeps the name. Only the script
// has names for a table that a mirror copies, so a view may take the name of one that is not read by that name.
func (c *compiler) checkHidesNoTable(view *relation) error {
	isTable := func(r *namespace.Relation) bool { return r.Kind == namespace.Table }
	name := []plan.Identifier{{Name: view.name, Quoted: true}}
	t, _ := c.names.ResolveInScript(isTable, name) // no statement has an ambiguous name
	for _, spelling := range []plan.NameList{plan.ListOf(view.name), plan.ListOf(namespace.Public, view.name)} {
		if bound := c.names.earlier[spelling]; bound.Mirror != "" {
			t = cmp.Or(t, c.names.Find(bound))
		}
	}
	id := plan.MaterializedRelation.ID(view.name)
	if t == nil || slices.ContainsFunc(c.Earlier.Relations, func(r *plan.Relation) bool { return r.ID == id }) {
		return nil
	}
	return fmt.Errorf("there is already a table %q, which is %s in the database of mirror %q: give the view another name",
		view.name, t.Schema+"."+t.Name, t.Target.Mirror)
}

// findMirrored resolves mirror.table or mirror.schema.table.
func (c catalog) findMirrored(mirrorName string, table connectors.TableName) (plan.Target, error) {
	m := (&plan.Plan{Mirrors: c.Mirrors}).MirrorOf(mirrorName)
	t, err := mirror.Find(m, table.Schema, table.Table)
	if err != nil && c.script.fakes != nil {
		err = fmt.Errorf("%w: begin the test with CREATE TABLE %s.%s (..., PRIMARY KEY (...))", err, mirrorName,
			strings.TrimPrefix(table.String(), "."))
	}
	return m.TargetOf(t), err
}

// mirroredTable returns the relation for a table of a mirror. It has a source of its own, on the same change
// log, because a query needs the previous version of each row, and a copy does not.
func (c catalog) mirroredTable(mirrorName string, table connectors.TableName) (*relation, error) {
	input, spec, err := c.mirroredSource(mirrorName, table.Schema, table.Table)
	if err != nil {
		return nil, err
	}
	if spec.Schema != table.Schema || spec.Table != table.Table { // A bound name never passes to one in another case.
		return nil, fmt.Errorf("mirror %q has no table %q", mirrorName, table.String())
	}
	reader := c.binding[len(c.binding)-1]
	r := &relation{name: mirrorName + "-" + spec.Schema + "-" + spec.Table, source: reader.source, offset: reader.offset}
	r.follows = plan.TableName{Mirrored: *spec}
	r.table, err = declared.MirroredTable(r.text, parser.Span{Start: r.offset}, spec.Table, input)
	return r, err
}

// mirroredSource returns a source from which a query can read a table of a mirror, and the spec that its node needs.
// The schema may be empty if the name of the table suffices.
func (c *compiler) mirroredSource(name, schema, table string) (connectors.Source, *plan.MirrorSpec, error) {
	t, err := mirror.Find((&plan.Plan{Mirrors: c.Mirrors}).MirrorOf(name), schema, table)
	if err != nil {
		return nil, nil, err
	}
	if t.IsOnDemand() && !t.Active() {
		return nil, nil, fmt.Errorf("table %s of mirror %q cannot be read: %s", t.Name(), name,
			cmp.Or(t.Problem, "it has been dropped or excluded"))
	}
	spec := &plan.MirrorSpec{Name: name, Role: plan.MirrorQuery, Schema: t.Schema, Table: t.Table}
	return c.Outline.Node(name).Impl.(*mirror.Mirror).SourceOf(t, plan.MirrorQuery), spec, nil
}

// recordExcluded returns the excluded columns of a source, and stores their names with its other columns. A
// revision keeps the columns that it first saw, so that a migration which adds a secret does not make * fail.
func (c *compiler) recordExcluded(s *tableSource) (known []plan.ExcludedColumn) {
	spec := s.reference.Mirrored
	t, _ := c.listings().MirrorOf(spec.Name).Table(spec.Schema, spec.Table)
	if len(t.Excluded) == 0 {
		return nil
	}
	earlier := c.EarlierInput(s.name)
	described, err := schemacodec.Decode(earlier.Columns.Schema)
	isNew := err != nil // ColumnsOf has reported a damaged schema.
	var names []string
	for _, column := range t.Excluded {
		if s.described.HasField(column.Name) {
			continue // It has just been excluded. The start will notice that, and compile the job again without it.
		}
		if isNew || described.HasField(column.Name) || slices.Contains(earlier.Excluded, column.Name) {
			known, names = append(known, column), append(names, column.Name)
		}
	}
	c.RecordedInput(s.name).Excluded = names
	return known
}

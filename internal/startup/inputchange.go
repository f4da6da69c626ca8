package startup

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
)

// changedColumnTypes describes each source column whose type differs from the committed schema.
func changedColumnTypes(manifest *pb.Manifest, stored *plan.Plan, now map[string]*arrow.Schema) (
	differ []string, err error) {
	was, err := CommittedSchemas(manifest)
	if err != nil {
		return nil, err
	}
	for _, source := range slices.Sorted(maps.Keys(now)) {
		if was[source] == nil {
			continue // a new source is reported as a change of the job
		}
		_, captured := connectors.ChangeKey(now[source])
		if captured && checkpoint.Begun(manifest) && !readsEvents(stored, source) {
			continue // a CDC reader detects type changes itself
		}
		for _, f := range was[source].Fields() {
			fields, ok := now[source].FieldsByName(f.Name)
			if ok && !arrow.TypeEqual(fields[0].Type, f.Type) {
				differ = append(differ, fmt.Sprintf("%q of source %q is %s, not %s", f.Name, source, types.Name(f.Type),
					types.Name(fields[0].Type)))
			}
		}
	}
	return differ, nil
}

// readsEvents reports whether a committed source reads change events, rather than a database's log.
func readsEvents(stored *plan.Plan, source string) bool {
	n := stored.Node(source)
	return n != nil && n.Source != nil && n.Source.Capture != nil && n.Source.Capture.Events
}

// noticeKeptTypes shows the changed column types of sources that do not declare their columns. A
// declared type takes effect as soon as the job uses its column.
func (a *analysis) noticeKeptTypes(manifest *pb.Manifest) {
	inferred := a.input.described()
	maps.DeleteFunc(inferred, func(source string, _ *arrow.Schema) bool {
		return connectors.OfSource(a.input.source(source).Node.Impl).Columns == connectors.DeclaredColumns
	})
	if columns, _ := changedColumnTypes(manifest, a.stored, inferred); len(columns) > 0 { // the caller has checked the error
		a.notice("The run keeps its original columns: %s. To use the new types, declare the table's columns.",
			strings.Join(columns, "; "))
	}
}

// noticeAddedColumns shows the source columns that a new run would read but the committed schema
// lacks. A CDC source gets a notice of its own, because the remedy differs.
func (a *analysis) noticeAddedColumns(manifest *pb.Manifest) {
	if !slices.ContainsFunc(a.Plan.Nodes, func(n *plan.Node) bool { return n.Source != nil && n.Mirror == nil }) {
		return // a mirror follows its columns, and binding all of its tables again would be slow
	}
	was, err := a.committedSchemas(manifest)
	if err != nil {
		return // resume has already reported this error
	}
	now := a.input.Schemas()
	if !hasAddedColumns(was, now) {
		return
	}
	graph, err := a.bind(now)
	if err != nil {
		return // the input has lost a column that the run still reads
	}
	var added []string
	for _, n := range graph.Nodes {
		if n.Spec.Source == nil || was[n.Spec.Name] == nil {
			continue
		}
		for _, f := range n.Out.Columns.Fields() {
			switch {
			case was[n.Spec.Name].HasField(f.Name), !now[n.Spec.Name].HasField(f.Name): // the planner adds some
			case n.Spec.Source.Capture != nil:
				a.notice("The table of source %q has a new column %q. To read it, "+
					"start the job with --resnapshot %[1]s.", n.Spec.QualifiedName(), f.Name)
			default:
				added = append(added, fmt.Sprintf("%q of source %q", f.Name, n.Spec.QualifiedName()))
			}
		}
	}
	if len(added) > 0 && manifest.FinishedUs == 0 {
		a.notice("The run keeps its original columns, without %s. To read new columns from now on, select them by "+
			"name. To read them from the beginning, start over with --fresh.",
			strings.Join(added, ", "))
	}
}

// recordOmittedColumns shows and records the new columns of the captured tables that SQL selects with *.
func (a *analysis) recordOmittedColumns() {
	for _, src := range a.Manifest.Sources {
		src.OmittedColumns = nil
		now := a.input.source(src.Name).Schema
		for _, r := range a.Plan.Relations {
			known := r.Stars[src.Name]
			if known == nil || now == nil {
				continue
			}
			for _, f := range now.Fields() {
				if !slices.Contains(known, f.Name) && !slices.Contains(src.OmittedColumns, f.Name) {
					src.OmittedColumns = append(src.OmittedColumns, f.Name)
				}
			}
		}
		for _, text := range checkpoint.OmissionWarnings(src) {
			a.notice("Warning: %s.", text)
		}
	}
}

// warnOfSwappedNames shows the plan.Relation.NameWarning of each statement.
func (a *analysis) warnOfSwappedNames() {
	for _, r := range a.Plan.Relations {
		if r.NameWarning != "" {
			a.notice("Warning: %q has changed its meaning: %s.", r.Name, r.NameWarning)
		}
	}
}

// warnOfUTC reminds the user of a job that still reads its streams, and aligns its windows, in UTC.
func (a *analysis) warnOfUTC() {
	isAffected := func(n *plan.Node) bool {
		return n.Window != nil || (n.Source != nil && n.Source.Capture == nil && !n.Source.Constant && !n.Source.Requests)
	}
	if a.Plan.KeepsUTC && slices.ContainsFunc(a.Plan.Nodes, isAffected) {
		a.notice("Warning: this run has begun before time zones applied to sources and windows, so it keeps them in UTC. " +
			"To apply its zone to them, start over with --fresh.")
	}
}

// splitsChanged reports whether a source with fixed splits differs from the manifest.
func (a *analysis) splitsChanged(manifest *pb.Manifest) bool {
	for _, src := range a.input.entries(a.intent) {
		was := checkpoint.SourceOf(manifest, src.Name)
		if was != nil && !a.input.discovers(src.Name) { // a start position is chosen only once
			if differs, more := edit.Splits(was, src); len(differs)+len(more) > 0 {
				return true
			}
		}
	}
	return false
}

// redeclared reports whether the job declares other source columns than old has, so that the
// columns of its operators change. A drain reads no input, and keeps the committed columns.
func (a *analysis) redeclared(old *pb.Manifest) bool {
	schemas, err := a.committedSchemas(old)
	if err != nil || old.Ended || a.intent.Drain {
		return false
	}
	differs := false
	for _, source := range a.input.Sources {
		declared := connectors.OfSource(source.Node.Impl).Columns == connectors.DeclaredColumns
		if name := source.Node.Name; declared && !source.Schema.Equal(schemas[name]) {
			schemas[name], differs = source.Schema, true
		}
	}
	if !differs {
		return false
	}
	graph, err := a.bind(a.input.withDormant(schemas))
	return err != nil || (!graph.Matches(old) && !a.isWrittenAsBefore(graph))
}

// explainKeptColumns adds the remedy for a missing column to the binding error of a changed job.
func explainKeptColumns(p *plan.Plan, err error) error {
	for _, n := range p.Nodes {
		if n.Source != nil && connectors.OfSource(n.Impl).Columns == connectors.InferredColumns {
			return fmt.Errorf("%w\nSource %q keeps the columns of its first start. To read a newer column, declare "+
				"the table's columns", err, n.Name)
		}
	}
	return err
}

// hasAddedColumns reports whether a source that a run has read has a column now that it did not have then.
func hasAddedColumns(was, now map[string]*arrow.Schema) bool {
	for name, schema := range now {
		for _, f := range schema.Fields() {
			if was[name] != nil && !was[name].HasField(f.Name) {
				return true
			}
		}
	}
	return false
}

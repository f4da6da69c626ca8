package startup

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
)

// A column that a table has gained may be confidential. --resnapshot adds it to SELECT *, but the
// snapshot after a migration must not, because nobody has asked for it.

// followsMigration reports whether the job itself has decided to read the table of a source again.
func (in Intent) followsMigration(stored *plan.Plan, source *plan.Node) bool {
	if source.Source == nil {
		return false
	}
	isRemedied := func(r *pb.Rejection) bool { return stored.TableReadBy(r.Operator) == source.TableName() }
	return slices.ContainsFunc(in.remedied, isRemedied) || slices.Contains(in.damagedTables, source.TableName())
}

// wideningError refuses a snapshot that would make a result read an added column.
type wideningError struct{ table, column string }

func (e wideningError) Error() string {
	return fmt.Sprintf("a new snapshot would add column %q of table %q to results that do not read it yet. To accept "+
		"that, start the job with --resnapshot %[2]s", e.column, e.table)
}

// addedColumns returns the columns of now that an earlier schema lacks, also under another name.
func addedColumns(earlier, now *arrow.Schema) (added []string) {
	recorded, found := connectors.IdentityOf(earlier), connectors.IdentityOf(now)
	isKnown := map[string]bool{}
	for _, f := range earlier.Fields() {
		id, ok := recorded.IDOf(f.Name)
		isKnown[id] = ok
	}
	for _, f := range now.Fields() {
		if id, _ := found.IDOf(f.Name); !isKnown[id] && !earlier.HasField(f.Name) && f.Name != connectors.RowID {
			added = append(added, f.Name)
		}
	}
	return added
}

// withoutAddedColumns returns the columns of now that are in its key or in some earlier schema.
func withoutAddedColumns(now *arrow.Schema, earlier ...*arrow.Schema) *arrow.Schema {
	key, _ := connectors.ChangeKey(now)
	lacking := map[string]int{}
	for _, schema := range earlier {
		for _, name := range addedColumns(schema, now) {
			lacking[name]++
		}
	}
	isAdded := func(f arrow.Field) bool {
		return len(earlier) > 0 && lacking[f.Name] == len(earlier) && !slices.Contains(key, f.Name)
	}
	return arrow.NewSchema(slices.DeleteFunc(now.Fields(), isAdded), new(now.Metadata()))
}

// recordedSchemas returns the columns of a table in each revision of a plan's statements.
func recordedSchemas(p *plan.Plan, table string) (all []*arrow.Schema) {
	for _, input := range recordedInputs(p, table) {
		if schema, err := schemacodec.Decode(input.Columns.Schema); err == nil { // the compilation reports it
			all = append(all, schema)
		}
	}
	return all
}

func recordedInputs(p *plan.Plan, table string) (all []*plan.Input) {
	for revision := 1; revision <= p.Revision; revision++ {
		name := table
		if revision > 1 {
			name = fmt.Sprint(table, ".", revision)
		}
		if input := p.Inputs[name]; input != nil {
			all = append(all, input)
		}
	}
	return all
}

// checkNotWidened returns a wideningError if an unchanged statement of next begins to read a column
// that has been added to a migrated table.
func (in Intent) checkNotWidened(stored, next *plan.Plan) error {
	for _, n := range next.Nodes {
		input := next.Inputs[n.Name]
		if input == nil || !in.followsMigration(stored, n) {
			continue
		}
		now, err := schemacodec.Decode(input.Columns.Schema)
		if err != nil {
			return err
		}
		recorded := recordedSchemas(stored, n.TableName())
		for _, earlier := range recorded {
			for _, column := range addedColumns(earlier, now) {
				if q := newReaderOf(stored, next, n, input.Table, namesOf(column, now, recorded)); q != nil {
					return base.WithKind(base.Invalid, wideningError{n.TableName(), column})
				}
			}
		}
	}
	return nil
}

// widenedRetries returns an error for each failed result that next builds again unasked, although *
// has gained a column of a captured table. last may be nil.
func (in Intent) widenedRetries(last *pb.Manifest, stored, outline, next *plan.Plan) map[planner.Result]string {
	if in.asksForSnapshot() {
		return nil
	}
	widened := map[planner.Result]string{}
	for _, r := range checkpoint.FailedResults(last) {
		isEdited := hasOtherDefinition(r, outline)
		if !r.Sink {
			isEdited = stored.Script.QueryOf(r.Name) != next.Script.QueryOf(r.Name)
		}
		isAsked := isEdited || slices.Contains(in.Rebuild, r.Name) || slices.Contains(in.clients.touched, r.Name)
		if isAsked || r.Failure.Columns == nil {
			continue
		}
		for _, column := range columnsWithStar(next, r) {
			if !slices.Contains(r.Failure.Columns, column) {
				widened[resultOf(r)] = fmt.Sprintf("* would gain the column %q, which the %s did not have when it "+
					"failed. To accept that, replace the %[2]s or rebuild it", column, checkpoint.KindOfResult(r))
				break
			}
		}
	}
	return widened
}

// columnsWithStar returns pb.ResultFailure.Columns for a result of a plan.
func columnsWithStar(p *plan.Plan, r *pb.Result) (columns []string) {
	kind := plan.MaterializedRelation
	if r.Sink {
		kind = plan.SinkRelation
	}
	if relation := p.Relation(kind.ID(r.Name)); relation != nil && relation.Stars != nil {
		for _, c := range relation.Columns {
			columns = append(columns, c.Name)
		}
	}
	return columns
}

// namesOf returns the name of a column in now, followed by its names in earlier schemas.
func namesOf(column string, now *arrow.Schema, earlier []*arrow.Schema) []string {
	names := []string{column}
	id, _ := connectors.IdentityOf(now).IDOf(column)
	for _, schema := range earlier {
		for _, f := range connectors.IdentityOf(schema).Fields {
			if f.ID == id && schema.HasField(f.Path[0]) {
				names = append(names, f.Path[0])
			}
		}
	}
	return names
}

// newReaderOf returns an unchanged statement that reads a column in next but not in stored, or nil.
// The names are from namesOf.
func newReaderOf(stored, next *plan.Plan, source *plan.Node, table string, names []string) *plan.Query {
	for _, q := range next.Queries {
		if followsColumns(stored, q, source) {
			continue
		}
		hasRead := func(was *plan.Query) bool {
			reads := func(name string) bool { return readsColumn(was, table, name) }
			return was.Name == q.Name && slices.ContainsFunc(names, reads)
		}
		isNewReader := readsColumn(q, table, names[0]) && !slices.ContainsFunc(stored.Queries, hasRead)
		if isNewReader && textOf(stored, q.Name) == textOf(next, q.Name) {
			return q
		}
	}
	return nil
}

// textOf returns the SQL of a view or a sink, or "" if the plan has none of that name.
func textOf(p *plan.Plan, result string) string {
	for _, r := range p.Relations {
		if r.Name == result && r.Kind != plan.TableRelation {
			return r.SQL
		}
	}
	return ""
}

// followsColumns reports whether a statement reads the added columns of a table only because it would in the
// database, as for a whole row. Its * must not have gained any.
func followsColumns(stored *plan.Plan, q *plan.Query, source *plan.Node) bool {
	m := source.Mirror
	if m == nil || !slices.Contains(q.Uses.OpenTables, plan.Target{Mirror: m.Name, Schema: m.Schema, Name: m.Table}) {
		return false
	}
	hasSameWidth := func(was *plan.Query) bool { return was.Name == q.Name && len(was.Outputs) == len(q.Outputs) }
	return slices.ContainsFunc(stored.Queries, hasSameWidth)
}

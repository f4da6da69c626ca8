package plan

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// RelationKind is the role of a relation in its job.
type RelationKind string

// The kinds of relation. A table that a job both reads and writes is two relations.
const (
	TableRelation        RelationKind = "table" // a source, or the table of a lookup
	PlainViewRelation    RelationKind = "view"  // its readers compute it, so it has no nodes
	MaterializedRelation RelationKind = "materialized"
	SinkRelation         RelationKind = "sink"
)

// ID returns the Relation.ID for a name.
func (k RelationKind) ID(name string) string { return string(k) + ":" + name }

// Relation is a table, view or sink as its SQL declares it. No operator depends on it. The nodes
// do not show this, because the optimizer inlines views, prunes columns and shares operators. The
// web page cannot parse the script instead, because a job in Go links no SQL.
type Relation struct {
	ID      string       `json:"id"` // unique in the job
	Kind    RelationKind `json:"kind"`
	Name    string       `json:"name,omitempty"` // empty for a file that a query names
	File    string       `json:"file,omitempty"` // the name of such a file, without its folder and its extension
	SQL     string       `json:"sql,omitempty"`  // its statements, redacted like Statement.Text
	Columns []Column     `json:"columns,omitempty"`
	// Reads has the IDs of the relations that its query names. It is empty if the script also reads
	// streams of a Go program, whose inputs only the nodes show.
	Reads []string `json:"reads,omitempty"`
	// Nodes names its sources and lookups, its view or its sink. The plan may lack the nodes that
	// no result needs.
	Nodes []string `json:"nodes,omitempty"`
	// Origins has the columns that a materialized view takes unchanged from captured tables, by name.
	Origins map[string]ColumnOrigin `json:"origins,omitempty"`
	// Zone and Clock are the time zone of a materialized or copied view, and the step of its now(). Both may be zero.
	Zone  string        `json:"zone,omitempty"`
	Clock time.Duration `json:"clock,omitzero"`
	// IsDefaultZone means that Zone is that of the job's database, and changes with it.
	IsDefaultZone bool `json:"is_default_zone,omitzero"`
	// Zones is set for such a view.
	Zones ZoneUse `json:"zones,omitzero"`
	// ImplicitClock is set for a client view whose now() advances by ImplicitClockStep.
	ImplicitClock bool `json:"implicit_clock,omitzero"`
	// Collation is the default collation of a materialized view's query, and so of the queries that read the view.
	Collation string `json:"collation,omitempty"`
	// JSONCollations is set for a materialized view, as in connectors.WithJSONCollations.
	JSONCollations map[string]string `json:"json_collations,omitempty"`
	// Stars has the captured tables that a view or a sink selects with *, or uses as whole rows. It maps the name
	// of each source to the columns that the statement knows of it.
	Stars map[string][]string `json:"stars,omitempty"`
	// RenamedRows is set for a materialized or copied view. It includes those of the plain views that it reads.
	RenamedRows []RenamedRow `json:"renamed_rows,omitzero"`
	// NameWarning says that a migration has given a name in a statement of the script to another object.
	NameWarning string `json:"name_warning,omitempty"`
}

// RenamedRow is a name that denotes the whole row of a mirrored table, in a text that knows the columns by former
// names, or does not see all of them. As in Postgres, the row has the current columns.
type RenamedRow struct {
	Text   string `json:"text"`   // the Hash of the statement that contains the name
	Offset int    `json:"offset"` // of the name, in bytes
	Table  Target `json:"table"`
	Alias  string `json:"alias"` // of the table in the text
	// Columns maps the current name of each column that the text sees to its name there.
	Columns map[string]string `json:"columns"`
}

// ZoneUse says how time zones affect a statement, including the plain views and functions that it uses.
type ZoneUse struct {
	Matters bool `json:"matters,omitzero"` // it may have other rows in another zone
	// HasForeignLiterals is set if a literal was written in another zone, and denotes another instant than it
	// would in the statement's zone.
	HasForeignLiterals bool `json:"foreign_literals,omitzero"`
}

// ImplicitClockStep is the option clock of a client view that needs one, and has none.
const ImplicitClockStep = time.Minute

// NoTableProblem says why a mirror does not copy a view of constants. No copy of a table would hold back its first
// rows, so its destination would be incomplete for a moment.
const NoTableProblem = "it reads no table, so there are no changes to follow: leave it as a view"

// NeedsStepsProblem says why a view that needs such a clock cannot be handed over. A refresh would miss the rows
// that are newer than the last step, and each step would rewrite the table.
const NeedsStepsProblem = "its rows would change all the time, as with now() - placed: select the time itself, " +
	"and subtract it in the queries that read the view"

// Relation returns the relation with an ID, or nil.
func (p *Plan) Relation(id string) *Relation {
	for _, r := range p.Relations {
		if r.ID == id {
			return r
		}
	}
	return nil
}

// ColumnNames returns the columns of a mirrored table, or of one of the job's views. It returns nil
// for any other target, whose columns may have changed since the plan was made.
func (p *Plan) ColumnNames(t Target) (names []string) {
	if t.Mirror != "" {
		table, _ := p.MirrorOf(t.Mirror).Table(t.Schema, t.Name)
		return table.Columns
	}
	view := cmp.Or(p.Relation(MaterializedRelation.ID(t.Name)), p.Relation(PlainViewRelation.ID(t.Name)))
	if view == nil || t.Job != "" {
		return nil
	}
	for _, c := range view.Columns {
		names = append(names, c.Name)
	}
	return names
}

// Renamed returns a copy of r whose nodes have other names. A node may have got several, or none.
func (r *Relation) Renamed(names func(node string) []string) *Relation {
	out := *r
	out.Nodes, out.Origins = nil, maps.Clone(r.Origins)
	for _, node := range r.Nodes {
		for _, name := range names(node) {
			if !slices.Contains(out.Nodes, name) {
				out.Nodes = append(out.Nodes, name)
			}
		}
	}
	for column, o := range r.Origins {
		if sources := names(o.Source); len(sources) > 0 {
			out.Origins[column] = ColumnOrigin{sources[0], o.Column}
		}
	}
	if r.Stars != nil {
		out.Stars = map[string][]string{}
	}
	for source, columns := range r.Stars {
		for _, name := range names(source) {
			out.Stars[name] = columns
		}
	}
	return &out
}

// ColumnOrigin is a column of a source.
type ColumnOrigin struct {
	Source string `json:"source"` // the name of its node
	Column string `json:"column"`
}

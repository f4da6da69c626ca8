package plan

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
)

// The statement of a client is text, which each start binds again. To keep its meaning through
// migrations, it sees the names that the database had when the statement arrived.

// Edition orders the statements of clients and the changes to the names in mirrored databases.
type Edition int32

// CurrentNames is the edition that sees all objects under the names that they have now.
const CurrentNames Edition = 1<<31 - 1

// FormerName is the name of a table, a column or a definition for the editions before Until.
type FormerName struct {
	Until  Edition `json:"until"`
	Schema string  `json:"schema,omitempty"`
	Name   string  `json:"name,omitempty"` // empty if the object did not exist yet
}

// FormerNames lists the names of an object that some statement may still use, oldest first.
type FormerNames []FormerName

// In returns the name that an edition sees, given the current one. The result is empty if the
// object is newer.
func (f FormerNames) In(e Edition, schema, name string) (string, string) {
	for _, former := range f {
		if e < former.Until {
			return former.Schema, former.Name
		}
	}
	return schema, name
}

// Editions returns the editions of client statements, including any that an undo may restore.
func (p *Plan) Editions() (sorted []Edition) {
	statements := p.Script.OfClients()
	for _, undo := range p.Undos {
		statements = append(statements, undo.Before...)
	}
	for _, s := range statements {
		sorted = append(sorted, s.Client.Edition)
	}
	slices.Sort(sorted)
	return slices.Compact(sorted)
}

// NextEdition returns the edition of the statements and the names that the next start finds.
// It is 0 in a job without mirrors.
func (p *Plan) NextEdition() (next Edition) {
	if len(p.Mirrors) == 0 {
		return 0
	}
	for _, e := range p.Editions() {
		next = e + 1
	}
	for _, former := range p.formerNames() {
		next = max(next, former.Until)
	}
	return next
}

// HasNewNames reports whether any object has been renamed or dropped since an edition.
func (p *Plan) HasNewNames(e Edition) bool {
	return slices.ContainsFunc(p.formerNames(), func(f FormerName) bool { return e < f.Until && f.Name != "" })
}

func (p *Plan) formerNames() (all []FormerName) {
	for _, m := range p.Mirrors {
		for _, d := range m.Dropped {
			all = append(all, d.Formerly...)
		}
		for _, t := range m.Tables {
			all = append(all, t.Formerly...)
			for _, names := range t.ColumnsFormerly {
				all = append(all, names...)
			}
		}
		for _, d := range m.Definitions {
			all = append(all, d.Formerly...)
			for _, names := range d.ColumnsFormerly {
				all = append(all, names...)
			}
		}
	}
	return all
}

// CurrentName returns the name of the table or view that an edition knows by another. If that
// relation has been dropped, the name stays, and so denotes a replacement; see CheckTarget.
func (m Mirror) CurrentName(e Edition, schema, name string) (string, string) {
	for _, t := range m.Tables {
		if s, n := t.Formerly.In(e, t.Schema, t.Table); s == schema && n == name && !t.Dropped {
			return t.Schema, t.Table
		}
	}
	for _, d := range m.Definitions {
		if s, n := d.Formerly.In(e, d.Schema, d.Name); s == schema && n == name && d.IsRelation() {
			return d.Schema, d.Name
		}
	}
	return schema, name
}

// ObjectClass groups the objects of a database that can take each other's place in a statement.
type ObjectClass string

// The classes.
const (
	RelationClass ObjectClass = "relation"
	FunctionClass ObjectClass = "function"
	TypeClass     ObjectClass = "type"
)

// Class returns the class of a definition.
func (d MirrorDefinition) Class() ObjectClass {
	switch {
	case d.IsRelation():
		return RelationClass
	case d.Kind == connectors.FunctionDefinition:
		return FunctionClass
	}
	return TypeClass
}

// DroppedObject is a former table or definition that a statement may still name. Only its owner can
// replace it for that statement, because any user of the database may be able to take the name.
type DroppedObject struct {
	Class    ObjectClass `json:"class"`
	Owner    string      `json:"owner"`
	Formerly FormerNames `json:"formerly"`
}

// CheckReplacement returns an error if an edition must not use a newer object, which has the given
// name and owner, in place of a dropped one.
func (m Mirror) CheckReplacement(e Edition, class ObjectClass, schema, name, owner string) (err error) {
	for _, d := range m.Dropped {
		s, n := d.Formerly.In(e, "", "")
		// The parser does not keep the case of a type's name.
		isNamesake := n == name || (class == TypeClass && strings.EqualFold(n, name))
		// A statement stores no schema for a function or a type, and would search its whole path.
		if d.Class != class || !isNamesake || (class == RelationClass && s != schema) {
			continue
		}
		if d.Owner == owner && s == schema {
			return nil
		}
		if d.Owner != owner {
			err = sqlstate.InsufficientPrivilege.Errorf("%s.%s has been dropped, and its replacement belongs to the "+
				"role %q instead of %q: to accept that, replace the view that names it", s, n, owner, d.Owner)
		}
	}
	return err
}

// HasDropped reports whether an edition knew an object of some name that no longer exists.
func (m Mirror) HasDropped(e Edition, class ObjectClass, name string) bool {
	for _, d := range m.Dropped {
		if _, was := d.Formerly.In(e, "", ""); d.Class == class && was == name {
			return true
		}
	}
	return false
}

// CheckTarget is CheckReplacement for the relation to which a statement is bound.
func (p *Plan) CheckTarget(e Edition, t Target) error {
	m := p.MirrorOf(t.Mirror)
	if len(m.Dropped) == 0 {
		return nil
	}
	now := p.Follow(e, t)
	table, _ := m.Table(now.Schema, now.Name)
	owner := table.Owner
	if view, ok := m.View(now.Schema, now.Name); ok {
		owner = view.Owner
	}
	if owner == "" { // There is no replacement.
		return nil
	}
	return m.CheckReplacement(e, RelationClass, t.Schema, t.Name, owner)
}

// Follow is like Mirror.CurrentName for any target.
func (p *Plan) Follow(e Edition, t Target) Target {
	t.Schema, t.Name = p.MirrorOf(t.Mirror).CurrentName(e, t.Schema, t.Name)
	return t
}

// TargetsOf returns the bindings of a client's statement, with the names that their targets have now.
func (p *Plan) TargetsOf(c Client) map[NameList]Target {
	targets := c.Bound.Targets()
	for name, t := range targets {
		targets[name] = p.Follow(c.Edition, t)
	}
	return targets
}

// ColumnWithID returns the current name of the column that has an id, as in connectors.Field.
func (t MirrorTable) ColumnWithID(id string) (name string, ok bool) {
	own, ok := strings.CutPrefix(id, t.ID)
	if i := slices.Index(t.ColumnIDs, own); ok && i >= 0 {
		return t.Columns[i], true
	}
	return "", false
}

// ColumnsIn returns the names by which an edition knows some columns, given their current names.
// A name is empty if the edition must not see that column.
func (t MirrorTable) ColumnsIn(e Edition, current []string) []string {
	// After a rename, the table is read again, and * must not gain columns because of that. A new column
	// may also have taken a former name.
	schema, table := t.Formerly.In(e, t.Schema, t.Table)
	hidesAdded := table != "" && (schema != t.Schema || table != t.Table)
	for column, formerly := range t.ColumnsFormerly {
		_, name := formerly.In(e, "", column)
		hidesAdded = hidesAdded || (name != "" && name != column)
	}
	names := make([]string, len(current))
	for i, column := range current {
		_, names[i] = t.ColumnsFormerly[column].In(e, "", column)
		if names[i] == "" && !hidesAdded {
			names[i] = column
		}
	}
	return names
}

// ExcludedNamesIn is like ColumnsIn for excluded columns. One that has been added since must not make the * of an
// earlier statement fail.
func (t MirrorTable) ExcludedNamesIn(e Edition, current []ExcludedColumn) (names []string) {
	for _, c := range current {
		_, name := t.ColumnsFormerly[c.Name].In(e, "", c.Name)
		names = append(names, name)
	}
	return names
}

// HasLostName reports whether a node of p reads a mirrored table, and a rename has since given the
// name of that table, or of a column in use, to another one. The statements that follow the rename
// would find the wrong values under that name in the stored rows.
func (p *Plan) HasLostName(n *Node, next *Plan) bool {
	if n.Source == nil || n.Mirror == nil || n.Mirror.Role != MirrorQuery {
		return false
	}
	m := p.MirrorOf(n.Mirror.Name)
	was, _ := m.Table(n.Mirror.Schema, n.Mirror.Table)
	is, _ := next.MirrorOf(m.Name).Table(n.Mirror.Schema, n.Mirror.Table)
	if was.ID != is.ID {
		return is.ID != "" && slices.ContainsFunc(m.Tables, func(t MirrorTable) bool { return t.ID == is.ID })
	}
	for i, id := range is.ColumnIDs {
		k := slices.Index(was.ColumnIDs, id)
		if k >= 0 && was.Columns[k] != is.Columns[i] && n.ColumnIndex(is.Columns[i]) >= 0 {
			return true
		}
	}
	return false
}

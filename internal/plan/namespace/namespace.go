// Package namespace resolves the names of a job's relations. The job, SQL sessions and pg_catalog
// all use it, so that a name means the same in a view, in a query and in a listing.
//
// A job is a database. Mirrored tables keep their schemas, and clients may add more schemas. The
// relations of the script are in the job's own schema, which has the name of the job.
//
// # Invariants
//
//   - A [Catalog] is a pure function of a plan, and is immutable.
//   - A view hides a mirrored relation of the same schema and name, so nothing that happens in the
//     source database can take a name from a view.
//   - A name without a schema means a view of the script rather than a mirrored relation in public.
//   - Each view has a [Key], by which checkpoints, commands and other jobs know it.
//
// The package does not remember what a name has meant. Statements store that as plan.Bindings.
package namespace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Public is the schema of the default search path.
const Public = "public"

// Kind says how a relation gets its rows.
type Kind int

// The kinds of relation. Only the job can read the last two.
const (
	Materialized Kind = iota + 1
	PlainView         // of a client
	Table             // of a mirror without a destination
	DatabaseView      // a plain view in the database of a mirror
	Unmaintained      // a materialized view there; no name resolves to it
	CopiedTable       // of a mirror with a destination
	Declared          // a table or a plain view of the script
)

// Relation is an entry of a catalog.
type Relation struct {
	Schema, Name string
	Kind         Kind
	Target       plan.Target
	Statement    *plan.Statement // with which a client has created it; nil for any other relation
}

// IsMirrored reports whether the relation belongs to the database of a mirror.
func (r *Relation) IsMirrored() bool { return r.Target.Mirror != "" }

// Key returns the name of a view within its job. The schema is as in plan.Client.In. The job's own
// schema and public share their keys, so that job.view can name a view of either.
func Key(schema, name string) string {
	if schema == "" || schema == Public {
		return name
	}
	return schema + "." + name
}

// NameOf returns the name, without a schema, of the view that a client's statement concerns.
func NameOf(c plan.Client) string { return strings.TrimPrefix(c.View, Key(c.In, "")) }

// Catalog holds the schemas and relations of a job.
type Catalog struct {
	Job       string
	Schemas   []string // sorted
	Relations []*Relation

	// defaults has public, and the schema of each mirror that has no other, as is usual in MySQL.
	defaults     []string
	databases    []database
	byName       map[string][]*Relation // in lower case
	byTarget     map[plan.Target]*Relation
	unmaintained []*Relation
	shadowing    map[plan.Target]bool // as in connectors.Defaults
}

// database holds the rules by which the database of a mirror finds a name without a schema.
type database struct {
	mirror  string
	path    []string // its search path, followed by public and by its only schema
	imposed []string // as in connectors.Defaults
}

// Of returns the catalog of a plan, of which it uses the job's name, the script and the mirrors.
// others has the relations that a Go program adds to the job's own schema, by name.
func Of(p *plan.Plan, others map[string]Kind) *Catalog {
	c := &Catalog{Job: p.Job, Schemas: []string{Public, p.Job}, defaults: []string{Public},
		byName: map[string][]*Relation{}, byTarget: map[plan.Target]*Relation{}, shadowing: map[plan.Target]bool{}}
	for i := range p.Script {
		c.addStatement(&p.Script[i])
	}
	for name, kind := range others {
		c.addOwn(name, kind)
	}
	for _, m := range p.Mirrors {
		c.addMirror(m)
	}
	slices.SortStableFunc(c.Relations, func(a, b *Relation) int {
		return cmp.Or(strings.Compare(a.Schema, b.Schema), strings.Compare(a.Name, b.Name))
	})
	slices.Sort(c.Schemas)
	c.Schemas = slices.Compact(c.Schemas)
	return c
}

func (c *Catalog) addStatement(s *plan.Statement) {
	switch {
	case s.IsSchema():
		c.Schemas = append(c.Schemas, s.Client.In)
	case s.IsClientView():
		r := &Relation{Schema: cmp.Or(s.Client.In, c.Job), Name: NameOf(s.Client), Kind: Materialized,
			Target: plan.Target{Name: s.Client.View}, Statement: s}
		if s.IsPlainView() {
			r.Kind = PlainView
		}
		c.add(r)
	case s.View != "":
		c.addOwn(s.View, Materialized)
	case s.Declares != "":
		c.addOwn(s.Declares, Declared)
	}
}

func (c *Catalog) addOwn(name string, kind Kind) {
	c.add(&Relation{Schema: c.Job, Name: name, Kind: kind, Target: plan.Target{Name: name}})
}

func (c *Catalog) addMirror(m plan.Mirror) {
	var schemas []string
	for _, t := range m.Tables {
		if t.Dropped {
			continue
		}
		r := &Relation{Schema: t.Schema, Name: t.Table, Kind: CopiedTable, Target: m.TargetOf(t)}
		if t.IsOnDemand() {
			r.Kind = Table
		}
		schemas = append(schemas, t.Schema)
		c.add(r)
	}
	for _, d := range m.Definitions {
		r := &Relation{Schema: d.Schema, Name: d.Name, Target: plan.Target{Mirror: m.Name, Schema: d.Schema, Name: d.Name}}
		switch d.Kind {
		case connectors.ViewDefinition:
			r.Kind = DatabaseView
			c.add(r)
		case connectors.MaterializedDefinition:
			r.Kind = Unmaintained
			c.unmaintained = append(c.unmaintained, r)
			c.Schemas = append(c.Schemas, d.Schema)
		}
	}
	for _, name := range m.Shadowing {
		c.shadowing[plan.Target{Mirror: m.Name, Schema: name.Schema, Name: name.Table}] = true
	}
	path := plan.DefaultPath(m.Defaults)
	if schemas = slices.Compact(schemas); len(schemas) == 1 {
		c.defaults = append(c.defaults, schemas[0])
		path = append(slices.Clip(path), schemas[0])
	}
	c.databases = append(c.databases, database{mirror: m.Name, path: path, imposed: m.Imposed})
}

func (c *Catalog) add(r *Relation) {
	if c.byTarget[r.Target] != nil { // The script comes first, and keeps its names.
		return
	}
	c.byTarget[r.Target] = r
	folded := strings.ToLower(r.Name)
	c.byName[folded] = append(c.byName[folded], r)
	c.Relations = append(c.Relations, r)
	c.Schemas = append(c.Schemas, r.Schema)
}

// HasSchema reports whether a schema exists.
func (c *Catalog) HasSchema(name string) bool { return slices.Contains(c.Schemas, name) }

// Find returns the relation to which a name has been bound, or nil if that no longer exists.
func (c *Catalog) Find(t plan.Target) *Relation { return c.byTarget[t] }

// Scope is the context of a name.
type Scope struct {
	Path []string // the search path
	// Sees reports whether a relation exists for the author of the name. If it is nil, all do.
	Sees func(*Relation) bool
}

func (s Scope) sees(r *Relation) bool { return r != nil && (s.Sees == nil || s.Sees(r)) }

// SearchPath returns the schemas in which a name without one is looked up. If a path has public or
// the job's own schema, it continues with the other one, and with the only schema of a mirror.
func (c *Catalog) SearchPath(path []string) []string {
	if !slices.Contains(path, Public) && !slices.Contains(path, c.Job) {
		return path
	}
	for _, schema := range append([]string{c.Job}, c.defaults...) {
		if !slices.Contains(path, schema) {
			path = append(slices.Clip(path), schema)
		}
	}
	return path
}

// Resolve returns the relation that a name denotes, or nil. It fails if the name is ambiguous.
// Parts without quotes must be in lower case. The first of three parts may select a mirror.
// Otherwise it is the name by which the client knows the database, and is ignored.
func (c *Catalog) Resolve(s Scope, name []plan.Identifier) (*Relation, error) {
	id := name[len(name)-1]
	keyed := c.Find(plan.Target{Name: id.Name})
	if len(name) == 1 {
		r, err := c.search(s, c.SearchPath(s.Path), id)
		if r == nil && err == nil && slices.Contains(s.Path, c.Job) && s.sees(keyed) { // as from the job's page
			return keyed, nil
		}
		return r, err
	}
	if len(name) > 3 {
		return nil, nil
	}
	schema := name[len(name)-2]
	if len(name) == 3 {
		// The client's name for the database may equal the mirror's name, so client views count too.
		isMeant := func(r *Relation) bool { return s.sees(r) && (r.Statement != nil || r.Target.Mirror == name[0].Name) }
		if r, err := c.In(Scope{Sees: isMeant}, schema, id); r != nil || err != nil {
			return r, err
		}
	}
	if r, err := c.In(s, schema, id); r != nil || err != nil {
		return r, err
	}
	switch {
	case schema.Name == c.Job && s.sees(keyed):
		return keyed, nil
	case schema.Name == c.Job:
		return c.search(s, c.defaults, id)
	case schema.Name == Public && s.sees(keyed) && keyed.Statement == nil: // A script may write this schema.
		return keyed, nil
	}
	isOfMirror := func(r *Relation) bool { return s.sees(r) && r.Target.Mirror == schema.Name }
	return c.search(Scope{Sees: isOfMirror}, c.defaults, id)
}

// ResolveInScript is like Resolve for the job's script, which has no search path of its own. A name without a
// schema means a relation of the job, or else the one that the database of a mirror would choose.
func (c *Catalog) ResolveInScript(sees func(*Relation) bool, name []plan.Identifier) (*Relation, error) {
	s := Scope{Path: []string{c.Job}, Sees: sees}
	if len(name) > 1 {
		return c.Resolve(s, name)
	}
	own := Scope{Path: s.Path, Sees: func(r *Relation) bool { return !r.IsMirrored() && s.sees(r) }}
	if r, err := c.Resolve(own, name); r != nil || err != nil {
		return r, err
	}
	var found []*Relation
	var refusal error // Another mirror of the same database may have the table that this one lacks.
	for _, db := range c.databases {
		r, err := c.inDatabase(s, db, name[0])
		if r != nil {
			found = append(found, r)
		}
		refusal = cmp.Or(refusal, err)
	}
	found = prefer(found, func(r *Relation) bool { return r.Name == name[0].Name })
	found = prefer(found, func(r *Relation) bool { return r.Kind != CopiedTable })
	switch len(found) {
	case 0:
		return nil, refusal
	case 1:
		return found[0], nil
	}
	return nil, errSeveralMirrors(name[0].Name, found[0], found[1])
}

// inDatabase returns the relation that the database of a mirror would choose for a name without a schema, or nil.
func (c *Catalog) inDatabase(s Scope, db database, id plan.Identifier) (*Relation, error) {
	ofMirror := Scope{Sees: func(r *Relation) bool { return r.Target.Mirror == db.mirror && s.sees(r) }}
	r, err := c.firstOnPath(ofMirror, db.path, id)
	if r != nil && slices.Contains(db.imposed, r.Schema) {
		return nil, fmt.Errorf("the database's owner has put schema %[2]s on the search path, and could so choose which "+
			"table the name %[1]s means: write %[2]s.%[1]s", r.Name, r.Schema)
	}
	return r, err
}

func errSeveralMirrors(name string, a, b *Relation) error {
	inFull := func(r *Relation) string { return r.Target.Mirror + "." + r.Schema + "." + r.Name }
	return sqlstate.DuplicateAlias.Errorf("several mirrors have a table %s: write %s or %s", name, inFull(a), inFull(b))
}

// search returns the first relation with a name in some schemas. A table that a mirror copies comes
// last, because sessions cannot see it, and must find the same relation as the job.
func (c *Catalog) search(s Scope, schemas []string, id plan.Identifier) (*Relation, error) {
	listed := Scope{Sees: func(r *Relation) bool { return r.Kind != CopiedTable && s.sees(r) }}
	if r, err := c.firstOnPath(listed, schemas, id); r != nil || err != nil {
		return r, err
	}
	return c.firstOnPath(s, schemas, id)
}

func (c *Catalog) firstOnPath(s Scope, schemas []string, id plan.Identifier) (*Relation, error) {
	// A name in another case counts only if no schema has the exact name.
	for _, id := range []plan.Identifier{{Name: id.Name, Quoted: true}, id} {
		for i, schema := range schemas {
			r, err := c.OnPath(s, schema, id)
			if r != nil {
				err = c.CheckUnshadowed(r, schemas[:i])
			}
			if err != nil {
				return nil, err
			} else if r != nil {
				return r, nil
			}
		}
	}
	return nil, nil
}

// CheckUnshadowed returns an error if the database of r would find another relation in one of some schemas.
func (c *Catalog) CheckUnshadowed(r *Relation, schemas []string) error {
	for _, schema := range schemas {
		if c.shadowing[plan.Target{Mirror: r.Target.Mirror, Schema: schema, Name: r.Name}] {
			return sqlstate.UndefinedTable.Errorf("in the database, %s means %s.%[1]s, which the job cannot read: add it to "+
				"the tables of mirror %[3]q, or write %[4]s.%[1]s", r.Name, schema, r.Target.Mirror, r.Schema)
		}
	}
	return nil
}

// In is like Resolve, but looks only in one schema.
func (c *Catalog) In(s Scope, schema, id plan.Identifier) (*Relation, error) {
	var found []*Relation
	for _, r := range c.byName[strings.ToLower(id.Name)] {
		if matches(schema, r.Schema) && matches(id, r.Name) && s.sees(r) {
			found = append(found, r)
		}
	}
	found = prefer(found, func(r *Relation) bool { return r.Schema == schema.Name && r.Name == id.Name })
	found = prefer(found, func(r *Relation) bool { return !r.IsMirrored() })
	found = prefer(found, func(r *Relation) bool { return r.Kind != CopiedTable })
	switch {
	case len(found) == 1:
		if err := c.checkCase(found[0], schema.Name, id.Name); err != nil {
			return nil, err
		}
		return found[0], nil
	case len(found) > 1 && found[0].Target.Mirror != found[1].Target.Mirror:
		return nil, errSeveralMirrors(schema.Name+"."+id.Name, found[0], found[1])
	}
	return nil, nil
}

// checkCase returns an error if a name matches r only when case is ignored, and the database has a relation
// with exactly that name.
func (c *Catalog) checkCase(r *Relation, schema, name string) error {
	for t := range c.shadowing {
		isMeant := t.Name == name && (r.Name != name || (r.Schema != schema && t.Schema == schema))
		if isMeant && t.Mirror == r.Target.Mirror && c.Find(t) == nil {
			return sqlstate.UndefinedTable.Errorf("the database has a relation with exactly the name %s, which the job "+
				`cannot read: add it to the tables of mirror %q, or write "%s"."%s"`, name, t.Mirror, r.Schema, r.Name)
		}
	}
	return nil
}

// OnPath is In for a name without a schema, and one schema of the search path.
func (c *Catalog) OnPath(s Scope, schema string, id plan.Identifier) (*Relation, error) {
	r, err := c.In(s, plan.Identifier{Name: schema, Quoted: true}, id)
	if r == nil || !r.IsMirrored() || schema != Public {
		return r, err
	}
	// Any user of the database may have created r, to replace the view for its readers.
	view := c.Find(plan.Target{Name: id.Name})
	if s.sees(view) && view.Kind == Materialized && view.Statement == nil {
		return view, nil
	}
	return r, nil
}

// IsListed reports whether the schema and the name of a relation denote that relation.
func (c *Catalog) IsListed(s Scope, r *Relation) bool {
	found, _ := c.In(s, plan.Identifier{Name: r.Schema, Quoted: true}, plan.Identifier{Name: r.Name, Quoted: true})
	return found == r
}

func matches(id plan.Identifier, name string) bool {
	return id.Name == name || (!id.Quoted && strings.EqualFold(id.Name, name))
}

// prefer returns the relations that pass a test, or all if none does.
func prefer(all []*Relation, passes func(*Relation) bool) (preferred []*Relation) {
	for _, r := range all {
		if passes(r) {
			preferred = append(preferred, r)
		}
	}
	if preferred == nil {
		return all
	}
	return preferred
}

// Elsewhere returns a hint for an error, if another schema has a relation with the missing name.
func (c *Catalog) Elsewhere(s Scope, id plan.Identifier) string {
	for _, r := range c.byName[strings.ToLower(id.Name)] {
		if r.Name == id.Name && s.sees(r) {
			return " (did you mean " + r.Schema + "." + r.Name + "?)"
		}
	}
	for _, r := range c.unmaintained {
		if r.Name == id.Name && s.sees(r) {
			return "; the database's materialized view " + r.Schema + "." + r.Name + " cannot be captured, so run its " +
				"CREATE MATERIALIZED VIEW here too"
		}
	}
	return ""
}

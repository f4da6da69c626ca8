package sqljob

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// A name is resolved once, by package namespace. The plan then stores its target, so that a new
// relation of the same name cannot change what a statement reads.

// scriptNames holds the catalog of a compilation, and the bindings of the job's file.
type scriptNames struct {
	*namespace.Catalog
	earlier, bound map[plan.NameList]plan.Target // as in plan.Plan.Bound
}

func (c *compiler) newNames() scriptNames {
	own := map[string]namespace.Kind{} // only the streams of a Go program are missing from the text
	for _, r := range c.script.relations {
		own[r.name] = namespace.Declared
	}
	return scriptNames{
		Catalog: namespace.Of(&plan.Plan{Job: c.Outline.Job, Script: c.Outline.Script, Mirrors: c.Mirrors}, own),
		earlier: c.Earlier.Bound.Targets(),
		bound:   map[plan.NameList]plan.Target{},
	}
}

// storeBindings adds the targets of all names to the plan.
func (c *compiler) storeBindings() {
	bound := c.Plan.Bound.Targets() // a Go program may have several scripts
	if len(c.Outline.Omitted) > 0 { // a failed view will need its names again
		maps.Copy(bound, c.names.earlier)
	}
	maps.Copy(bound, c.names.bound)
	if len(bound) > 0 {
		c.Plan.Bound = plan.BindingsOf(bound)
	}
	c.Plan.Script = slices.Clone(c.Plan.Script)
	for i, s := range c.Plan.Script {
		if r := c.clients.named[s.Client.View]; r != nil && s.IsClientView() && len(r.targets) > 0 {
			c.Plan.Script[i].Client.Bound = plan.BindingsOf(r.targets)
			if len(r.inputs) > 0 {
				c.Plan.Script[i].Client.Inputs = plan.InputColumnsOf(r.inputs)
			}
		}
	}
}

// author returns the relation whose text has the names that are being bound.
func (c catalog) author() *relation { return cmp.Or(c.within, c.binding[len(c.binding)-1]) }

// lookup returns the relation that a name denotes.
func (c catalog) lookup(name []parser.Ident) (*relation, error) {
	target, err := c.targetOf(name)
	if err != nil {
		return nil, err
	}
	return c.relationOf(target)
}

// targetOf resolves a name, and follows any renames in a mirrored database.
func (c catalog) targetOf(name []parser.Ident) (plan.Target, error) {
	if view := c.author().copies; view != nil {
		return view.target(), nil
	}
	if !c.author().client.IsFromClient() {
		return c.resolveInScript(name)
	}
	target, err := c.resolveForClient(name)
	if err := c.listings().CheckTarget(c.author().edition(), target); err != nil {
		return plan.Target{}, err
	}
	return c.listings().Follow(c.author().edition(), target), err
}

// resolveInScript resolves a name in the job's file. A schema that the job lacks is another job.
func (c catalog) resolveInScript(name []parser.Ident) (plan.Target, error) {
	if r, err := c.script.lookup(name); err == nil { // The script's own names never depend on a database.
		return plan.Target{Name: r.name}, nil
	}
	scope := namespace.Scope{Sees: func(r *namespace.Relation) bool {
		// If the mirror is named like its job, the view orders can thus read the table shop.orders.
		isItself := r.Target == plan.Target{Name: c.author().name}
		return r.Statement == nil && !(isItself && c.script.isMirrored(name))
	}}
	target, err := c.findTarget(scope, name)
	if err == nil && target.Mirror == "" {
		return target, nil
	}
	spelling, schema := parser.Spelling(name), name[0].Normalized()
	mayBeJob := len(name) == 2 && schema != namespace.Public && schema != c.Outline.Job && !c.script.isMirrored(name)
	earlier := c.names.earlier[spelling]
	hasMoved := err == nil && len(name) == 1 && target != earlier && c.hasListed(earlier)
	switch {
	case hasMoved && !c.wasInScript(c.author()): // The script has one binding for each spelling.
		return target, fmt.Errorf("the name %s now means %s.%s in the database, but the job's earlier statements "+
			"still read %s.%s: write the schema that you mean", name[0].Name, target.Schema, target.Name,
			earlier.Schema, earlier.Name)
	case c.hasListed(earlier) || (earlier.Job != "" && mayBeJob):
		target = earlier
	case err != nil && mayBeJob && !c.hasMirror(earlier.Mirror): // A dropped table must not turn into a job's view.
		target = plan.Target{Job: schema, Name: name[1].Normalized()}
	case err != nil:
		return target, err
	}
	c.names.bound[spelling] = target
	return target, nil
}

// wasInScript reports whether the script of the last start had a view or a table with the name of r.
func (c catalog) wasInScript(r *relation) bool {
	return slices.ContainsFunc(c.Earlier.Script, func(s plan.Statement) bool {
		return s.View == r.name || s.Declares == r.name
	})
}

func (c catalog) hasMirror(name string) bool {
	return slices.ContainsFunc(c.Mirrors, func(m plan.Mirror) bool { return m.Name == name })
}

// hasListed reports whether a mirror has a relation, or has had it until it was dropped.
func (c catalog) hasListed(target plan.Target) bool {
	m := (&plan.Plan{Mirrors: c.Mirrors}).MirrorOf(target.Mirror)
	isTarget := func(t plan.MirrorTable) bool { return m.TargetOf(t) == target }
	return c.names.Find(target) != nil || slices.ContainsFunc(m.Tables, isTarget)
}

// resolveForClient resolves a name in the view of a client.
func (c catalog) resolveForClient(name []parser.Ident) (target plan.Target, err error) {
	view, spelling := c.author(), parser.Spelling(name)
	client := view.client.Client
	// clientview.Apply has bound the names that meant client views when the statement was made.
	scope := namespace.Scope{Path: clientview.PathOf(c.Outline.Job, client),
		Sees: func(r *namespace.Relation) bool { return r.Statement == nil || client.Bound == "" }}
	target, isBound := view.targets[spelling]
	last := len(name) - 1
	switch {
	case isBound && target.Mirror != "" && !slices.Contains(c.script.mirrors, target.Mirror):
		// The script may have renamed the mirror.
		scope.Sees = (*namespace.Relation).IsMirrored
		target, err = c.findTarget(scope, []parser.Ident{quoted(target.Schema), quoted(target.Name)})
	case isBound:
	case last > 0 && client.MayFollow(name[last-1].Normalized(), name[last].Normalized()):
		target = plan.Target{Job: name[last-1].Normalized(), Name: name[last].Normalized()}
		err = checkpoint.CheckName(target.Job) // it becomes part of an object's key
	default:
		target, err = c.findTarget(scope, name)
	}
	if err == nil {
		view.targets[spelling] = target
	}
	return target, err
}

func quoted(name string) parser.Ident {
	return parser.Ident{Name: name, Quoted: true}
}

// findTarget resolves a name in the job's catalog, or else among all tables of the mirror that it
// begins with.
func (c catalog) findTarget(scope namespace.Scope, name []parser.Ident) (plan.Target, error) {
	parts := parser.Identifiers(name)
	mirrorName, table, _ := declared.SplitMirrored(name)
	if c.script.isMirrored(name) { // shop.orders never means a table that another mirror copies
		sees := scope.Sees
		scope.Sees = func(r *namespace.Relation) bool {
			return sees(r) && (r.Kind != namespace.CopiedTable || r.Target.Mirror == mirrorName)
		}
	}
	var r *namespace.Relation
	var err error
	if c.author().client.IsFromClient() {
		r, err = c.names.Resolve(scope, parts)
	} else {
		r, err = c.names.ResolveInScript(scope.Sees, parts)
	}
	// The first of three parts is otherwise ignored, but must not lead to another mirror's table.
	if r != nil && (len(name) < 3 || !r.IsMirrored() || r.Target.Mirror == mirrorName || !c.script.isMirrored(name)) {
		return r.Target, nil
	}
	if err != nil {
		return plan.Target{}, err
	}
	isOwn := mirrorName == c.Outline.Job && c.author().client.IsFromClient()
	if c.script.isMirrored(name) && !(isOwn && c.Outline.Node(mirrorName).Mirror.OnDemand) {
		return c.findMirrored(mirrorName, table)
	}
	id := parts[len(parts)-1]
	var known []string
	for _, r := range c.names.Relations {
		if r.Name != id.Name && (r.Statement == nil || c.author().client.IsFromClient()) {
			known = append(known, r.Name)
		}
	}
	hint := cmp.Or(c.names.Elsewhere(scope, id), base.DidYouMean(id.Name, known))
	if c.script.fakes != nil && len(c.script.mirrors) > 0 {
		hint += ": if it is a table of a mirror, begin the test with its CREATE TABLE"
	}
	if len(parts) > 1 {
		return plan.Target{}, fmt.Errorf("there is no table or view %s.%s%s", parts[len(parts)-2].Name, id.Name, hint)
	}
	return plan.Target{}, fmt.Errorf("there is no table or view %q%s", name[0].Name, hint)
}

// relationOf returns the relation to which a name is bound.
func (c catalog) relationOf(t plan.Target) (*relation, error) {
	switch {
	case t.Job != "":
		return c.followedView(t.Job, t.Name)
	case t.Mirror != "":
		return c.mirroredTable(t.Mirror, connectors.TableName{Schema: t.Schema, Table: t.Name})
	}
	// A view of the script takes over from a client's, but a table of the script does not.
	if r := cmp.Or(c.clients.named[t.Name], c.script.named[t.Name]); r != nil && c.author().client.IsFromClient() {
		return r, nil
	}
	return c.script.lookup([]parser.Ident{quoted(t.Name)})
}

// followedView returns the view of another job, as a table with the connector view.
func (c catalog) followedView(job, view string) (_ *relation, err error) {
	reader := c.binding[len(c.binding)-1]
	r := &relation{name: job + "-" + view, source: reader.source, offset: reader.offset}
	if strings.Contains(view, "-") { // the name must show where the job's name ends
		r.name = job + "/" + view
	}
	if c.script.named[r.name] != nil {
		return nil, fmt.Errorf("the source for %s.%s needs the name %q: rename the table or view that has it", job,
			view, r.name)
	}
	r.follows = plan.TableName{Job: job, View: view}
	r.table, err = declared.JobView(c.script.connectors, r.text, parser.Span{Start: r.offset}, job, view)
	return r, err
}

// followRenames files the earlier queries of the views that clients have renamed under their new
// names. Two views may have exchanged their names, and a new one may have taken an old name.
func (c *compiler) followRenames() {
	identity := func(s plan.Statement) plan.Client {
		return plan.Client{Request: s.Client.Request, Position: s.Client.Position}
	}
	current, renamed := map[plan.Client]string{}, map[string]string{}
	for _, r := range c.clients.named {
		current[identity(r.client)] = r.name
	}
	for _, s := range c.Earlier.Script {
		if name := current[identity(s)]; s.View != "" && name != "" && name != s.View {
			renamed[s.View] = name
		}
	}
	moved := map[queryKey]*plan.Query{}
	for key, q := range c.earlier {
		if name := renamed[key.name]; name != "" {
			delete(c.earlier, key)
			key.name = name
			moved[key], c.claimed[q] = q, true
		}
	}
	maps.Copy(c.earlier, moved)
}

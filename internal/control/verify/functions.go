package verify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/rowhash"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// function is a function in SQL, of the script or of a mirrored database. Its relation describes the body.
type function struct {
	relation
	tree    *parser.CreateFunction
	mirror  string // empty if the script defines it
	isAdded bool   // with the tables and functions that it uses
	isOpen  bool   // it is being added
}

// callOf returns the name and the number of arguments of a call. The name is zero for any other node.
func callOf(node parser.Statement) (name parser.FunctionName, args int) {
	switch n := node.(type) {
	case *parser.Call:
		return n.Written, len(n.Args) + len(n.Named)
	case *parser.TableFunction:
		return n.Written, len(n.Args) + len(n.Named)
	}
	return name, 0
}

// addCalls adds the functions that a view or a function calls. Overloads that differ only in their types are left
// to the database, which then finds no such function.
func (q *viewQuery) addCalls(r *relation) error {
	r.calls = map[parser.Expr]*function{}
	return parser.Walk(r.query, func(node parser.Statement, _ int) error {
		name, args := callOf(node)
		if name.Name == "" || name.Schema == "pg_catalog" {
			return nil
		}
		found := slices.DeleteFunc(q.overloads(r, name), func(f *function) bool { return !f.takes(args) })
		// A function such as round(float8, int) calls the built-in one of the same name.
		if len(found) != 1 || found[0].isOpen {
			return nil
		}
		r.calls[node] = found[0]
		return q.addFunction(found[0], r.clock)
	})
}

func (f *function) takes(args int) bool {
	if f.tree == nil || f.query == nil {
		return false
	}
	all := f.tree.Parameters
	return args == len(all) || (args > len(all) && f.tree.Variadic) || (args < len(all) && all[args].Default != nil)
}

// overloads returns the functions that a name may denote in the text of r.
func (q *viewQuery) overloads(r *relation, name parser.FunctionName) (found []*function) {
	for _, s := range q.plan.Script {
		mayDefine := !s.IsFromClient() && strings.Contains(strings.ToLower(s.Text), strings.ToLower(name.Name))
		// The value of a ${NAME} must not reach the database's log.
		if r.definition.ID == "" && mayDefine && !strings.Contains(s.Text, "${") {
			f := q.function(s.Text, s.Text)
			if f.tree != nil && strings.EqualFold(f.tree.Name.Name, name.Name) {
				f.path, f.bound = q.plan.Defaults().SearchPath, q.plan.Bound.Targets()
				found = append(found, f)
			}
		}
	}
	if found != nil { // The script's functions hide those of the database.
		return found
	}
	for _, m := range q.plan.Mirrors {
		for _, d := range m.Definitions {
			schema, own := d.Formerly.In(r.edition, d.Schema, d.Name)
			isVisible := schema == name.Schema || (name.Schema == "" && slices.Contains(r.path, schema))
			isChosen := !r.definition.IsBound || slices.Contains(r.definition.Calls, d.ID)
			if d.Kind != connectors.FunctionDefinition || own != name.Name || !isVisible || !isChosen {
				continue
			}
			f := q.function(d.ID, d.SQL)
			f.mirror, f.definition, f.path = m.Name, d.Definition, d.Path
			if d.Path == nil {
				f.path = m.SearchPath
			}
			found = append(found, f)
		}
	}
	return found
}

// function parses a statement once. The result has no tree unless the statement creates a function.
func (q *viewQuery) function(key, text string) *function {
	if f := q.functions[key]; f != nil {
		return f
	}
	f := &function{relation: relation{text: text, edition: plan.CurrentNames, bound: map[plan.NameList]plan.Target{}}}
	q.functions[key] = f
	if statements, err := parser.ParseScript(text); err == nil && len(statements) == 1 {
		if f.tree, _ = statements[0].(*parser.CreateFunction); f.tree != nil {
			f.name, f.query = f.tree.Name.Name, f.tree.Query
		}
	}
	return f
}

// addFunction adds the relations and the functions that a body uses.
func (q *viewQuery) addFunction(f *function, clock time.Duration) error {
	if f.isAdded {
		return nil
	}
	f.isAdded, f.isOpen, f.clock = true, true, clock
	defer func() { f.isOpen = false }()
	for _, t := range parser.NodesOf[*parser.TypeName](f.tree) {
		q.qualifyEnum(t, f.edition)
	}
	readsView := false
	for _, ref := range parser.TablesOf(f.query) {
		target, err := q.targetIn(f, ref.Name)
		if err == nil {
			f.bound[parser.Spelling(ref.Name)] = target
			err = q.add(target, clock)
		}
		if err != nil {
			return err
		}
		readsView = readsView || q.relations[target].query != nil
	}
	err := q.addCalls(&f.relation)
	// The functions that it reaches inherit its path, whereas each is restated under one path.
	if f.definition.Path != nil && !f.definition.IsBound && (readsView || len(f.calls) > 0) {
		q.doubt = "the function " + f.name + " passes its search path on to other functions"
	}
	return err
}

// targetIn resolves the name of a relation in the body of a function.
func (q *viewQuery) targetIn(f *function, name []parser.Ident) (plan.Target, error) {
	own, schemas := name[len(name)-1].Normalized(), f.path
	if f.mirror == "" {
		return cmp.Or(f.bound[parser.Spelling(name)], plan.Target{Name: own}), nil
	}
	if len(name) > 1 {
		schemas = []string{name[len(name)-2].Normalized()}
	}
	listing := q.plan.MirrorOf(f.mirror)
	for _, schema := range schemas {
		_, isTable := listing.Table(schema, own)
		if _, isView := listing.View(schema, own); isTable || isView {
			return plan.Target{Mirror: f.mirror, Schema: schema, Name: own}, nil
		}
	}
	return plan.Target{}, fmt.Errorf("the function %s reads %s, which is not in the mirror", f.name, own)
}

// functionNames returns the names of the functions that the query may inline.
func (q *viewQuery) functionNames() (all []string) {
	for _, f := range q.functions {
		if f.isAdded {
			all = append(all, f.name)
		}
	}
	return all
}

// names implements parser.Names for the text of a view or a function.
type names struct {
	query *viewQuery
	db    rowhash.Querier
	in    *relation
}

func (n names) Relation(name []parser.Ident) string {
	return n.query.inputSQL(n.db, n.in, parser.Spelling(name))
}

func (n names) Function(call parser.Expr) *parser.Inlined {
	f := n.in.calls[call]
	// Only the types of the arguments could tell whether the call means a built-in function.
	if name, _ := callOf(call); f == nil || (name.Schema == "" && slices.Contains(n.query.builtIn, name.Name)) {
		return nil
	}
	return &parser.Inlined{CreateFunction: f.tree, Source: f.text, Names: names{n.query, n.db, &f.relation}}
}

package planner

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/jsonb"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/plan"
)

// accessOf returns how e reads its first operand. A cast to JSON copies it.
func accessOf(e plan.Expr) kernel.Access {
	switch {
	case len(e.Args) == 0:
		return kernel.WholeValue
	case e.Op == plan.OpCast && (e.Type == types.ArrowName(types.JSON) || e.Type == types.ArrowName(types.JSONText)):
		return kernel.Copy
	case e.Op != plan.OpCall:
		return kernel.WholeValue
	}
	return kernel.TraitsOf(e.Func).Access
}

// Schemaless describes the columns and members that the plan reads with JSON operators such as ->>.
// It runs before types are known, so it goes by name alone.
//
// names lists, in lower case, the columns and fields that are read in no other way. members maps
// the lowercase name of any operand to the members that are looked up in it, and each of these to
// whether it is read in no other way. The member "" stands for members that the plan does not name.
func Schemaless(p *plan.Plan) (names []string, members map[string]map[string]bool) {
	u := jsonUses{typed: map[string]bool{}, origins: map[string][]string{}, members: map[string]map[string]bool{}}
	for _, n := range p.Nodes {
		if n.Notes.ChosenKey { // any type will do
			continue
		}
		_, refs := n.Editable()
		for _, e := range refs.Exprs {
			passed := n.Unnest == nil && e.Op == plan.OpCol && (e.Name == "" || e.Name == e.Column)
			if !passed || strings.Contains(e.Column, ".") {
				u.walk(*e, false)
			}
			if name, origin := strings.ToLower(e.Name), lastName(*e); name != "" && origin != "" && name != origin {
				u.origins[name] = slices.Concat(u.origins[name], u.origins[origin], []string{origin})
				slices.Sort(u.origins[name])
				u.origins[name] = slices.Compact(u.origins[name])
			}
		}
		for _, column := range refs.Columns {
			u.walk(plan.Col(*column), false)
		}
		for _, o := range refs.Orders {
			u.walk(plan.Col(o.Column), false)
			if o.Expr != nil {
				u.walk(*o.Expr, false)
			}
		}
	}
	typed := func(name string) bool { return u.typed[strings.ToLower(name)] }
	for _, of := range u.members {
		for name := range of {
			of[name] = name == "" || !typed(name)
		}
	}
	return slices.DeleteFunc(u.untyped, typed), u.members
}

// jsonUses collects the results of Schemaless.
type jsonUses struct {
	untyped []string
	typed   map[string]bool
	origins map[string][]string // earlier names of renamed or unnested values
	members map[string]map[string]bool
}

// walk records the names in e. operand reports whether a JSON operator is applied to e.
func (u *jsonUses) walk(e plan.Expr, operand bool) {
	path := e.Column
	if e.Func == "field" && len(e.Args) > 1 {
		path = e.Args[1].Lit.Str
	}
	names := strings.Split(strings.ToLower(path), ".")
	if last := len(names) - 1; operand && names[last] != "" {
		u.untyped, names = append(u.untyped, names[last]), names[:last]
	}
	for _, name := range names {
		u.typed[name] = true
	}
	if len(e.Args) == 0 {
		return
	}
	access, scans := accessOf(e), kernel.TraitsOf(e.Func).Scans
	looksUp := access.LooksUp()
	for i, arg := range e.Args {
		u.walk(arg, i == 0 && (looksUp || access == kernel.Copy))
		if i < scans {
			u.addMember(lastName(arg), "")
		}
	}
	if !looksUp {
		return
	}
	parent := lastName(e.Args[0])
	if e.Args[len(e.Args)-1].Op != plan.OpLit {
		u.addMember(parent, "")
	}
	for _, member := range memberPath(e) {
		u.addMember(parent, member)
		parent = strings.ToLower(member)
	}
}

// addMember records a lookup in an object, under all names that the object has had.
func (u *jsonUses) addMember(object, member string) {
	for _, name := range append([]string{object}, u.origins[object]...) {
		if u.members[name] == nil {
			u.members[name] = map[string]bool{}
		}
		u.members[name][member] = true
	}
}

// lastName returns the lowercase name of the column or member that e selects, or "". An element has
// the name of its array.
func lastName(e plan.Expr) string {
	if path := memberPath(e); len(path) > 0 {
		return strings.ToLower(path[len(path)-1])
	}
	if access := accessOf(e); access == kernel.Field || access == kernel.Member || access == kernel.Copy {
		return lastName(e.Args[0])
	}
	return strings.ToLower(e.Column[strings.LastIndex(e.Column, ".")+1:])
}

// memberPath returns the constant member names that a call follows, without array indices.
func memberPath(e plan.Expr) (names []string) {
	if len(e.Args) < 2 {
		return nil
	}
	var steps []jsonb.Step
	key := e.Args[1].Lit.Str
	switch accessOf(e) {
	case kernel.Field, kernel.Presence:
		steps = []jsonb.Step{jsonb.Member(key)}
	case kernel.Member, kernel.MemberText:
		steps, _ = jsonb.ParsePath(key) // package kernel reports an invalid path
	case kernel.Path:
		for name := range strings.SplitSeq(key, ",") {
			steps = append(steps, jsonb.Key(strings.Trim(name, `{}" `)))
		}
	}
	for _, s := range steps {
		if !s.Arrays && s.Name != "" {
			names = append(names, s.Name)
		}
	}
	return names
}

package plan

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/jsonb"
	"github.com/sabot-stream/sabot/arrow/types"
)

var (
	// jsonLookups are the functions that look up members of their first argument at run time.
	jsonLookups = []string{"->", "->>", "#>", "#>>", "?", "?|", "?&", "json_text"}
	// jsonCopiers return the content of their first argument as JSON.
	jsonCopiers = []string{"to_json", "json_array_elements", "json_array_elements_text", "json_strip_nulls", "json_set",
		"#-"}
	// jsonScanners may depend on any member of an object.
	jsonScanners = []string{"json_each", "json_each_text", "json_object_keys", "json_extract_path",
		"json_extract_path_text", "?|", "?&", "@>", "<@"}
)

// calls reports whether e calls one of the functions, whose names have json for jsonb.
func calls(e Expr, functions []string) bool {
	return len(e.Args) > 0 && slices.Contains(functions, strings.Replace(e.Func, "jsonb", "json", 1))
}

func copiesJSON(e Expr) bool {
	return calls(e, jsonCopiers) || (e.Op == OpCast && e.Type == types.ArrowName(types.JSON))
}

// Schemaless describes what the plan reads with JSON operators such as ->>. It runs before types
// are known, so it goes by name alone.
//
// names lists, in lower case, the columns and fields that are read in no other way. members maps
// the lowercase name of any operand to the members that are looked up in it, and each of these to
// whether it is read in no other way. The member "" stands for members that the plan does not name.
func (p *Plan) Schemaless() (names []string, members map[string]map[string]bool) {
	u := jsonUses{origins: map[string][]string{}, members: map[string]map[string]bool{}}
	for _, n := range p.Nodes {
		_, refs := n.Editable()
		for _, e := range refs.Exprs {
			passed := n.Unnest == nil && e.Op == OpCol && (e.Name == "" || e.Name == e.Column)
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
			u.walk(Col(*column), false)
		}
		for _, o := range refs.Orders {
			u.walk(Col(o.Column), false)
			if o.Expr != nil {
				u.walk(*o.Expr, false)
			}
		}
	}
	typed := func(name string) bool { return slices.Contains(u.typed, strings.ToLower(name)) }
	for _, of := range u.members {
		for name := range of {
			of[name] = name == "" || !typed(name)
		}
	}
	return slices.DeleteFunc(u.untyped, typed), u.members
}

// jsonUses collects the results of Schemaless.
type jsonUses struct {
	untyped, typed []string
	origins        map[string][]string // earlier names of renamed or unnested values
	members        map[string]map[string]bool
}

// walk records the names in e. operand reports whether a JSON operator is applied to e.
func (u *jsonUses) walk(e Expr, operand bool) {
	path := e.Column
	if e.Func == "field" && len(e.Args) > 1 {
		path = e.Args[1].Lit.Str
	}
	names := strings.Split(strings.ToLower(path), ".")
	if last := len(names) - 1; operand && names[last] != "" {
		u.untyped, names = append(u.untyped, names[last]), names[:last]
	}
	u.typed = append(u.typed, names...)
	looksUp := calls(e, jsonLookups)
	for i, arg := range e.Args {
		u.walk(arg, i == 0 && (looksUp || copiesJSON(e)))
		if calls(e, jsonScanners) && (i == 0 || e.Func == "@>" || e.Func == "<@") {
			u.addMember(lastName(arg), "")
		}
	}
	if !looksUp {
		return
	}
	parent := lastName(e.Args[0])
	if e.Args[len(e.Args)-1].Op != OpLit {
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
func lastName(e Expr) string {
	if path := memberPath(e); len(path) > 0 {
		return strings.ToLower(path[len(path)-1])
	}
	if calls(e, []string{"subscript", "->"}) || copiesJSON(e) {
		return lastName(e.Args[0])
	}
	return strings.ToLower(e.Column[strings.LastIndex(e.Column, ".")+1:])
}

// memberPath returns the constant member names that a call follows, without array indices.
func memberPath(e Expr) (names []string) {
	if len(e.Args) < 2 {
		return nil
	}
	var steps []jsonb.Step
	key := e.Args[1].Lit.Str
	switch e.Func {
	case "field", "subscript", "?":
		steps = []jsonb.Step{jsonb.Member(key)}
	case "->", "->>", "json_text":
		steps, _ = jsonb.ParsePath(key) // package kernel reports an invalid path
	case "#>", "#>>":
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

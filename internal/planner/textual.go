package planner

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/plan"
)

// textual maps the string columns of a node that stand for another type to that type.
type textual map[string]connectors.TextualType

// spellings has the types with literals that are valid, but are not the text of their value.
var spellings = map[string]struct {
	differs func(literal string) bool
	advice  string
}{
	"uuid":   {isOtherUUIDSpelling, "in lower case, in groups of 8-4-4-4-12 digits"},
	"bpchar": {func(s string) bool { return strings.HasSuffix(s, " ") }, "without trailing spaces"},
	"inet":   {regexp.MustCompile(`/32$|:`).MatchString, asPrinted},
}

// manySpellings lists the types for which any literal may differ from the text of its value.
var manySpellings = regexp.MustCompile(`^(timetz|cidr|macaddr8?|money|\w+range|ts(vector|query)|pg_lsn)$`)

const asPrinted = "as Postgres prints it, and cast the column to a string"

var (
	anyUUID       = regexp.MustCompile(`(?i)[0-9a-f]{4}(-?[0-9a-f]{4}){7}`)
	canonicalUUID = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
)

// isOtherUUIDSpelling reports whether a literal has a UUID that Postgres would print differently.
func isOtherUUIDSpelling(literal string) bool {
	return anyUUID.MatchString(literal) && !canonicalUUID.MatchString(literal)
}

// SortsAsText reports whether the values of t have the same order as their text.
func SortsAsText(t connectors.TextualType) bool {
	return t.Name == "uuid" || t.Name == "bpchar" || t.Name == "varchar"
}

// checkTextual refuses operators that compare such columns if their text compares differently from their
// values: as a string, the numeric 9 is greater than 100. Any cast states the user's intent. It returns such columns in the
// output of each node.
func (b *binder) checkTextual() []textual {
	outputs := make([]textual, len(b.nodes))
	for id, n := range b.nodes {
		if n.Spec.Source != nil {
			outputs[id] = connectors.TextualColumns(b.schemas[n.Spec.Name])
			continue
		}
		in := textual{}
		for i, from := range n.Spec.Inputs {
			for name, t := range outputs[from] {
				in[name] = t
				if n.Spec.Join != nil {
					in[n.Spec.Join.Names[i]+"."+name] = t
				} else if n.Spec.Lookup != nil {
					in[n.Spec.Lookup.Names[0]+"."+name] = t
				}
			}
		}
		if len(in) == 0 {
			continue
		}
		use := usesOf(n)
		for _, columns := range use.operands {
			b.checkPadding(n, in, columns)
		}
		for _, name := range slices.Sorted(maps.Keys(in)) {
			t := in[name]
			if (slices.Contains(use.ordered, name) && !SortsAsText(t)) || (!t.Canonical && slices.Contains(use.equated, name)) {
				b.problem(n.Spec, "%v", TextualError(name, t))
			}
			if n.Spec.Kind == plan.KindUnion {
				use.literals[name] = b.constantsOf(n, name, map[*Node]bool{})
			}
			for _, literal := range use.literals[name] {
				if s := spellings[t.Name]; (s.differs != nil && s.differs(literal)) || manySpellings.MatchString(t.Name) {
					b.problem(n.Spec, "column %q has type %s in its source and is read as a string, which may not be "+
						"spelled like %q: write the value %s", name, t.Name, literal, cmp.Or(s.advice, asPrinted))
				}
			}
			if reason := misreading(t, use.calls[name]); reason != "" {
				b.problem(n.Spec, "column %q has type %s", name, reason)
			}
		}
		outputs[id] = in.through(n, use.selected)
	}
	for _, columns := range outputs { // a varchar on its own is an ordinary string
		maps.DeleteFunc(columns, func(_ string, t connectors.TextualType) bool { return t.Name == "varchar" })
	}
	return outputs
}

// checkPadding refuses to compare a char(n) with a varchar, whose trailing spaces Postgres would ignore.
func (b *binder) checkPadding(n *Node, in textual, columns []string) {
	i := slices.IndexFunc(columns, func(c string) bool { return in[c].Name == "varchar" })
	if i >= 0 && slices.ContainsFunc(columns, func(c string) bool { return in[c].Name == "bpchar" }) {
		b.problem(n.Spec, "column %q has type varchar in its source and is compared with a char(n), which would "+
			"ignore its trailing spaces: remove them with rtrim", columns[i])
	}
}

// constantsOf lists the string literals that projections and unions up to n assign to a column.
func (b *binder) constantsOf(n *Node, column string, seen map[*Node]bool) (literals []string) {
	if seen[n] || !slices.Contains([]plan.NodeKind{plan.KindProject, plan.KindUnion, plan.KindKeyBy}, n.Spec.Kind) {
		return nil
	}
	seen[n] = true
	if i := slices.IndexFunc(n.Spec.Project, func(e plan.Expr) bool { return e.Name == column }); i >= 0 {
		if column = n.Spec.Project[i].Column; column == "" {
			return stringLiterals(n.Spec.Project[i:i+1], false)
		}
	}
	for _, in := range n.Spec.Inputs {
		literals = append(literals, b.constantsOf(b.nodes[in], column, seen)...)
	}
	return literals
}

var (
	matchesCase = regexp.MustCompile(`^(like|similar to|~|regexp_\w+|replace|strpos|split_part|translate)$`)
	seesPadding = regexp.MustCompile(`^(i?like|similar to|~\*?|octet_length)$`)
	buildsJSON  = regexp.MustCompile(`^((row_|array_)?to_jsonb?|jsonb?_build_\w+)$`)
)

// misreading describes a call that treats a string differently from a value of type t, or returns "".
func misreading(t connectors.TextualType, calls []plan.Expr) string {
	for _, e := range calls {
		name := e.Func
		if name == "any" || name == "all" {
			name = e.Args[0].Lit.Str
		}
		switch {
		case t.Name == "citext" && matchesCase.MatchString(name):
			return fmt.Sprintf("citext in its source and is read as a string, in which %s would not ignore case: "+
				"use lower or ILIKE, or cast the column to a string", name)
		case t.Name == "bpchar" && seesPadding.MatchString(name) && !ignoresPadding(e):
			return fmt.Sprintf("char(n) in its source and is read without the trailing spaces that %s would see: "+
				"use LIKE with a pattern that ends in %%, or cast the column to a string", strings.ToUpper(name))
		case t.Name == "numeric" && buildsJSON.MatchString(name):
			return "numeric in its source and is read as a string, which would not become a JSON number: " +
				"cast it to a decimal, or to a string"
		}
	}
	return ""
}

// ignoresPadding reports whether e is a LIKE whose pattern cannot match trailing spaces, except by its last %.
func ignoresPadding(e plan.Expr) bool {
	if e.Func != "like" && e.Func != "ilike" {
		return false
	}
	pattern := e.Args[1].Lit.Str
	rest := strings.TrimRight(pattern, "%")
	return rest != pattern && rest == strings.TrimRight(rest, "_ ")
}

// TextualError describes the comparison of a string column that stands for another type.
func TextualError(column string, t connectors.TextualType) error {
	return fmt.Errorf("column %q has type %s in its source and is read as a string, which compares differently: "+
		"convert it first, as in cast(%[1]s as decimal(18, 2)) for a number, "+
		"or cast(%[1]s as string) to compare its text", column, t.Name)
}

// comparisons lists the columns that an operator compares, and the expressions of its output columns.
type comparisons struct {
	ordered, equated []string
	operands         [][]string             // the columns of each comparison
	calls            map[string][]plan.Expr // the function calls that receive each column
	selected         []plan.Expr
	literals         map[string][]string // the strings that each column is compared with
}

func usesOf(n *Node) (c comparisons) {
	spec := n.Spec
	c.literals, c.calls = map[string][]string{}, map[string][]plan.Expr{}
	var aggs []plan.Agg
	var by []plan.Order
	switch {
	case spec.Join != nil:
		c.selected = spec.Join.Select
		c.expr(spec.Join.Where)
		for i := range min(len(n.In[0].Key), len(n.In[1].Key)) {
			c.operands = append(c.operands,
				[]string{spec.Join.Names[0] + "." + n.In[0].Key[i], spec.Join.Names[1] + "." + n.In[1].Key[i]})
		}
	case spec.Lookup != nil:
		c.selected = spec.Lookup.Select
		c.expr(spec.Lookup.Where)
		for _, on := range spec.Lookup.On {
			c.equated = append(c.equated, on.Column)
		}
	case spec.Aggregate != nil:
		aggs = spec.Aggregate.Aggs
	case spec.Window != nil:
		aggs = spec.Window.Aggs
	case spec.Over != nil:
		aggs, by = spec.Over.Aggs, spec.Over.By
	case spec.Unnest != nil:
		c.selected = spec.Unnest.Lists
	case spec.Top != nil:
		by = spec.Top.By
	default:
		c.selected = spec.Project
		c.expr(spec.Filter)
	}
	// Other keys only identify or distribute rows.
	if spec.Join != nil || spec.Top != nil || spec.Aggregate != nil || aggs != nil {
		for _, in := range n.In {
			c.equated = append(c.equated, in.Key...)
		}
	}
	for _, o := range by {
		c.ordered = append(c.ordered, o.Column)
	}
	for _, a := range aggs {
		c.expr(a.Filter)
		c.ordered = append(c.ordered, a.By)
		for _, o := range a.OrderBy {
			c.ordered = append(c.ordered, o.Column)
		}
		// An aggregate that returns one of its input values passes the textual type on. Any other
		// gets an empty expression, so that it is not mistaken for an input column with the same
		// name.
		result := plan.Expr{Name: a.Name}
		switch {
		case a.Func == plan.MinAgg || a.Func == plan.MaxAgg || a.Func == plan.PercentileDiscAgg:
			c.ordered = append(c.ordered, a.Column)
		case a.Distinct || a.Func == plan.ApproxDistinctAgg:
			c.equated = append(c.equated, a.Column)
		}
		if a.By != "" || a.Func == plan.FirstAgg || a.Func == plan.LastAgg || a.Func == plan.ArrayAgg ||
			a.Func.IsNavigation() {
			result = plan.Col(a.Column).As(a.Name)
		}
		c.selected = append(c.selected, result)
	}
	for _, e := range c.selected {
		c.expr(&e)
	}
	return c
}

func (c *comparisons) expr(e *plan.Expr) {
	if e == nil {
		return
	}
	switch e.Operation() {
	case plan.OpEq, plan.OpNe, plan.OpLt, plan.OpLe, plan.OpGt, plan.OpGe, "between", "in", "any", "all", "nullif",
		"is distinct from":
		c.operands = append(c.operands, returned(plan.Expr{Op: plan.OpCoalesce, Args: e.Args}))
	}
	for _, arg := range e.Args {
		for _, column := range returned(arg) {
			c.calls[column] = append(c.calls[column], *e)
		}
		c.expr(&arg)
		switch e.Operation() {
		case plan.OpLt, plan.OpLe, plan.OpGt, plan.OpGe, "between", "greatest", "least":
			c.ordered = append(c.ordered, returned(arg)...)
		case "array_min", "array_max", "array_sort":
			c.ordered = append(c.ordered, elements(arg)...)
		case plan.OpEq, plan.OpNe, "in", "nullif", "is distinct from":
			c.equated = append(c.equated, returned(arg)...)
		case "@>", "<@", "&&", "array_contains", "array_position", "array_positions", "array_distinct", "array_remove",
			"array_replace":
			c.equated = append(c.equated, elements(arg)...)
		case plan.OpCoalesce, plan.OpIf: // its literals may be compared with the column later
		case "any", "all":
			if op := e.Args[0].Lit.Str; op == "=" || op == "!=" {
				c.equated = append(c.equated, elements(arg)...)
			} else if strings.ContainsAny(op, "<>") {
				c.ordered = append(c.ordered, elements(arg)...)
			}
		default:
			continue
		}
		for _, column := range returned(arg) {
			c.literals[column] = append(c.literals[column], stringLiterals(e.Args, e.Func == "any" || e.Func == "all")...)
		}
	}
}

// stringLiterals lists the operands that are string literals, also inside casts and arrays.
// With lists, a literal is the text of an array, and yields its elements.
func stringLiterals(operands []plan.Expr, lists bool) (all []string) {
	isSyntax := func(r rune) bool { return strings.ContainsRune(`{},"`, r) }
	for _, e := range operands {
		switch op := e.Operation(); {
		case e.Lit.Kind == "string" && lists:
			for _, element := range strings.FieldsFunc(e.Lit.Str, isSyntax) {
				if element = strings.TrimLeft(element, " "); element != "" {
					all = append(all, element)
				}
			}
		case e.Lit.Kind == "string":
			all = append(all, e.Lit.Str)
		case op == plan.OpCast || op == "array":
			all = append(all, stringLiterals(e.Args, lists && op != "array")...)
		}
	}
	return all
}

// returned lists the columns whose values an expression may return unchanged, also as parts of its result.
func returned(e plan.Expr) (columns []string) {
	switch e.Operation() {
	case plan.OpCol:
		return []string{e.Column}
	case "subscript", "slice", "single_element", "field", "array_distinct", "array_sort", "array_min", "array_max":
		return elements(e.Args[0])
	case plan.OpCoalesce, plan.OpIf, "nullif", "array", "row", "named_struct", "map", "array_append", "array_prepend",
		"array_cat", "array_remove", "array_replace":
		for _, arg := range e.Args {
			columns = append(columns, returned(arg)...)
		}
	}
	return columns
}

// elements is like returned for a list, for which || does not convert its operands to strings.
func elements(e plan.Expr) []string {
	if e.Func == "||" {
		return append(elements(e.Args[0]), elements(e.Args[1])...)
	}
	return returned(e)
}

// through returns the textual columns of a node's output.
func (in textual) through(n *Node, selected []plan.Expr) textual {
	out := textual{}
	if n.Out.Columns == nil || n.Spec.Process != nil || (n.Spec.Func != nil && !n.Out.Passes) {
		return out
	}
	for _, f := range n.Out.Columns.Fields() {
		name, from := f.Name, []string{f.Name}
		if !types.Contains(f.Type, types.IsString) { // such as another field of a struct
			continue
		}
		if i := slices.IndexFunc(selected, func(e plan.Expr) bool { return e.Name == name }); i >= 0 {
			from = returned(selected[i])
			if types.IsNested(f.Type) || n.Spec.Unnest != nil {
				from = elements(selected[i])
			}
		} else if i := slices.IndexFunc(n.Out.Copies, func(c operator.Copy) bool { return c.Name == name }); i >= 0 &&
			n.Spec.Join != nil {
			from = []string{n.Spec.Join.Names[n.Out.Copies[i].Input] + "." + n.Out.Copies[i].Column}
		}
		for _, column := range from {
			if t, ok := in[column]; ok {
				out[name] = t
			}
		}
	}
	return out
}

package reference

import (
	"cmp"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// kind is a form that an option's value may have. Its text appears in the reference.
type kind string

const (
	stringKind    kind = "string"
	boolKind      kind = "boolean"
	numberKind    kind = "positive integer"
	characterKind kind = "character"
	durationKind  kind = "duration"
	listKind      kind = "list of strings"
	mapKind       kind = "mapping"
	columnsKind   kind = "columns"
	formatKind    kind = "format"
)

// destinationKinds has the destinations that option.Fields allows, and methodKinds the equivalent
// methods of option.Value.
var (
	destinationKinds = map[string]kind{
		"*string": stringKind, "*bool": boolKind, "*int": numberKind, "*int64": numberKind, "*rune": characterKind,
		"*time.Duration": durationKind, "*[]string": listKind, "*map[string]string": mapKind,
		"**arrow.Schema": columnsKind, "*formats.Format": formatKind,
	}
	methodKinds = map[string]kind{
		"Text": stringKind, "Bool": boolKind, "Duration": durationKind, "Strings": listKind, "Entries": mapKind,
		"Columns": columnsKind, "Format": formatKind,
	}
)

// option describes a value: a connector, a format, or one of their options.
type option struct {
	name, meaning string
	kinds         []kind
	words         []string // the only values; the first is the default
	examples      []string // the constants of a destination's named type
	shorthand     string   // the option that a scalar stands for
	options       []option
}

// catalog lists all that SQL can configure.
type catalog struct {
	sources, sinks, formats []option
	everySource, everySink  []option
	databases, everyMirror  []option
	mirrorChanges           []option
	mirroring               []string // the names of the connectors whose Sink is a connectors.MirrorSink
}

func (s *source) catalog() (c catalog) {
	const frontend = "internal/sql/frontend"
	for _, call := range s.literalIn("connectors/all", "Connectors") {
		roles := s.connector(s.function(call.(*ast.CallExpr).Fun))
		c.sources = append(c.sources, roles["Source"]...)
		c.sinks = append(c.sinks, roles["Sink"]...)
		c.databases = append(c.databases, roles["Database"]...)
	}
	c.everyMirror = s.describe("mirror", s.declaration(frontend, "MirrorFields").Body).options
	c.everyMirror = append(c.everyMirror, s.describe("mirror", s.declaration(frontend, "MirrorViewFields").Body).options...)
	c.mirrorChanges = s.describe("mirror", s.declaration(frontend, "MirrorChangeFields").Body).options
	for _, o := range c.sinks {
		if s.hasMethod("connectors/"+o.name, "Sink", "Mirroring") {
			c.mirroring = append(c.mirroring, o.name)
		}
	}
	for _, pkg := range []string{"connectors/nexmark", "connectors/python"} { // built into SQL
		roles := s.connector(s.declaration(pkg, "Connector"))
		c.sources = append(c.sources, roles["Source"]...)
		c.sinks = append(c.sinks, roles["Sink"]...)
	}
	c.formats = s.formats()
	eventTime := s.declaration(frontend, "DecodeEventTime")
	c.everySource = append(s.entries(s.table(frontend, "SourceOptions")), s.describe("event_time", eventTime.Body))
	c.everySource[len(c.everySource)-1].meaning = "The time of each row, for windows and watermarks."
	for _, o := range s.entries(s.table(frontend, "EmitModes")) {
		c.everySink = append(c.everySink, option{name: o.name, meaning: o.meaning, kinds: []kind{boolKind}})
	}
	return c
}

// formats returns the message formats. One with a schema replaces the plain format of its name.
func (s *source) formats() (formats []option) {
	plain := s.literalIn("connectors/option", "PlainFormats")
	for _, e := range slices.Concat(plain, s.literalIn("connectors/schemaformats", "Formats")) {
		e := e.(*ast.KeyValueExpr)
		format := s.describe(s.text(e.Key), e.Value)
		if i := slices.IndexFunc(formats, func(o option) bool { return o.name == format.name }); i >= 0 {
			formats[i] = format
		} else {
			formats = append(formats, format)
		}
	}
	return formats
}

// literalIn returns the elements of the first composite literal in a function.
func (s *source) literalIn(pkg, function string) []ast.Expr {
	for n := range ast.Preorder(s.declaration(pkg, function).Body) {
		if literal, ok := n.(*ast.CompositeLit); ok {
			return literal.Elts
		}
	}
	s.t.Fatalf("%s.%s has no composite literal", pkg, function)
	return nil
}

func (s *source) declaration(pkg, name string) *ast.FuncDecl {
	return s.decls[s.packages[pkg].Types.Scope().Lookup(name).Pos()].(*ast.FuncDecl)
}

// function returns the declaration of the function or method that n names, or nil.
func (s *source) function(n ast.Node) *ast.FuncDecl {
	if selector, ok := n.(*ast.SelectorExpr); ok {
		n = selector.Sel
	}
	if id, ok := n.(*ast.Ident); ok && s.uses[id] != nil {
		decl, _ := s.decls[s.uses[id].Pos()].(*ast.FuncDecl)
		return decl
	}
	return nil
}

// typeOf returns an expression's type as it is spelled in other packages.
func (s *source) typeOf(e ast.Expr) string {
	return types.TypeString(s.values[e].Type, (*types.Package).Name)
}

func (s *source) hasMethod(pkg, typeName, method string) bool {
	in := s.packages[pkg].Types
	found, _, _ := types.LookupFieldOrMethod(in.Scope().Lookup(typeName).Type(), true, in, method)
	return found != nil
}

// connector describes the option.Connector that a function returns. The result has one option for
// each of the fields Source, Sink and Database that is set.
func (s *source) connector(f *ast.FuncDecl) map[string][]option {
	for n := range ast.Preorder(f) {
		literal, ok := n.(*ast.CompositeLit)
		if !ok || s.typeOf(literal) != "option.Connector" {
			continue
		}
		fields := map[string]ast.Expr{}
		for _, e := range literal.Elts {
			fields[e.(*ast.KeyValueExpr).Key.(*ast.Ident).Name] = e.(*ast.KeyValueExpr).Value
		}
		roles := map[string][]option{}
		for _, role := range []string{"Source", "Sink", "Database"} {
			if decode := fields[role]; decode != nil {
				roles[role] = []option{s.describe(s.text(fields["Name"]), decode)}
			}
		}
		return roles
	}
	s.t.Fatalf("%s: the function has no option.Connector literal", s.fset.Position(f.Pos()))
	return nil
}

// describe finds out which values the code at n accepts.
func (s *source) describe(name string, n ast.Node) option {
	o := option{name: name}
	s.follow(&o, n)
	// Error messages also call Text, so it counts only if nothing else reads a scalar.
	typed := slices.ContainsFunc(o.kinds, func(k kind) bool { return k != stringKind && k != mapKind })
	if typed || len(o.words)+len(o.options) > 0 {
		o.kinds = slices.DeleteFunc(o.kinds, func(k kind) bool { return k == stringKind })
	}
	slices.Sort(o.kinds)
	o.kinds = slices.Compact(o.kinds)
	return o
}

// follow records how the code at n, and the functions that it refers to, read an option.Value.
func (s *source) follow(o *option, n ast.Node) {
	ast.Inspect(n, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CompositeLit:
			if t := s.typeOf(n); t == "option.Fields" || t == "map[string]any" {
				o.options = append(o.options, s.entries(n.Elts)...)
				return false
			}
		case *ast.AssignStmt:
			if entries := s.assignedEntries(n); entries != nil {
				o.options = append(o.options, s.entries(entries)...)
				return false
			}
		case *ast.CallExpr:
			if method, ok := n.Fun.(*ast.SelectorExpr); ok && s.typeOf(method.X) == "option.Value" {
				s.method(o, method.Sel.Name, n.Args)
			}
		case *ast.Ident:
			f := s.function(n)
			if f != nil && s.uses[n].Pkg().Name() != "option" && decodes.MatchString(s.uses[n].Type().String()) {
				s.follow(o, f.Body)
			}
		}
		return true
	})
}

// assignedEntries converts an assignment such as fields["url"] = &s.URL to entries of a literal.
func (s *source) assignedEntries(n *ast.AssignStmt) (entries []ast.Expr) {
	for i, to := range n.Lhs {
		if index, ok := to.(*ast.IndexExpr); ok && s.typeOf(index.X) == "option.Fields" {
			entries = append(entries, &ast.KeyValueExpr{Key: index.Index, Value: n.Rhs[i]})
			if len(n.Lhs) == 1 {
				s.comments[s.position(index.Index)] = s.commentAbove(n)
			}
		}
	}
	return entries
}

// decodes matches the type of a function that takes part in decoding.
var decodes = regexp.MustCompile(`/option\.(Value|Fields)\b|^func\(\) map\[string\]any$`)

func (s *source) method(o *option, name string, args []ast.Expr) {
	switch name {
	case "OneOf":
		for _, word := range args {
			o.words = append(o.words, s.text(word))
		}
	case "Shorthand":
		o.shorthand = s.text(args[0])
	default:
		if k, ok := methodKinds[name]; ok {
			o.kinds = append(o.kinds, k)
		}
	}
}

// entries describes the entries of an option.Fields literal.
func (s *source) entries(elements []ast.Expr) (options []option) {
	siblings := map[string]string{} // option names by the names of their fields
	for _, e := range elements {
		if field := s.boundField(e); field != nil {
			siblings[field.Name()] = s.text(e.(*ast.KeyValueExpr).Key)
		}
	}
	for _, e := range elements {
		e := e.(*ast.KeyValueExpr)
		o, field := s.describe(s.text(e.Key), e.Value), s.boundField(e)
		if k, ok := destinationKinds[s.typeOf(e.Value)]; ok {
			o.kinds, o.examples = []kind{k}, constantsOf(field)
		}
		if len(o.kinds)+len(o.words)+len(o.options) == 0 { // such as a function in a local variable
			o.kinds = []kind{stringKind}
		}
		o.meaning = sentence(cmp.Or(s.commentAbove(e), s.fieldComment(field, siblings)))
		if o.meaning == "" || goSpecific.MatchString(o.meaning) {
			s.t.Errorf("%s: %s means %q: describe it for SQL in a comment above its entry",
				s.fset.Position(e.Pos()), o.name, o.meaning)
		}
		options = append(options, o)
	}
	return options
}

// goSpecific matches the words that make sense only to a Go programmer.
var goSpecific = regexp.MustCompile(`\bnil\b|\b[a-z]+\.[A-Z]|\b(of|from) Like\b|\b[Aa]s in (Source|Sink)|zero value`)

// boundField returns the first exported struct field that an entry mentions. It returns nil if the
// entry negates or compares the value, because the field then means something else than the option.
func (s *source) boundField(entry ast.Expr) (field types.Object) {
	for n := range ast.Preorder(entry) {
		switch n := n.(type) {
		case *ast.UnaryExpr:
			if n.Op == token.NOT {
				return nil
			}
		case *ast.BinaryExpr:
			if n.Op == token.EQL {
				return nil
			}
		case *ast.SelectorExpr:
			if v, ok := s.uses[n.Sel].(*types.Var); ok && field == nil && v.IsField() && v.Exported() {
				field = v
			}
		}
	}
	return field
}

var word = regexp.MustCompile(`\w+`)

// fieldComment returns the comment of a field, with the names of options in place of other fields.
func (s *source) fieldComment(field types.Object, siblings map[string]string) string {
	if field == nil {
		return ""
	}
	decl, ok := s.decls[field.Pos()].(*ast.Field)
	if !ok || len(decl.Names) > 1 {
		return ""
	}
	text := cmp.Or(decl.Doc.Text(), decl.Comment.Text())
	text = regexp.MustCompile(`^`+field.Name()+` (is |are )?`).ReplaceAllString(text, "")
	return word.ReplaceAllStringFunc(text, func(w string) string {
		if name := siblings[w]; name != "" && w != strings.ToUpper(w) && w != field.Name() {
			return "`" + name + "`"
		}
		return w
	})
}

// constantsOf returns the non-empty string constants of a field's named type.
func constantsOf(field types.Object) (values []string) {
	if field == nil {
		return nil
	}
	named, ok := types.Unalias(field.Type()).(*types.Named)
	if !ok {
		return nil
	}
	scope := named.Obj().Pkg().Scope()
	for _, name := range scope.Names() {
		c, ok := scope.Lookup(name).(*types.Const)
		if ok && types.Identical(c.Type(), named) && c.Val().Kind() == constant.String &&
			constant.StringVal(c.Val()) != "" {
			values = append(values, constant.StringVal(c.Val()))
		}
	}
	return values
}

// sentence puts a comment on one line, with a capital letter and a period.
func sentence(comment string) string {
	letters := []rune(strings.Join(strings.Fields(comment), " "))
	if len(letters) == 0 {
		return ""
	}
	letters[0] = unicode.ToUpper(letters[0])
	return strings.TrimSuffix(string(letters), ".") + "."
}

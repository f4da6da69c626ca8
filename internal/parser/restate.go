package parser

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Restated is an untrusted query, rewritten for Postgres. Its tokens are separated by spaces and
// quoted in the plainest way, and it has no comments, so both scanners find the same tokens.
//
// If only pg_catalog is on the search path, the lists have all other objects that it can name.
type Restated struct {
	SQL    string
	Calls  []string // the names before a parenthesis
	Fields []string // the names after a dot; Postgres may take x.f for f(x)
	Types  []string // those with a schema other than pg_catalog, quoted
	// Functions has the Stored.ID of each user's function that Postgres runs. The other lists cover its body.
	Functions []string

	Ties string // names a construct that may choose among rows that tie; empty if there is none
	// HasOpenOrder is set if an aggregate collects values in an order that the query may not fully determine.
	HasOpenOrder bool
}

// QuoteName returns a name in double quotes.
func QuoteName(name string) string { return enclose(`"`, name) }

func enclose(quote, s string) string {
	return quote + strings.ReplaceAll(s, quote, quote+quote) + quote
}

// Names resolves the names in a text that is being restated.
type Names interface {
	// Relation returns the SQL that replaces the name of a table or view.
	Relation(name []Ident) string
	// Function returns the user's function that a *Call or a *TableFunction denotes, or nil.
	Function(call Expr) *UserFunction
	// IsAggregate and ReturnsSet describe the function of a call, which may be built in.
	IsAggregate(*Call) bool
	ReturnsSet(*Call) bool
	// HasCollations reports whether any value of the whole query may have a collation other than the default.
	HasCollations() bool
}

// Restate rewrites a query of the source. now is an expression that replaces the clock. rows has expressions
// that replace names of whole rows, by their offsets in the source.
func Restate(source string, q *Query, names Names, now string, rows map[int]string, reading Reading) (r Restated,
	err error) {
	defer Catch(&err)
	p := &restater{restatement: &restatement{now: now, reading: reading}, tokens: scan(source), names: names}
	p.addEdits(q)
	for offset, sql := range rows {
		p.replace(p.dottedName(offset), func() string { return sql })
	}
	p.SQL = p.text(q)
	if p.err == nil && strings.ContainsRune(p.SQL, 0) {
		p.err = errors.New("its query contains a zero byte")
	}
	return p.Restated, p.err
}

// maxRestated bounds the bytes that are written at all levels of nesting. An argument that is written twice
// doubles them.
const maxRestated = 64 << 20

// restatement is the state that a query shares with the functions that it calls.
type restatement struct {
	Restated
	now     string
	reading Reading
	written int
	err     error // the first one
}

func (r *restatement) fail(format string, args ...any) string {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
	return ""
}

// restater writes the tokens of one text.
type restater struct {
	*restatement
	tokens []token
	names  Names
	edits  map[int][]*edit // by the offset at which they start, outermost first
}

// edit replaces the tokens before an offset. While it is being written, text skips it, so write may use the
// original.
type edit struct {
	end      int
	write    func() string
	isActive bool
}

func (p *restater) replace(at Span, write func() string) {
	if p.edits == nil {
		p.edits = map[int][]*edit{}
	}
	p.edits[at.Start] = append(p.edits[at.Start], &edit{end: at.End, write: write})
}

// tokenAt returns the index of the first token that does not start before an offset.
func (p *restater) tokenAt(offset int) int {
	i, _ := slices.BinarySearchFunc(p.tokens, offset, func(t token, offset int) int { return t.Start - offset })
	return i
}

// text returns the SQL for a part of the source.
func (p *restater) text(node Expr) string {
	var words []string
	last := node.Pos().End
	for i := p.tokenAt(node.Pos().Start); p.err == nil && p.tokens[i].kind != end && p.tokens[i].Start < last; {
		word, next := p.word(i, last)
		if p.written += len(word); p.written > maxRestated {
			return p.fail("its query is too long once its functions are inlined")
		}
		words, i = append(words, word), next
	}
	return strings.Join(words, " ")
}

// word returns the SQL for token i, or for an edit that starts there and ends by last. It also returns the index
// of the next token.
func (p *restater) word(i, last int) (sql string, next int) {
	for _, e := range p.edits[p.tokens[i].Start] {
		if !e.isActive && e.end <= last {
			e.isActive = true
			defer func() { e.isActive = false }()
			return e.write(), p.tokenAt(e.end)
		}
	}
	if typ, length := clockAt(p.tokens, i); length > 0 { // The subquery keeps the name of a column.
		return fmt.Sprintf("(select (%s)::%s as %s)", p.now, typ, p.tokens[i].key), i + length
	}
	sql, err := p.restateToken(p.tokens, i)
	if err != nil {
		p.fail("%w", err)
	}
	return sql, i + 1
}

// addEdits plans the changes to a query or an expression.
func (p *restater) addEdits(tree Expr) {
	p.tokens = append(p.tokens, p.tokens[len(p.tokens)-1]) // clockAt looks two tokens ahead.
	p.addReadings(tree)
	isUnnamed := map[Expr]bool{}                       // the items of select lists that have no alias
	_ = Walk(tree, func(node Statement, _ int) error { // The visitor never fails.
		switch n := node.(type) {
		case *Query:
			for _, cte := range n.With { // If Postgres gave it another scope, its name must find nothing else.
				if name := cte.Name.Normalized(); strings.HasPrefix(name, "pg_") || strings.HasPrefix(name, "sabot ") {
					p.fail("its WITH query %q has a reserved name", name)
				}
			}
		case *Select:
			if first := p.tokens[p.tokenAt(n.Start)]; first.key == "table" { // TABLE takes no alias.
				p.replace(first.Span, func() string { return "select * from" })
			}
			for _, item := range n.Items {
				isUnnamed[item.Expr] = item.Alias.Name == ""
			}
		case *Cast:
			if isUnnamed[n] && isDomain(n.Type) && outputName(SelectItem{Expr: n.Of}) == "" { // It names its column.
				p.replace(n.Span, func() string { return p.text(n) + " as " + QuoteName(n.Type.Name) })
			}
		case *TypeName:
			if isDomain(n) {
				p.replace(p.dottedName(n.Start), func() string { return p.typeSQL(n) })
			} else if n.Schema != "" && n.Schema != "pg_catalog" {
				p.replace(p.dottedName(n.Start), func() string { return p.userType(n) })
			}
		case *Call:
			if f := p.names.Function(n); f != nil {
				p.replace(n.Span, func() string { return p.inlineCall(f, n, isUnnamed[n]) })
			}
		case *TableFunction:
			args := slices.Clone(n.Args)
			for _, named := range n.Named {
				args = append(args, named.Expr)
			}
			if slices.ContainsFunc(args, IsRelation) { // The tree may lack parts of its text.
				p.fail("PostgreSQL cannot pass a table to the function %q", n.Name)
			}
			if f := p.names.Function(n); f != nil {
				p.replace(n.Span, func() string { return p.inlineTable(f, n) })
			}
		}
		return nil
	})
	for _, ref := range TablesOf(&Query{Body: tree}) {
		p.replace(p.dottedName(ref.Name[0].Start), func() string {
			if ref.Alias.Name.Name != "" {
				return p.names.Relation(ref.Name)
			}
			return p.names.Relation(ref.Name) + " as " + QuoteName(ref.Name[len(ref.Name)-1].Normalized())
		})
	}
}

// dottedName returns the span of the name that starts at an offset.
func (p *restater) dottedName(start int) Span {
	i := p.tokenAt(start)
	for p.tokens[i+1].key == "." {
		i += 2
	}
	return Span{start, p.tokens[i].End}
}

// userType returns the name of a type with a schema, exactly as it adds it to Types.
func (p *restater) userType(t *TypeName) string {
	name := QuoteName(t.Schema) + "." + QuoteName(t.Name)
	p.Types = append(p.Types, name)
	return name
}

// clockAt returns the type and the number of tokens of a call of the clock at token i. The number is 0 if
// there is none.
func clockAt(tokens []token, i int) (typ string, length int) {
	if i > 0 && (tokens[i-1].key == "." || tokens[i-1].key == "as") {
		return "", 0
	}
	switch name, isCall := tokens[i].key, tokens[i+1].key == "("; {
	case isCall && tokens[i+2].key == ")" && (name == "now" || name == "transaction_timestamp"):
		return "timestamptz", 3
	case !isCall && name == "current_timestamp":
		return "timestamptz", 1
	case !isCall && name == "localtimestamp":
		return "timestamp", 1
	case !isCall && name == "current_date":
		return "date", 1
	}
	return "", 0
}

// restateToken returns the text of token i, and notes a name that may be a function.
func (r *Restated) restateToken(tokens []token, i int) (string, error) {
	t, next := tokens[i], tokens[i+1]
	isQualified := i >= 2 && tokens[i-1].key == "."
	switch {
	case t.kind == text:
		return enclose("'", t.text), nil
	case t.key == "collate" && next.kind == word && next.key != "pg_catalog": // In x COLLATE FROM t, it is an alias.
		return "", fmt.Errorf("PostgreSQL may take the collation %s for a keyword", next)
	case t.key == "table" && next.key == "(":
		return "", errors.New("PostgreSQL has no TABLE (...)")
	case t.key == "table" && !isQualified && (i == 0 || tokens[i-1].key != "as"):
		return "", errors.New("PostgreSQL may take the name table for a keyword")
	case t.kind == parameter, strings.HasPrefix(t.key, "$"), t.key == "operator" && next.key == "(":
		return "", fmt.Errorf("its query contains %s", t)
	case t.kind != word && t.kind != quoted:
		return t.text, nil
	}
	name, written := t.key, t.key
	if t.kind == quoted {
		name, written = t.text, QuoteName(t.text)
	} else if name[0] <= '9' { // as in tags.0
		written = QuoteName(name)
	}
	isCalled := next.key == "(" || next.kind == text // A typed literal calls the type's input function.
	switch {
	case isCalled && isQualified && tokens[i-2].key != "pg_catalog":
		return "", fmt.Errorf("it calls %q, which is not built into PostgreSQL", tokens[i-2].text+"."+name)
	case i > 0 && tokens[i-1].key == "::" && next.key == "." && name != "pg_catalog": // as in x::json.field
		return "", fmt.Errorf("PostgreSQL would take the type %q for a schema: put the cast in parentheses", name)
	case name == "current_setting" && (next.key == "(" || isQualified) && !namesZone(tokens[i+1:]):
		return "", errors.New("its query reads a setting other than the time zone") // Some contain passwords.
	case next.key == "(":
		r.Calls = append(r.Calls, name)
	case isQualified:
		r.Fields = append(r.Fields, name)
	}
	return written, nil
}

// namesZone reports whether the arguments of current_setting begin with 'timezone', which may be cast to text.
func namesZone(args []token) bool {
	if args[0].key != "(" || args[1].kind != text || !strings.EqualFold(args[1].text, "timezone") {
		return false
	}
	after := args[2]
	if after.key == "::" && args[3].key == "text" {
		after = args[4]
	}
	return after.key == ")" || after.key == ","
}

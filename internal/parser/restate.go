package parser

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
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
}

// QuoteName returns a name in double quotes.
func QuoteName(name string) string { return enclose(`"`, name) }

func enclose(quote, s string) string {
	return quote + strings.ReplaceAll(s, quote, quote+quote) + quote
}

// Restate rewrites a query of the source. The function relation returns the SQL that replaces the
// name of a table or view, and now replaces the clock.
func Restate(source string, q *Query, now time.Time, relation func([]Ident) string) (r Restated, err error) {
	defer Catch(&err)
	replacements, err := replaceRelations(q, relation)
	if err != nil {
		return r, err
	}
	for _, t := range NodesOf[*TypeName](q) {
		if t.Schema != "" && t.Schema != "pg_catalog" { // The name is replaced, so that it is the one in the list.
			name := QuoteName(t.Schema) + "." + QuoteName(t.Name)
			r.Types = append(r.Types, name)
			replacements[t.Start] = name
		}
	}
	tokens := slices.DeleteFunc(scan(source), func(t token) bool { return t.Start < q.Start || t.Start >= q.End })
	tokens = append(tokens, token{}, token{})
	var words []string
	for i := 0; tokens[i].kind != end; i++ {
		written, isReplaced := replacements[tokens[i].Start]
		if typ, length := clockAt(tokens, i); length > 0 && !isReplaced { // The subquery keeps the name of a column.
			written = fmt.Sprintf("(select timestamptz '%s'::%s as %s)", now.Format(time.RFC3339Nano), typ, tokens[i].key)
			i += length - 1
		} else if isReplaced {
			for tokens[i+1].key == "." {
				i += 2
			}
		} else if written, err = r.restateToken(tokens, i); err != nil {
			return r, err
		}
		words = append(words, written)
	}
	if r.SQL = strings.Join(words, " "); strings.ContainsRune(r.SQL, 0) {
		return r, errors.New("its query contains a zero byte")
	}
	return r, nil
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
	}
	return "", 0
}

// replaceRelations returns the SQL for the names of relations, by their offsets.
func replaceRelations(q *Query, relation func([]Ident) string) (map[int]string, error) {
	for _, inner := range NodesOf[*Query](q) {
		for _, cte := range inner.With { // If Postgres gave it another scope, its name must find nothing else.
			if name := cte.Name.Normalized(); strings.HasPrefix(name, "pg_") || strings.HasPrefix(name, "sabot ") {
				return nil, fmt.Errorf("its WITH query %q has a reserved name", name)
			}
		}
	}
	replacements := map[int]string{}
	for _, ref := range TablesOf(q) {
		sql := relation(ref.Name)
		if ref.Alias.Name.Name == "" {
			sql += " as " + QuoteName(ref.Name[len(ref.Name)-1].Normalized())
		}
		replacements[ref.Name[0].Start] = sql
	}
	return replacements, nil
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
	case t.key == "table" && !isQualified && (i == 0 || tokens[i-1].key != "as"): // TABLE takes no alias.
		return "select * from", nil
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
	case next.key == "(":
		r.Calls = append(r.Calls, name)
	case isQualified:
		r.Fields = append(r.Fields, name)
	}
	return written, nil
}

package parser

import (
	"strconv"
	"strings"
)

// Transaction is BEGIN, COMMIT or ROLLBACK in any of their spellings, or a change of the transaction's modes.
type Transaction struct {
	Span
	Command  string // the command tag: "BEGIN", "START TRANSACTION", "COMMIT", "ROLLBACK" or "SET"
	Default  bool   // SET SESSION CHARACTERISTICS
	ReadOnly string // "on", "off", or empty if it is not given
}

// Prepare is PREPARE.
type Prepare struct {
	Span
	Name      string
	Types     []*TypeName
	Statement Statement
}

// Execute is EXECUTE.
type Execute struct {
	Span
	Name string
	Args []Expr
}

// Declare is DECLARE ... CURSOR.
type Declare struct {
	Span
	Name  string
	Hold  bool
	Query *Query
}

// Fetch is FETCH or MOVE.
type Fetch struct {
	Span
	Name  string
	Move  bool
	Count int64 // -1 for all rows
}

// Release is CLOSE, DEALLOCATE or DISCARD.
type Release struct {
	Span
	Command string // in upper case
	Name    string // empty for ALL
}

// sessionStatement parses a statement about transactions, prepared statements or cursors. It returns nil if
// none follows.
func (p *parser) sessionStatement() Statement {
	switch word := p.takeAny("begin", "start transaction", "commit", "end", "rollback", "abort", "set transaction",
		"set session characteristics as transaction", "prepare", "execute", "declare", "fetch", "move", "close",
		"deallocate prepare", "deallocate", "discard"); word {
	case "":
		p.refuse("savepoint", "SAVEPOINT")
		p.refuse("release", "RELEASE SAVEPOINT")
		return nil
	case "prepare":
		s := &Prepare{Name: p.ident().Normalized()}
		if p.take("(") {
			p.until(")", func() { s.Types = append(s.Types, p.typeName()) })
		}
		p.expect("as")
		s.Statement = p.statement()
		return s
	case "execute":
		p.refuse("statement", "EXECUTE STATEMENT SET")
		s := &Execute{Name: p.ident().Normalized()}
		if p.take("(") {
			p.until(")", func() { s.Args = append(s.Args, p.expr()) })
		}
		return s
	case "declare":
		return p.declare()
	case "fetch", "move":
		return p.fetchRows(word == "move")
	case "close", "deallocate prepare", "deallocate", "discard":
		s := &Release{Command: strings.ToUpper(strings.TrimSuffix(word, " prepare"))}
		if !p.take("all") {
			s.Name = p.ident().Normalized()
		}
		return s
	default:
		return p.transaction(word)
	}
}

func (p *parser) transaction(word string) Statement {
	s := &Transaction{Command: strings.ToUpper(word), Default: strings.HasPrefix(word, "set session")}
	if synonym := map[string]string{"end": "COMMIT", "abo": "ROLLBACK", "set": "SET"}[word[:3]]; synonym != "" {
		s.Command = synonym
	}
	p.takeAny("work", "transaction")
	p.refuse("to", "ROLLBACK TO SAVEPOINT")
	p.refuse("and", "AND CHAIN")
	for {
		switch {
		case p.take("isolation", "level"):
			p.refuse("repeatable", "the isolation level REPEATABLE READ")
			p.refuse("serializable", "the isolation level SERIALIZABLE")
			if p.takeAny("read committed", "read uncommitted") == "" {
				p.expected(`"read committed"`)
			}
		case p.take("read", "only"):
			s.ReadOnly = "on"
		case p.take("read", "write"):
			s.ReadOnly = "off"
		case p.takeAny(",", "deferrable", "not deferrable") == "":
			return s
		}
	}
}

func (p *parser) declare() Statement {
	s := &Declare{Name: p.ident().Normalized()}
	p.refuse("binary", "a BINARY cursor")
	p.takeAny("insensitive", "asensitive")
	p.refuse("scroll", "a SCROLL cursor")
	p.take("no", "scroll")
	p.expect("cursor")
	s.Hold = p.takeAny("with hold", "without hold") == "with hold"
	p.expect("for")
	s.Query = p.query()
	return s
}

func (p *parser) fetchRows(move bool) Statement {
	s := &Fetch{Move: move, Count: 1}
	p.takeAny("next", "forward")
	word := p.peek(0)
	otherDirection := wordSet("prior first last absolute relative backward -")[word.key] && p.peek(1).kind != end
	zeroRows := word.kind == number && strings.Trim(word.text, "0") == ""
	if otherDirection || zeroRows {
		p.unsupported("a cursor can only move forward")
	}
	if p.take("all") {
		s.Count = -1
	} else if n, err := strconv.ParseInt(p.peek(0).text, 10, 64); p.peek(0).kind == number && err == nil {
		p.next()
		s.Count = n
	}
	p.takeAny("from", "in")
	s.Name = p.ident().Normalized()
	return s
}

// EndsStatement reports whether more text could not complete a script: it ends with a semicolon outside
// quotes and comments, or it has an invalid token.
func EndsStatement(source string) bool {
	tokens, err := scanPrefix(source, &meter{})
	if err != nil {
		return !strings.HasSuffix(err.(*Error).Message, notClosed)
	}
	return len(tokens) == 1 || tokens[len(tokens)-2].key == ";"
}

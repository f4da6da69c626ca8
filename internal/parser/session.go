package parser

import (
	"strconv"
	"strings"
)

// Transaction is BEGIN, COMMIT or ROLLBACK in any of their spellings, or a change of the transaction's modes.
type Transaction struct {
	Span
	Command  string // the command tag: "BEGIN", "START TRANSACTION", "COMMIT", "ROLLBACK" or "SET"
	Modes    []Set  // as the settings that hold them
	Chain    bool   // AND CHAIN
	Snapshot string // of SET TRANSACTION SNAPSHOT
}

// Savepoint is SAVEPOINT, RELEASE or ROLLBACK TO.
type Savepoint struct {
	Span
	Command string // the command tag: "SAVEPOINT", "RELEASE" or "ROLLBACK"
	Name    string
}

// Lock is LOCK in the mode ACCESS SHARE.
type Lock struct {
	Span
	Tables []*Query // each selects all rows of one
}

// NoOp is a statement about something that no session has, such as notifications or deferred constraints.
type NoOp struct {
	Span
	Command string // the command tag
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
	Name     string
	Hold     bool
	Binary   bool
	NoScroll bool
	Query    *Query
}

// Fetch is FETCH or MOVE.
type Fetch struct {
	Span
	Name  string
	Move  bool
	Kind  FetchKind
	Count int64 // negative: backward. ALL is AllRows
}

// FetchKind determines how a Fetch uses its count.
type FetchKind int

// The kinds of a Fetch.
const (
	FetchMany     FetchKind = iota // that many rows
	FetchRelative                  // the row at that distance
	FetchAbsolute                  // the row with that number; -1 is the last
)

// AllRows is a count that no result reaches, and to which a position can be added.
const AllRows = 1 << 61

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
		"deallocate prepare", "deallocate", "discard", "savepoint", "release", "lock", "listen", "unlisten",
		"set constraints all", "set local transaction", "set session transaction"); word {
	case "":
		return nil
	case "savepoint", "release":
		return p.savepoint(strings.ToUpper(word))
	case "lock":
		return p.lock()
	case "listen", "unlisten":
		if word == "listen" || !p.take("*") {
			p.ident()
		}
		return &NoOp{Command: strings.ToUpper(word)}
	case "set constraints all":
		if p.takeAny("deferred", "immediate") == "" {
			p.expected(`"deferred" or "immediate"`)
		}
		return &NoOp{Command: "SET CONSTRAINTS"}
	case "prepare":
		s := &Prepare{Name: p.ident().Normalized()}
		if p.take("(") {
			p.until(")", func() { s.Types = append(s.Types, p.typeName()) })
		}
		p.expect("as")
		s.Statement = p.statement()
		return s
	case "execute":
		if p.take("statement", "set") {
			p.expected(`"begin"`)
		}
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
	s := &Transaction{Command: strings.ToUpper(word)}
	if synonym := map[string]string{"end": "COMMIT", "abo": "ROLLBACK", "set": "SET"}[word[:3]]; synonym != "" {
		s.Command = synonym
	}
	p.takeAny("work", "transaction")
	switch {
	case word == "rollback" && p.take("to"):
		return p.savepoint(s.Command)
	case s.Command == "COMMIT" || s.Command == "ROLLBACK":
		s.Chain = p.takeAny("and chain", "and no chain") == "and chain"
	case s.Command == "SET" && p.take("snapshot"):
		s.Snapshot = p.quoted("the name of a snapshot")
	case strings.Contains(word, "characteristics"):
		s.Modes = p.transactionModes("default_transaction_")
	default:
		s.Modes = p.transactionModes("transaction_")
	}
	return s
}

// quoted parses a string literal.
func (p *parser) quoted(what string) string {
	if p.peek(0).kind != text {
		p.expected(what + " in single quotes")
	}
	return p.next().text
}

// transactionModes returns settings whose names have a prefix.
func (p *parser) transactionModes(prefix string) (modes []Set) {
	add := func(name, value string) { modes = append(modes, Set{Name: prefix + name, Values: []string{value}}) }
	for {
		switch {
		case p.take("isolation", "level"):
			level := p.takeAny("read committed", "read uncommitted", "repeatable read", "serializable")
			if level == "" {
				p.expected("an isolation level")
			}
			add("isolation", level)
		case p.take("read", "only"):
			add("read_only", "on")
		case p.take("read", "write"):
			add("read_only", "off")
		case p.take("deferrable"):
			add("deferrable", "on")
		case p.take("not", "deferrable"):
			add("deferrable", "off")
		case !p.take(","):
			return modes
		}
	}
}

// seesLastWord reports whether the statement ends after the next token, which is then a name.
func (p *parser) seesLastWord() bool { return p.peek(1).kind == end || p.peek(1).key == ";" }

func (p *parser) savepoint(command string) Statement {
	if !p.seesLastWord() {
		p.take("savepoint")
	}
	return &Savepoint{Command: command, Name: p.ident().Normalized()}
}

func (p *parser) lock() Statement {
	p.take("table")
	s := &Lock{Tables: separated(p, func() *Query {
		p.take("only")
		return p.queryOrTable()
	})}
	if !p.take("in", "access", "share", "mode") {
		p.unsupported("LOCK is supported only IN ACCESS SHARE MODE: for stable rows, use REPEATABLE READ")
	}
	p.take("nowait")
	return s
}

func (p *parser) declare() Statement {
	s := &Declare{Name: p.ident().Normalized()}
	for !p.take("cursor") {
		switch p.takeAny("binary", "no scroll", "scroll", "insensitive", "asensitive") {
		case "binary":
			s.Binary = true
		case "no scroll":
			s.NoScroll = true
		case "":
			p.expected(`"cursor"`)
		}
	}
	s.Hold = p.takeAny("with hold", "without hold") == "with hold"
	p.expect("for")
	s.Query = p.query()
	return s
}

func (p *parser) fetchRows(move bool) Statement {
	s, direction := &Fetch{Move: move, Count: 1}, "next"
	if !p.seesLastWord() {
		direction = p.takeAny("next", "prior", "first", "last", "absolute", "relative", "forward", "backward")
	}
	switch direction {
	case "prior":
		s.Count = -1
	case "first":
		s.Kind = FetchAbsolute
	case "last":
		s.Kind, s.Count = FetchAbsolute, -1
	case "absolute":
		s.Kind, s.Count = FetchAbsolute, p.fetchCount()
	case "relative":
		s.Kind, s.Count = FetchRelative, p.fetchCount()
	case "backward":
		s.Count = -p.fetchCount()
	case "forward", "":
		s.Count = p.fetchCount()
	}
	if s.Kind == FetchMany && s.Count == 0 { // it fetches the current row again
		s.Kind = FetchRelative
	}
	p.takeAny("from", "in")
	s.Name = p.ident().Normalized()
	return s
}

// fetchCount parses ALL or a signed integer, and returns 1 if neither follows.
func (p *parser) fetchCount() int64 {
	if p.take("all") {
		return AllRows
	}
	sign := p.takeAny("-", "+")
	if sign == "" && p.peek(0).kind != number {
		return 1
	}
	n, err := strconv.ParseInt(sign+p.peek(0).text, 10, 62)
	if err != nil {
		p.expected("a number of rows")
	}
	p.next()
	return n
}

// EndsStatement reports whether more text could not complete a script: it ends with a semicolon outside
// quotes and comments, or it has an invalid token.
func EndsStatement(source string) bool {
	tokens, err := scanPrefix(source, &meter{})
	if err != nil {
		return !strings.HasSuffix(err.(*Error).Message, notClosed)
	}
	inBody := false // of BEGIN ATOMIC ...; END
	for i := 1; i < len(tokens); i++ {
		switch tokens[i-1].key + " " + tokens[i].key {
		case "begin atomic":
			inBody = true
		case "; end":
			inBody = false
		}
	}
	if inBody {
		return false
	}
	return len(tokens) == 1 || tokens[len(tokens)-2].key == ";"
}

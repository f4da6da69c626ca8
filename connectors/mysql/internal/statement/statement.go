// Package statement classifies the SQL text in a binlog by its effect on tables.
//
// It is a tokenizer with a list of harmless forms, not a parser: the server has accepted the text,
// and table map events carry the columns. Any form that is not on the list counts as a change with
// an unknown effect.
//
// A parser with a schema history would fail at each new syntax. Here, unknown syntax costs a copy
// of the table but never a wrong result, provided that binlog_row_metadata is FULL.
package statement

import (
	"strings"

	"github.com/sabot-stream/sabot/connectors"
)

// Kind is the class of a statement.
type Kind uint8

// The kinds of statements.
const (
	// DML may have changed the rows of any table, through triggers, views or functions; see Statement.Target.
	DML Kind = iota
	// DDL changes only the tables in Statement.Changes, if any.
	DDL
	Begin
	Commit
	// Rollback undoes rows that precede it in the log. The server logs them if the transaction has
	// also changed a table that cannot roll back.
	Rollback
	RollbackToSavepoint
	XAStart
	XAEnd
	XACommit
	XARollback
)

// Statement is the result of Parse.
type Statement struct {
	Kind    Kind
	XID     string // of an XA transaction, in a form that is the same in all of its statements
	Changes []Change
	// Target is the only table that DML writes, apart from the effects of that table's triggers and foreign keys.
	// It may be a view. It is zero if the statement has several targets, or may call a stored function.
	Target connectors.TableName
	// Reads has the tables that DML with a Target reads. If one is a view, it may call a stored function.
	Reads []connectors.TableName
	// DropsTrigger means that the DDL drops a trigger, whose table it does not name.
	DropsTrigger bool
}

// Effect classifies how DDL affects the rows of a table.
type Effect uint8

// The effects. Each includes those before it.
const (
	KeepsRows   Effect = iota // except for Change.Columns
	RemovesRows               // those of Change.Partitions
	Rewrites                  // may change rows in any way
	Replaces                  // creates, drops or renames the table
)

// Change is the effect of DDL on one table.
type Change struct {
	// Charset is the new default character set of the table, or "" if that is unchanged.
	Charset string

	Table     connectors.TableName // an empty table name means all tables of the database
	Effect    Effect
	Truncates bool
	Cascades  bool // it adds a foreign key that changes rows
	Reformats bool // it sets ROW_FORMAT
	Columns   []ColumnChange
	// Versions means that it starts or ends MariaDB's system versioning, under which a delete is logged as an update.
	Versions bool
	// Constraints has the names of the constraints that it drops.
	Constraints []string
	// Partitions has the partitions that it drops, empties or reorganizes.
	Partitions []string
	// DropsPartitions means that the next partition of a range takes over their values.
	DropsPartitions bool
}

// Parse classifies a statement. Database is the session's default.
func Parse(text, database string, dialect Dialect) Statement {
	if text == "BEGIN" { // nearly all statements
		return Statement{Kind: Begin}
	}
	p := parser{tokens: dialect.tokenize(text), database: database}
	if p.accept("set", "statement") { // MariaDB's settings for one statement
		p.skipPast("for")
	}
	return p.statement()
}

// ParseName parses the name of a table that has backticks. It may lack the database.
func ParseName(text, database string) connectors.TableName {
	return (&parser{tokens: Dialect{}.tokenize(text), database: database}).name()
}

type parser struct {
	tokens
	database string
	changes  []Change
}

func (p *parser) statement() Statement {
	switch {
	case p.accept("begin"):
		return Statement{Kind: Begin}
	case p.accept("commit"):
		return Statement{Kind: Commit}
	case p.accept("rollback", "to"):
		return Statement{Kind: RollbackToSavepoint}
	case p.accept("rollback"):
		return Statement{Kind: Rollback}
	case p.accept("xa"):
		return p.xa()
	case p.accept("truncate"):
		p.accept("table")
		p.changes = []Change{{Table: p.name(), Truncates: true}}
	case p.accept("alter"):
		p.alter()
	case p.accept("create"):
		p.create()
	case p.accept("drop", "trigger"):
		return Statement{Kind: DDL, DropsTrigger: true}
	case p.accept("drop"):
		p.drop()
	case p.accept("rename"):
		if p.acceptAny("table", "tables") {
			p.replaceAll()
		}
	case p.acceptAny("optimize", "repair"): // these keep the rows, but may change the creation time
		p.acceptAny("table", "tables")
		for more := true; more; more = p.accept(",") {
			p.changes = append(p.changes, Change{Table: p.name()})
		}
	case p.acceptAny("savepoint", "release", "grant", "revoke", "set", "flush", "analyze", "install", "uninstall"),
		len(p.tokens) == 0:
		// These change no rows of an InnoDB table. MariaDB logs a mere comment in place of some
		// events.
	case p.acceptAny("insert", "replace", "update", "delete"):
		// Amazon RDS writes its heartbeats to the schema mysql as statements.
		if target := p.target(); target.Schema != "mysql" {
			return p.dml(target)
		}
	default:
		return Statement{Kind: DML}
	}
	return Statement{Kind: DDL, Changes: p.changes}
}

func (p *parser) xa() Statement {
	kinds := map[string]Kind{"start": XAStart, "end": XAEnd, "commit": XACommit, "rollback": XARollback}
	s := Statement{Kind: kinds[strings.ToLower(p.next().text)]}
	for _, t := range p.tokens {
		s.XID += strings.ToLower(t.text)
	}
	return s
}

func (p *parser) create() {
	orReplace := p.accept("or", "replace")
	switch {
	case p.acceptAny("database", "schema"):
		if orReplace {
			p.replaceDatabase()
		}
	case p.accept("table", "if", "not", "exists"):
		// MySQL logs it even if the table exists. Otherwise, the statement that removed the table
		// has counted.
		p.changes = []Change{{Table: p.name()}}
	case p.accept("table"):
		p.changes = []Change{{Table: p.name(), Effect: Replaces}}
	case p.accept("index"), p.acceptAny("unique", "fulltext", "spatial", "vector"):
		if p.skipPast("on") {
			p.changes = []Change{{Table: p.name()}}
		}
	}
}

func (p *parser) drop() {
	switch {
	case p.acceptAny("database", "schema"):
		p.replaceDatabase()
	case p.acceptAny("table", "tables"):
		p.replaceAll()
	case p.accept("index"):
		p.accept("if", "exists")
		index := p.next().text
		if p.skipPast("on") {
			c := Change{Table: p.name()}
			if strings.EqualFold(index, "primary") {
				c.Effect = Rewrites
			}
			p.changes = []Change{c}
		}
	}
}

func (p *parser) replaceDatabase() {
	p.accept("if", "exists")
	p.changes = []Change{{Table: connectors.TableName{Schema: p.next().text}, Effect: Replaces}}
}

// replaceAll reads the tables of DROP TABLE or RENAME TABLE.
func (p *parser) replaceAll() {
	p.accept("if", "exists")
	for more := true; more; more = p.acceptAny(",", "to") {
		p.changes = append(p.changes, Change{Table: p.name(), Effect: Replaces})
		p.skipLockTimeout()
	}
}

// skipLockTimeout skips the clause that MariaDB allows after the name of a table.
func (p *parser) skipLockTimeout() {
	if p.accept("wait") {
		p.next()
	}
	p.accept("nowait")
}

// name reads the name of a table.
func (p *parser) name() connectors.TableName {
	p.accept(".") // ODBC's spelling of the default database
	first := p.next().text
	if p.accept(".") {
		return connectors.TableName{Schema: first, Table: p.next().text}
	}
	return connectors.TableName{Schema: p.database, Table: first}
}

package sql

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/internal/worker/inline"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/published"
	"github.com/sabot-stream/sabot/sql/parser"
)

// Options configures a DB.
type Options struct {
	Now func() time.Time // defaults to time.Now
	// Memory limits the bytes that one statement, or one materialized view, holds in operators and results.
	// The process may need twice as much, because of garbage. 0 means no limit.
	Memory int64

	// Bucket makes each of its jobs a read-only schema with the job's materialized views. It may be nil.
	Bucket objstore.Bucket
	// Job hides the other jobs of the bucket. The views of this one then need no schema. It may be empty.
	Job string

	incremental bool // one-off queries run on the plans of views, which tests compare with bounded plans

	Variables map[string]string // the values of ${NAME} in options; they take precedence over the environment
	Timeout   time.Duration     // for one statement; 0 means no limit
}

// DB holds the tables and views that its sessions share. It is safe for concurrent use.
type DB struct {
	opt Options

	// mu is held throughout a statement that writes, but only while a query takes its snapshots.
	mu        sync.Mutex
	relations []*relation // in order of creation, so a view follows the relations that it reads
}

// Open returns a DB without tables.
func Open(opt Options) *DB {
	if opt.Now == nil {
		opt.Now = time.Now
	}
	return &DB{opt: opt}
}

// Close releases the materialized views.
func (db *DB) Close() error {
	db.mu.Lock()
	defer db.mu.Unlock()
	var errs []error
	for _, r := range db.relations {
		errs = append(errs, r.close())
	}
	db.relations = nil
	return errors.Join(errs...)
}

// Session runs statements one at a time. It is not safe for concurrent use.
type Session struct {
	db *DB

	// Restricted refuses statements that name files, URLs, connectors or variables, with SQLSTATE 42501.
	Restricted     bool
	User, Database string // only reported
	Settings       Settings
}

// Session returns a new session.
func (db *DB) Session() *Session { return &Session{db: db, User: "sabot", Database: "sabot"} }

// Statement is a parsed statement.
type Statement struct {
	File       string // names Source in errors
	Source     string
	Tree       parser.Statement
	Parameters []plan.Expr // constants for $1, $2 and so on; a string adopts the type of its context
}

// Parse splits a script into statements. If there is an error, which has the type *Error, it also
// returns the statements before it.
func Parse(file, source string) (all []Statement, err error) {
	trees, err := parser.ParseScript(source)
	for _, tree := range trees {
		all = append(all, Statement{File: file, Source: source, Tree: tree})
	}
	return all, Statement{File: file, Source: source}.locate(err)
}

// Column describes a column of a result.
type Column struct {
	Name string
	Type arrow.DataType
	Zone *calendar.Zone // in which instants are written; nil: UTC
}

// Output receives the results of statements.
type Output interface {
	// Begin starts the rows of a query. Other statements have none.
	Begin(columns []Column) error
	// Rows adds a batch, which is valid only during the call. Its columns are in the order of Begin.
	Rows(arrow.RecordBatch) error
	// End completes a statement with the command tag of Postgres, such as "INSERT 0 3".
	End(tag string) error
}

// Run executes a script up to its first error, which has the type *Error.
func (s *Session) Run(ctx context.Context, file, source string, out Output) error {
	statements, syntaxErr := Parse(file, source)
	for _, st := range statements {
		if err := s.Exec(ctx, st, out); err != nil {
			return err
		}
	}
	return syntaxErr
}

// Exec executes a statement. If that fails, the statement has changed no table, but out may have received
// some rows. Errors have the type *Error.
func (s *Session) Exec(ctx context.Context, st Statement, out Output) (err error) {
	defer func() {
		if p := recover(); p != nil { // no statement may end a server
			err = problem(parser.InternalError, "internal error: %v", p)
		}
		err = st.locate(err)
	}()
	if s.Restricted {
		if err := st.checkRestricted(); err != nil {
			return err
		}
	}
	ctx, cancel := withTimeout(ctx, s.db.opt.Timeout, s.Settings.Timeout())
	defer cancel()
	x := &execution{Session: s, Statement: st, now: s.db.opt.Now()}
	if limit := s.db.opt.Memory; limit > 0 {
		x.memory = &inline.Budget{Limit: limit}
	}
	tag, err := x.runOnJobs(ctx, out)
	if err != nil {
		return err
	}
	return out.End(tag)
}

// execution is one run of a statement.
type execution struct {
	*Session
	Statement
	now    time.Time
	memory *inline.Budget // nil without a limit
	jobs   *published.Jobs

	schemas  map[*parser.Ident]string // of the names that have been resolved
	inferred map[int]arrow.DataType   // the types of parameters by number; nil unless the statement is being prepared
}

// run returns the command tag.
func (x *execution) run(ctx context.Context, out Output) (string, error) {
	switch n := x.Tree.(type) {
	case *parser.Query:
		rows, err := x.query(ctx, n, out)
		return fmt.Sprint("SELECT ", rows), err
	case *parser.Set, *parser.Show:
		return setOrShow(&x.Settings, x.Statement, out)
	case *parser.Describe:
		return "DESCRIBE", x.describe(ctx, n, out)
	}
	x.db.mu.Lock()
	defer x.db.mu.Unlock()
	switch n := x.Tree.(type) {
	case *parser.CreateTable:
		return x.createTable(ctx, n)
	case *parser.CreateView:
		return x.createView(ctx, n)
	case *parser.CreateIndex:
		_, err := x.table(n.Table)
		return "CREATE INDEX", err
	case *parser.Drop:
		return x.drop(n)
	case *parser.Insert:
		rows, err := x.insert(ctx, n)
		return fmt.Sprint("INSERT 0 ", rows), err
	case *parser.Update:
		return x.update(ctx, n)
	case *parser.Copy:
		return x.copyTo(ctx, n)
	case *parser.Explain:
		return "EXPLAIN", x.explain(ctx, n, out)
	case *parser.Flush:
		return "FLUSH", x.db.flush(ctx)
	}
	return "", problem(parser.Unsupported, "%s is not supported", strings.ToUpper(strings.Fields(x.Tree.Pos().In(x.Source))[0]))
}

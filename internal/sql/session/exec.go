package session

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/storage/remotefile"
	"github.com/sabot-stream/sabot/view"
)

// Run executes a script up to its first error, which has the type *Error.
func (s *Session) Run(ctx context.Context, file, source string, out Output) error {
	statements, syntaxErr := s.parseScript(ctx, file, source)
	for _, st := range statements {
		if err := s.Exec(ctx, st, out); err != nil {
			return err
		}
	}
	return syntaxErr
}

// Parse is like the function Parse, but has the limits of a statement, and can be canceled.
func (s *Session) Parse(ctx context.Context, file, source string) ([]Statement, error) {
	ctx, cancel := withTimeout(ctx, s.db.opt.Timeout, s.Settings.Timeout())
	defer cancel()
	share := s.db.pool.Share()
	defer share.Close()
	memory := s.budget(share)
	return parse(file, source, func(bytes int64) error { return memory.Check(ctx, bytes) })
}

// parseScript applies the limits of a statement only to clients. The owner's script may be a dump
// of any size.
func (s *Session) parseScript(ctx context.Context, file, source string) ([]Statement, error) {
	if s.access.isOwner() {
		return Parse(file, source)
	}
	return s.Parse(ctx, file, source)
}

// Exec executes a statement. If that fails, the statement has changed no table, but out may have
// received some rows. Errors have the type *Error. SUBSCRIBE needs a LiveOutput, and only ends with
// an error.
func (s *Session) Exec(ctx context.Context, st Statement, out Output) (err error) {
	x := s.begin(st)
	defer x.finish(&err)
	if tag, isEdit, err := x.editJob(ctx); isEdit || err != nil {
		if err != nil {
			return err
		}
		x.sendWarnings()
		return out.End(tag)
	}
	if err := x.admit(); err != nil {
		return err
	}
	if n, ok := st.Tree.(*parser.Subscribe); ok {
		x.jobs.Pins = nil // it follows the newest commit
		x.jobs.Reset()
		return x.subscribe(ctx, n, out)
	}
	ctx, cancel := withTimeout(ctx, s.db.opt.Timeout, s.Settings.Timeout())
	defer cancel()
	if err := x.adoptFirstDefaults(ctx); err != nil {
		return err
	}
	tag, err := x.runOnJobs(remotefile.WithCache(ctx), out)
	// An output may end a query early, after it has taken some of the rows.
	if err == nil || errors.Is(err, errEnough) {
		x.sendWarnings()
	}
	if err != nil {
		return err
	}
	return out.End(tag)
}

func (x *execution) sendWarnings() {
	if x.Warn != nil {
		for _, message := range x.warnings {
			x.Warn(message)
		}
	}
}

// admit prepares the text of a statement for binding.
func (x *execution) admit() error {
	if !x.access.isOwner() {
		if err := x.checkHeight(); err != nil {
			return err
		}
	}
	x.dropDatabaseNames()
	x.scope.types.Resolve(x.Tree)
	err := parser.Walk(x.Tree, func(node parser.Statement, _ int) error {
		switch n := node.(type) {
		case *parser.TableRef: // The time or the savepoint may be more recent than the last poll.
			x.jobs.NeedsNewest = x.jobs.NeedsNewest || n.AsOf != nil
		case *parser.FileRef:
			grant, err := x.access.grant(n.URL)
			if err != nil {
				return x.at(n, err)
			}
			x.files[n] = grant
		}
		return nil
	})
	if err != nil {
		return err
	}
	return x.checkVariables()
}

// checkVariables refuses a ${NAME} that the owner puts into the query of a view or table. It would stay
// plain text, so that a salt, for example, would silently protect nothing.
func (x *execution) checkVariables() error {
	var query *parser.Query
	switch n := x.Tree.(type) {
	case *parser.CreateView:
		query = n.Query
	case *parser.CreateTable:
		query = n.As
	case *parser.CreateFunction:
		query = n.Query
	}
	if query == nil || !x.access.isOwner() {
		return nil
	}
	return parser.Walk(query, func(node parser.Statement, _ int) error {
		l, ok := node.(*parser.Literal)
		if !ok || !declared.HasVariables(l) {
			return nil
		}
		return x.at(l.Pos(), problem(sqlstate.Unsupported, "outside of a job, ${NAME} is expanded only in the names of "+
			"files and in tables with a connector: compute the value in a column of such a table, or write "+
			"'$' || '{NAME}' for the plain text"))
	})
}

// run returns the command tag.
func (x *execution) run(ctx context.Context, out Output) (tag string, err error) {
	switch n := x.Tree.(type) {
	case *parser.CopyOut:
		rows, err := x.query(ctx, n.Query, out)
		return fmt.Sprint("COPY ", rows), err
	case *parser.Query:
		if e := effectsOf(n); e != nil {
			rows, err := x.query(ctx, e.query, &effectOutput{Output: out, effectQuery: e, ctx: ctx, session: x.Session})
			return fmt.Sprint("SELECT ", rows), err
		}
		rows, done, err := x.queryByKeptPlan(ctx, n, out)
		if !done {
			rows, err = x.query(ctx, n, out)
		}
		return fmt.Sprint("SELECT ", rows), err
	case *parser.Set, *parser.Show:
		return setOrShow(&x.Settings, x.Statement, out)
	case *parser.Ignored:
		if n.Tag == "GRANT" {
			x.warn("no privileges were granted: the grants of a user are in the server's password file")
		}
		return n.Tag, nil
	case *parser.Refresh:
		return "REFRESH MATERIALIZED VIEW", x.refresh(ctx, n)
	case *parser.CreateSchema:
		return "CREATE SCHEMA", x.createSchema(ctx, n)
	case *parser.ShowTables:
		return "SHOW", x.showTables(ctx, n, out)
	case *parser.ShowCreate:
		return "SHOW", x.showCreate(ctx, n, out)
	case *parser.Describe:
		return "DESCRIBE", x.describe(ctx, n, out)
	}
	x.NoteLarge() // Small writes add up.
	err = x.locked(ctx, func() error {
		defer x.advanceVersion()
		tag, err = x.runLocked(ctx, out)
		return err
	})
	return tag, err
}

func (x *execution) runLocked(ctx context.Context, out Output) (string, error) {
	if _, reads := x.Tree.(*parser.Explain); !reads && x.grants != nil {
		return "", problem(sqlstate.InsufficientPrivilege, "permission denied: the user %q can only read", x.User)
	}
	if err := x.requireTemporary(ctx); err != nil {
		return "", err
	}
	switch n := x.Tree.(type) {
	case *parser.CreateTable:
		return x.createTable(ctx, n)
	case *parser.CreateView:
		return x.createView(ctx, n)
	case *parser.CreateIndex:
		return "CREATE INDEX", x.createIndex(ctx, n)
	case *parser.CreateType:
		return n.Tag(), x.createType(n)
	case *parser.CreateExtension:
		return "CREATE EXTENSION", nil
	case *parser.CreateFunction:
		return "CREATE " + strings.ToUpper(n.Kind()), x.createFunction(ctx, n)
	case *parser.DropFunction:
		return "DROP " + strings.ToUpper(n.Kind), x.dropFunctions(n)
	case *parser.Drop:
		if n.Kind == "type" || n.Kind == "domain" {
			return "DROP " + strings.ToUpper(n.Kind), x.dropTypes(n)
		}
		if n.Kind == "schema" {
			return "", x.errNoDatabase()
		}
		if n.Kind == "index" {
			return "DROP INDEX", x.dropIndexes(ctx, n)
		}
		return x.drop(n)
	case *parser.Rename:
		return "", problem(sqlstate.Unsupported, "ALTER is not supported here: it renames only what clients have "+
			"created in a job")
	case *parser.Insert:
		rows, err := x.insert(ctx, n)
		return fmt.Sprint("INSERT 0 ", rows), err
	case *parser.Update:
		return x.update(ctx, n)
	case *parser.Copy:
		return x.copyTo(ctx, n)
	case *parser.Explain:
		return "EXPLAIN", x.explain(ctx, n, out)
	case *parser.Comment:
		return "COMMENT", x.comment(n)
	case *parser.CreateMirror:
		return "CREATE MIRROR", x.createMirror(n)
	case *parser.Flush:
		return "FLUSH", x.flush(ctx)
	}
	keyword := strings.Fields(x.Tree.Pos().In(x.Source))[0]
	return "", problem(sqlstate.Unsupported, "%s is not supported", strings.ToUpper(keyword))
}

// maxAttempts limits how often a statement starts over on a newer commit.
const maxAttempts = 20

// runOnJobs is like run, but starts over if a job has deleted the commit that the statement reads, or
// after errNeedsSnapshot.
func (x *execution) runOnJobs(ctx context.Context, out Output) (tag string, err error) {
	if x.jobs.Bucket == nil {
		return x.run(ctx, out)
	}
	ctx, release := x.db.admission.For(ctx)
	defer release()
	memory := x.memory
	for range maxAttempts {
		if memory != nil {
			x.memory = new(*memory)
		}
		clear(x.fetched)
		x.databases.startOver()
		x.warnings, x.stallChecks = nil, nil
		held := &heldOutput{Output: out, jobs: x.jobs, share: x.share}
		tag, err = x.run(ctx, held)
		if err == nil || errors.Is(err, errEnough) {
			x.warnOfStalls()
		}
		if err == nil {
			x.databases.close()
			return tag, held.release()
		}
		if errors.Is(err, errNeedsSnapshot) {
			continue
		}
		if !errors.Is(err, view.ErrStale) {
			return "", err
		}
		if x.pinned != nil {
			return "", problem(sqlstate.SerializationFailure, "a job has deleted the commit that this transaction was "+
				"reading: run the transaction again")
		}
		if held.released {
			break
		}
		x.jobs.Reset()
		x.jobs.NeedsNewest = true // The cache may still have the deleted commit.
	}
	return "", problem(sqlstate.SerializationFailure, "a job has deleted the commit that this statement was reading: "+
		"run it again, or ask for fewer rows")
}

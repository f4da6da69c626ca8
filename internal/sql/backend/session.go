// Package backend adds to a SQL session the state that a Postgres backend keeps between statements:
// the transaction, prepared statements and portals. A cursor is a portal.
//
// Each statement runs in a transaction: a block from BEGIN, or else an implicit one that Sync ends.
// Writes take effect at once, so a rollback fails if it would have to undo one. Statements that
// change a job are the exception: in a block, they form one edit at COMMIT. See ADR 300.
package backend

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// The SQLSTATEs of this package.
const (
	activeTransaction   sqlstate.Code = "25001"
	readOnlyTransaction sqlstate.Code = "25006"
	noTransaction       sqlstate.Code = "25P01"
	failedTransaction   sqlstate.Code = "25P02"
	undefinedStatement  sqlstate.Code = "26000"
	undefinedCursor     sqlstate.Code = "34000"
	undefinedSavepoint  sqlstate.Code = "3B001"
	duplicateCursor     sqlstate.Code = "42P03"
	duplicateStatement  sqlstate.Code = "42P05"
	outOfMemory         sqlstate.Code = "53200"
	diskFull            sqlstate.Code = "53100"
)

// Session runs statements one at a time. It is not safe for concurrent use. Errors have the type
// *session.Error.
type Session struct {
	*session.Session
	memory   int64        // limits held; 0 means no limit
	held     int64        // bytes of the prepared statements and portals
	tx       *transaction // nil outside a transaction
	spilled  int64        // bytes of the portals on disk
	opened   int          // portals so far
	prepared map[string]*Prepared
	portals  map[string]*Portal
}

// New wraps a session. Its prepared statements and portals may hold that many bytes; 0 means no
// limit. The caller must Close it.
func New(s *session.Session, memory int64) *Session {
	b := &Session{Session: s, memory: memory, prepared: map[string]*Prepared{}, portals: map[string]*Portal{}}
	s.Kept = b.kept
	return b
}

func (s *Session) kept() (all []session.KeptStatement) {
	for name, p := range s.prepared {
		if name != "" {
			all = append(all, session.KeptStatement{Name: name, Text: p.Source, Created: p.created, Parameters: p.Types,
				FromSQL: p.fromSQL})
		}
	}
	for name, p := range s.portals {
		all = append(all, session.KeptStatement{Name: name, Text: p.Source, Created: p.created, IsCursor: true,
			Holdable: p.hold, Binary: slices.Contains(p.Formats, 1), Scrollable: !p.noScroll})
	}
	return all
}

func fail(st session.Statement, state sqlstate.Code, format string, args ...any) error {
	e := &session.Error{File: st.File, Source: st.Source, State: state, Message: fmt.Sprintf(format, args...)}
	if st.Tree != nil {
		e.Offset = st.Tree.Pos().Start
	}
	return e
}

// reserve counts bytes against the limit.
func (s *Session) reserve(st session.Statement, bytes int64) error {
	if s.memory > 0 && s.held+bytes > s.memory {
		return fail(st, outOfMemory,
			"the cursors and prepared statements of this session exceed the memory limit of %d "+
				"bytes: close some, or select fewer rows", s.memory)
	}
	s.held += bytes
	return nil
}

// Close releases the transaction, the cursors and the temporary objects.
func (s *Session) Close() {
	s.Unpin()
	s.closePortals()
	_ = s.DropTemporary() // nobody is left to be told that a view could not be closed
}

// Exec executes a statement.
func (s *Session) Exec(ctx context.Context, st session.Statement, out session.Output) error {
	if err := s.admit(st); err != nil {
		return err
	}
	s.begin()
	if err := s.takeSnapshot(ctx, st); err != nil {
		return err
	}
	return s.run(ctx, st, out)
}

// ExecInQuery is like Exec for one statement of a query that may have several. rest has the later
// ones. Outside a block, consecutive statements that change a job form one edit. It takes effect
// before the next statement that could read it.
func (s *Session) ExecInQuery(ctx context.Context, st session.Statement, rest []session.Statement,
	out session.Output) error {
	isWaiting := s.DeferredEdits() != session.Edits{}
	if s.inBlock() || !(isWaiting || (session.MayEdit(st) && continuesEdit(rest))) {
		return s.Exec(ctx, st, out)
	}
	s.DeferEdits(s.DeferredEdits())
	if err := s.Exec(ctx, st, out); err != nil || s.inBlock() {
		return err
	}
	if s.DeferredEdits() != (session.Edits{}) && continuesEdit(rest) {
		return nil
	}
	return s.CommitEdits(ctx, st)
}

// continuesEdit reports whether some statements begin with a change or the command of a
// transaction, apart from settings.
func continuesEdit(statements []session.Statement) bool {
	for _, st := range statements {
		switch st.Tree.(type) {
		case *parser.Set:
		case *parser.Transaction:
			return true
		default:
			return session.MayEdit(st)
		}
	}
	return false
}

func (s *Session) run(ctx context.Context, st session.Statement, out session.Output) (err error) {
	var tag string
	switch n := st.Tree.(type) {
	case *parser.Transaction:
		tag, err = s.transaction(ctx, st, n)
	case *parser.Savepoint:
		tag, err = n.Command, s.savepoint(st, n)
	case *parser.Lock:
		tag, err = "LOCK TABLE", s.lock(ctx, st, n)
	case *parser.NoOp:
		tag = n.Command
	case *parser.Prepare:
		tag, err = "PREPARE", s.prepare(ctx, st, n)
	case *parser.Execute:
		return s.execute(ctx, st, n, out)
	case *parser.Declare:
		tag, err = "DECLARE CURSOR", s.declare(ctx, st, n)
	case *parser.Fetch:
		tag, err = s.fetch(ctx, st, n, out)
	case *parser.Release:
		tag, err = s.release(st, n)
	case *parser.Query, *parser.CopyOut, *parser.Subscribe, *parser.Set, *parser.Show, *parser.Describe,
		*parser.ShowTables, *parser.ShowCreate, *parser.Explain, *parser.Flush, *parser.Refresh, *parser.Ignored:
		return s.Session.Exec(ctx, st, out)
	default:
		return s.write(ctx, st, out)
	}
	if err != nil {
		return err
	}
	return out.End(tag)
}

func (s *Session) write(ctx context.Context, st session.Statement, out session.Output) error {
	switch {
	case s.Settings.Value("transaction_read_only") == "on":
		return fail(st, readOnlyTransaction, "the transaction is read-only")
	case s.inBlock() && s.Settings.Value("transaction_isolation") == "serializable":
		return fail(st, sqlstate.Unsupported, "a SERIALIZABLE transaction can only read: write outside of it")
	}
	edits := s.DeferredEdits()
	err := s.Session.Exec(ctx, st, out)
	_, isSchema := st.Tree.(*parser.CreateSchema)              // in a block, it waits for COMMIT or has no effect
	if err == nil && !isSchema && s.DeferredEdits() == edits { // otherwise it waits for COMMIT
		s.tx.writes++
	}
	return err
}

// lock checks that the tables exist. It takes no lock.
func (s *Session) lock(ctx context.Context, st session.Statement, n *parser.Lock) error {
	if !s.inBlock() {
		return fail(st, noTransaction, "LOCK TABLE needs a transaction")
	}
	for _, st.Tree = range n.Tables {
		if _, _, err := s.Session.Prepare(ctx, st, nil); err != nil {
			return err
		}
	}
	return nil
}

func (s *Session) release(st session.Statement, n *parser.Release) (tag string, err error) {
	switch {
	case n.Command == "DISCARD" && (n.Name == "plans" || n.Name == "sequences"):
		return "DISCARD " + strings.ToUpper(n.Name), nil
	case n.Command == "DISCARD" && (n.Name == "temp" || n.Name == "temporary"):
		return "DISCARD TEMP", s.DropTemporary()
	case n.Command == "DISCARD" && n.Name != "":
		return "", fail(st, sqlstate.Unsupported, "DISCARD %s is not supported", strings.ToUpper(n.Name))
	case n.Command == "DISCARD" && s.inBlock():
		return "", fail(st, activeTransaction, "DISCARD ALL cannot run inside a transaction")
	case n.Command == "DISCARD":
		s.closePortals()
		s.closeStatements()
		if err := s.DropTemporary(); err != nil {
			return "", err
		}
		return "DISCARD ALL", s.Settings.Set("all")
	case n.Command == "CLOSE" && n.Name == "":
		s.closePortals()
		return "CLOSE CURSOR ALL", nil
	case n.Command == "CLOSE":
		_, err = s.portal(st, n.Name)
		s.ClosePortal(n.Name)
		return "CLOSE CURSOR", err
	case n.Name == "":
		s.closeStatements()
		return "DEALLOCATE ALL", nil
	}
	_, err = s.statement(st, n.Name)
	s.CloseStatement(n.Name)
	return "DEALLOCATE", err
}

func (s *Session) closePortals() {
	for name := range s.portals {
		s.ClosePortal(name)
	}
}

func (s *Session) closeStatements() {
	for name := range s.prepared {
		s.CloseStatement(name)
	}
}

// Held returns the bytes of the cursors and prepared statements.
func (s *Session) Held() int64 { return s.held }

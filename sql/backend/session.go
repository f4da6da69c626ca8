// Package backend adds to a SQL session the state that a Postgres backend keeps between statements:
// the transaction, prepared statements and portals. A cursor is a portal.
//
// A transaction neither isolates nor undoes writes. Each statement sees the newest rows, and its
// writes take effect at once, so ROLLBACK fails if the transaction has written.
package backend

import (
	"context"
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/sql"
	"github.com/sabot-stream/sabot/sql/parser"
)

// The SQLSTATEs of this package.
const (
	activeTransaction   sqlstate.Code = "25001"
	readOnlyTransaction sqlstate.Code = "25006"
	noTransaction       sqlstate.Code = "25P01"
	failedTransaction   sqlstate.Code = "25P02"
	undefinedStatement  sqlstate.Code = "26000"
	undefinedCursor     sqlstate.Code = "34000"
	duplicateCursor     sqlstate.Code = "42P03"
	duplicateStatement  sqlstate.Code = "42P05"
	outOfMemory         sqlstate.Code = "53200"
)

// Session runs statements one at a time. It is not safe for concurrent use. Errors have the type
// *sql.Error.
type Session struct {
	*sql.Session
	memory   int64        // limits held; 0 means no limit
	held     int64        // bytes of the prepared statements and portals
	tx       *transaction // nil outside a transaction
	plans    int          // prepared statements that keep their plan
	prepared map[string]*Prepared
	portals  map[string]*Portal
}

type transaction struct {
	failed, wrote bool
	// before and after are the settings after ROLLBACK and after COMMIT. They differ by SET, but
	// not SET LOCAL.
	before, after sql.Settings
}

// New wraps a session. Its prepared statements and portals may hold that many bytes; 0 means no
// limit.
func New(s *sql.Session, memory int64) *Session {
	return &Session{Session: s, memory: memory, prepared: map[string]*Prepared{}, portals: map[string]*Portal{}}
}

func fail(st sql.Statement, state sqlstate.Code, format string, args ...any) error {
	e := &sql.Error{File: st.File, Source: st.Source, State: state, Message: fmt.Sprintf(format, args...)}
	if st.Tree != nil {
		e.Offset = st.Tree.Pos().Start
	}
	return e
}

// reserve counts bytes against the limit.
func (s *Session) reserve(st sql.Statement, bytes int64) error {
	if s.memory > 0 && s.held+bytes > s.memory {
		return fail(st, outOfMemory,
			"the cursors and prepared statements of this session exceed the memory limit of %d "+
				"bytes: close some, or select fewer rows", s.memory)
	}
	s.held += bytes
	return nil
}

// Status returns 'I' outside a transaction, 'T' inside one, and 'E' if it has failed.
func (s *Session) Status() byte {
	switch {
	case s.tx == nil:
		return 'I'
	case s.tx.failed:
		return 'E'
	}
	return 'T'
}

// Fail marks the transaction as failed, if there is one. The caller must call it after each error
// that it survives.
func (s *Session) Fail() {
	if s.tx != nil {
		s.tx.failed = true
	}
}

// Sync closes the portals that have outlived their transaction.
func (s *Session) Sync() {
	for name, p := range s.portals {
		if s.tx == nil && !p.hold {
			s.ClosePortal(name)
		}
	}
}

// admit refuses a statement that does not end a failed transaction.
func (s *Session) admit(st sql.Statement) error {
	t, ok := st.Tree.(*parser.Transaction)
	endsTransaction := ok && (t.Command == "COMMIT" || t.Command == "ROLLBACK")
	if s.Status() != 'E' || endsTransaction {
		return nil
	}
	return fail(st, failedTransaction,
		"current transaction is aborted, commands ignored until end of transaction block")
}

// Exec executes a statement.
func (s *Session) Exec(ctx context.Context, st sql.Statement, out sql.Output) error {
	if err := s.admit(st); err != nil {
		return err
	}
	var tag string
	var err error
	switch n := st.Tree.(type) {
	case *parser.Transaction:
		tag, err = s.transaction(st, n)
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
	case *parser.Set:
		return s.set(ctx, st, n, out)
	case *parser.Query, *parser.Subscribe, *parser.Show, *parser.Describe, *parser.Explain, *parser.Flush:
		return s.Session.Exec(ctx, st, out)
	default:
		return s.write(ctx, st, out)
	}
	if err != nil {
		return err
	}
	return out.End(tag)
}

func (s *Session) write(ctx context.Context, st sql.Statement, out sql.Output) error {
	if s.Settings.Value("transaction_read_only") == "on" ||
		(s.tx == nil && s.Settings.Value("default_transaction_read_only") == "on") {
		return fail(st, readOnlyTransaction, "the transaction is read-only")
	}
	err := s.Session.Exec(ctx, st, out)
	if err == nil && s.tx != nil {
		s.tx.wrote = true
	}
	return err
}

func (s *Session) set(ctx context.Context, st sql.Statement, n *parser.Set, out sql.Output) error {
	before := s.Settings
	err := s.Session.Exec(ctx, st, out)
	switch local := n.Local || n.Name == "transaction_read_only"; {
	case local && s.tx == nil:
		s.Settings = before
	case !local && s.tx != nil && err == nil:
		err = s.tx.after.Set(n.Name, n.Values...)
	}
	return err
}

func (s *Session) transaction(st sql.Statement, n *parser.Transaction) (tag string, err error) {
	switch {
	case n.Command == "COMMIT" || n.Command == "ROLLBACK":
		return s.end(st, n.Command)
	case n.Default && n.ReadOnly != "":
		if s.tx != nil {
			_ = s.tx.after.Set("default_transaction_read_only", n.ReadOnly) // it is valid
		}
		return "SET", s.Settings.Set("default_transaction_read_only", n.ReadOnly)
	case n.Command != "SET" && s.tx == nil:
		s.tx = &transaction{before: s.Settings, after: s.Settings}
		err = s.Settings.Set("transaction_read_only", s.Settings.Value("default_transaction_read_only"))
	}
	if s.tx != nil && n.ReadOnly != "" {
		err = s.Settings.Set("transaction_read_only", n.ReadOnly)
	}
	return n.Command, err
}

// end ends the transaction, even if it returns an error.
func (s *Session) end(st sql.Statement, command string) (tag string, err error) {
	tx := s.tx
	if tx == nil {
		return command, nil
	}
	s.tx = nil
	s.Sync()
	if command == "COMMIT" && !tx.failed {
		s.Settings = tx.after
		return command, nil
	}
	s.Settings = tx.before
	if tx.wrote {
		err = fail(st, sqlstate.Unsupported,
			"rolling back writes is not supported: the transaction has ended, and its writes remain")
	}
	return "ROLLBACK", err
}

func (s *Session) release(st sql.Statement, n *parser.Release) (tag string, err error) {
	switch {
	case n.Command == "DISCARD" && (n.Name == "plans" || n.Name == "sequences"):
		return "DISCARD " + strings.ToUpper(n.Name), nil
	case n.Command == "DISCARD" && n.Name != "":
		return "", fail(st, sqlstate.Unsupported, "DISCARD %s is not supported", strings.ToUpper(n.Name))
	case n.Command == "DISCARD" && s.tx != nil:
		return "", fail(st, activeTransaction, "DISCARD ALL cannot run inside a transaction")
	case n.Command == "DISCARD":
		s.closePortals()
		s.closeStatements()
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

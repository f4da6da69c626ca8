package backend

import (
	"context"
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/sql/settings"
)

type transaction struct {
	isBlock    bool // it has seen BEGIN
	failed     bool
	writes     int
	start      savepoint
	savepoints []savepoint
}

// savepoint is the state that a rollback restores.
type savepoint struct {
	name           string
	settings       session.Settings
	edits          session.Edits
	writes, opened int // as in transaction and Session
}

// savepointBytes estimates the memory of a savepoint without its name.
const savepointBytes = 1024

func (s *Session) inBlock() bool { return s.tx != nil && s.tx.isBlock }

// Status returns 'I' outside a transaction block, 'T' inside one, and 'E' if it has failed.
func (s *Session) Status() byte {
	switch {
	case !s.inBlock():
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

// Sync ends the implicit transaction, if there is one. The caller must call it after each statement, or
// after each group of them that belongs together.
func (s *Session) Sync() {
	if !s.inBlock() {
		s.end(s.tx != nil && s.tx.failed)
	}
}

// begin starts an implicit transaction, unless one of either kind is open.
func (s *Session) begin() {
	if s.tx == nil {
		s.tx = &transaction{start: savepoint{settings: s.Settings, opened: s.opened}}
		s.Settings.Begin()
	}
}

func (s *Session) end(rollsBack bool) {
	if rollsBack {
		s.restore(s.tx.start)
	}
	if s.tx != nil {
		s.keepSavepoints(0)
	}
	s.tx = nil
	s.DiscardEdits()
	s.Settings.Commit()
	s.Unpin()
	for name, p := range s.portals {
		if !p.hold {
			s.ClosePortal(name)
		}
	}
}

func (s *Session) restore(to savepoint) {
	s.Settings.Restore(to.settings)
	for name, p := range s.portals {
		if p.number > to.opened {
			s.ClosePortal(name)
		}
	}
}

// admit refuses a statement in a failed transaction, unless it ends the failure.
func (s *Session) admit(st session.Statement) error {
	var command string
	switch n := st.Tree.(type) {
	case *parser.Transaction:
		command = n.Command
	case *parser.Savepoint:
		command = n.Command
	}
	if s.Status() != 'E' || command == "COMMIT" || command == "ROLLBACK" {
		return nil
	}
	return fail(st, failedTransaction,
		"current transaction is aborted, commands ignored until end of transaction block")
}

// takeSnapshot fixes the isolation level at the first statement that may read rows.
func (s *Session) takeSnapshot(ctx context.Context, st session.Statement) error {
	switch st.Tree.(type) {
	case *parser.Transaction, *parser.Savepoint, *parser.Set, *parser.Show, *parser.Lock, *parser.NoOp, *parser.Fetch:
		return nil
	}
	if s.Settings.IsRepeatable() && !s.Settings.ModesAreFixed() {
		if err := s.Pin(ctx, ""); err != nil {
			return err
		}
	}
	s.Settings.FixModes()
	return nil
}

func (s *Session) importSnapshot(ctx context.Context, st session.Statement, name string) error {
	switch {
	case s.Settings.ModesAreFixed() || len(s.tx.savepoints) > 0:
		return fail(st, activeTransaction, "SET TRANSACTION SNAPSHOT must precede all queries and savepoints")
	case !s.Settings.IsRepeatable():
		return fail(st, sqlstate.Unsupported, "SET TRANSACTION SNAPSHOT needs the isolation level REPEATABLE READ")
	}
	s.Settings.FixModes()
	return s.Pin(ctx, name)
}

func (s *Session) transaction(ctx context.Context, st session.Statement, n *parser.Transaction) (tag string, err error) {
	switch {
	case n.Command == "COMMIT" || n.Command == "ROLLBACK":
		return s.endBlock(ctx, st, n)
	case n.Snapshot != "":
		return n.Command, s.importSnapshot(ctx, st, n.Snapshot)
	}
	for _, mode := range n.Modes {
		mode.Span, st.Tree = n.Span, &mode
		if err := s.Session.Exec(ctx, st, discard{}); err != nil {
			return "", err
		}
	}
	if n.Command != "SET" {
		s.beginBlock()
	}
	return n.Command, nil
}

func (s *Session) beginBlock() {
	s.tx.isBlock = true
	s.DeferEdits(s.DeferredEdits())
}

// endBlock ends the transaction, even if it cannot undo its writes.
func (s *Session) endBlock(ctx context.Context, st session.Statement, n *parser.Transaction) (tag string, err error) {
	tx, last := s.tx, s.Settings
	if n.Chain && !tx.isBlock {
		return "", fail(st, noTransaction, "%s AND CHAIN needs a transaction", n.Command)
	}
	tag = n.Command
	if tx.failed {
		tag = "ROLLBACK"
	}
	if tag == "COMMIT" {
		if err := s.CommitEdits(ctx, st); err != nil {
			s.end(true)
			return "", err
		}
	}
	s.end(tag == "ROLLBACK")
	if tag == "ROLLBACK" && tx.writes > 0 {
		return "", fail(st, sqlstate.Unsupported,
			"rolling back writes is not supported: the transaction has ended, and its writes remain")
	}
	if n.Chain {
		s.begin()
		s.beginBlock()
		for _, mode := range settings.Modes() {
			_ = s.Settings.Set(mode, last.Value(mode)) // it is valid
		}
	}
	return tag, nil
}

func (s *Session) savepoint(st session.Statement, n *parser.Savepoint) error {
	tx := s.tx
	if !tx.isBlock {
		return fail(st, noTransaction, "a savepoint needs a transaction")
	}
	if n.Command == "SAVEPOINT" {
		err := s.reserve(st, savepointBytes+int64(len(n.Name)))
		if err == nil {
			tx.savepoints = append(tx.savepoints, savepoint{n.Name, s.Settings, s.DeferredEdits(), tx.writes, s.opened})
		}
		return err
	}
	for i, point := range slices.Backward(tx.savepoints) {
		switch {
		case point.name != n.Name:
			continue
		case n.Command == "RELEASE":
			s.keepSavepoints(i)
		case tx.writes > point.writes:
			return fail(st, sqlstate.Unsupported, "rolling back writes is not supported: those after the savepoint remain")
		default:
			s.restore(point)
			s.DeferEdits(point.edits)
			s.keepSavepoints(i + 1)
			tx.failed = false
		}
		return nil
	}
	return fail(st, undefinedSavepoint, "savepoint %q does not exist", n.Name)
}

// keepSavepoints drops all but the first n savepoints.
func (s *Session) keepSavepoints(n int) {
	for _, point := range s.tx.savepoints[n:] {
		s.held -= savepointBytes + int64(len(point.name))
	}
	s.tx.savepoints = s.tx.savepoints[:n]
}

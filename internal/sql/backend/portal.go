package backend

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// Portal is a statement with its parameters. If its rows are fetched in parts, it stores them all first.
type Portal struct {
	session.Statement
	Columns []session.Column // nil if it returns no rows
	Formats []int16          // of the columns on the wire. Only the server uses them

	hold     bool // it outlives its transaction
	noScroll bool
	created  time.Time
	number   int    // in the order in which the session has opened them
	size     int64  // bytes in memory
	spilled  int64  // bytes on disk
	result   *spool // nil before the statement has run
	position int64  // of the current row, from 1; it may also be one before the first or after the last
}

// diskFactor is the ratio of the bytes that the portals of a session may have on disk and in memory.
const diskFactor = 32

// Bind creates a portal. Only the empty name may be in use already.
func (s *Session) Bind(name string, p *Prepared, values []*string) (*Portal, error) {
	st, err := p.With(values)
	if err == nil && st.Tree != nil {
		err = s.admit(st)
	}
	if err != nil {
		return nil, err
	}
	portal := &Portal{Statement: st, Columns: p.Columns, size: p.size() + int64(len(name))}
	for _, v := range values {
		if v != nil {
			portal.size += int64(len(*v))
		}
	}
	return portal, s.open(name, portal)
}

func (s *Session) open(name string, p *Portal) error {
	if name != "" && s.portals[name] != nil {
		return fail(p.Statement, duplicateCursor, "there is already a cursor %q", name)
	}
	s.ClosePortal(name)
	err := s.reserve(p.Statement, p.size)
	if err == nil {
		s.opened++
		s.portals[name], p.number, p.created = p, s.opened, clock.Real().Now()
	}
	return err
}

// Portal returns a portal or a cursor.
func (s *Session) Portal(name string) (*Portal, error) { return s.portal(session.Statement{}, name) }

func (s *Session) portal(at session.Statement, name string) (*Portal, error) {
	if p := s.portals[name]; p != nil {
		return p, nil
	}
	return nil, fail(at, undefinedCursor, "cursor %q does not exist", name)
}

// ClosePortal forgets a portal, if it exists.
func (s *Session) ClosePortal(name string) {
	if p := s.portals[name]; p != nil {
		s.held, s.spilled = s.held-p.size, s.spilled-p.spilled
		if p.result != nil {
			p.result.close()
		}
		delete(s.portals, name)
	}
}

// Execute sends the next rows of a portal, or all of them if limit is 0. If it stops at the limit,
// it reports that the portal is suspended, and does not call End.
func (s *Session) Execute(ctx context.Context, p *Portal, limit int64, out session.Output) (suspended bool, err error) {
	if err := s.admit(p.Statement); err != nil {
		return false, err
	}
	_, isQuery := p.Tree.(*parser.Query)
	if p.result == nil && (limit == 0 || p.Columns == nil) {
		p.result = &spool{columns: p.Columns, tag: "SELECT"}
		return false, s.Exec(ctx, p.Statement, out)
	} else if p.Columns == nil && !isQuery {
		return false, fail(p.Statement, sqlstate.WrongState, "the portal has already run")
	}
	if limit == 0 {
		limit = parser.AllRows
	}
	rows, err := s.advance(ctx, p, &parser.Fetch{Count: limit}, out)
	if err != nil || rows == limit {
		return err == nil, err
	}
	tag, _, counts := strings.Cut(p.result.tag, " ")
	if counts || tag == "SELECT" {
		tag = fmt.Sprint(tag, " ", rows)
	}
	return false, out.End(tag)
}

// fill runs the statement of a portal, unless it has run.
func (s *Session) fill(ctx context.Context, p *Portal) error {
	if p.result != nil {
		return nil
	}
	r := &spool{}
	r.reserve = func(bytes int64) error {
		if s.memory > 0 && (s.spilled+bytes)/diskFactor > s.memory {
			return fail(p.Statement, outOfMemory, "the cursors of this session exceed %d bytes on disk, which is %d "+
				"times the memory limit: close some, or read the rows without a cursor", diskFactor*s.memory, diskFactor)
		}
		s.spilled, p.spilled = s.spilled+bytes, p.spilled+bytes
		return nil
	}
	err := s.Exec(ctx, p.Statement, r)
	if err == nil {
		err = s.reserve(p.Statement, r.memory())
	}
	if err != nil {
		r.close()
		return err
	}
	p.result, p.Columns, p.size = r, r.columns, p.size+r.memory()
	return nil
}

// advance moves a portal, sends the rows that it fetches, and returns their number.
func (s *Session) advance(ctx context.Context, p *Portal, n *parser.Fetch, out session.Output) (rows int64, err error) {
	if err := s.fill(ctx, p); err != nil {
		return 0, err
	}
	r, target := p.result, p.target(n)
	isOnRow := p.position >= 1 && p.position <= r.rows
	if p.noScroll && (n.Count < 0 || target < p.position || (target == p.position && isOnRow && !n.Move)) {
		return 0, fail(p.Statement, sqlstate.WrongState, "the cursor can only move forward: declare it with SCROLL")
	}
	first, last := target, target
	if n.Kind == parser.FetchMany {
		first, last = min(target, p.position+1), max(target, p.position-1)
	}
	first, last, p.position = max(first, 1), min(last, r.rows), min(max(target, 0), r.rows+1)
	rows = max(0, last-first+1)
	if n.Move {
		return rows, nil
	}
	// The zone is valid, but may have changed since DECLARE.
	zone, _ := calendar.SQLZone(calendar.SettingZone(s.Settings.Value("timezone")))
	for c := range r.columns {
		r.columns[c].Zone = zone
		r.columns[c].Style = s.Settings.Style()
	}
	err = out.Begin(r.columns)
	const step = 4096 // rows between two checks for cancellation
	for err == nil && first <= last {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		if n.Count < 0 {
			err = r.send(last-1, last, out)
			last--
		} else {
			err = r.send(first-1, min(first-1+step, last), out)
			first += step
		}
	}
	return rows, err
}

// target returns the position that a fetch asks for, which may lie outside the result.
func (p *Portal) target(n *parser.Fetch) int64 {
	switch {
	case n.Kind != parser.FetchAbsolute:
		return p.position + n.Count
	case n.Count < 0:
		return p.result.rows + 1 + n.Count
	}
	return n.Count
}

func (s *Session) declare(ctx context.Context, st session.Statement, n *parser.Declare) error {
	if !s.inBlock() && !n.Hold {
		return fail(st, noTransaction, "DECLARE CURSOR needs a transaction, or WITH HOLD")
	}
	st.Tree = n.Query
	p := &Portal{Statement: st, hold: n.Hold, noScroll: n.NoScroll, size: (&Prepared{Statement: st}).size()}
	if n.Binary {
		p.Formats = []int16{1}
	}
	if err := s.open(n.Name, p); err != nil {
		return err
	}
	err := s.fill(ctx, p)
	if err != nil {
		s.ClosePortal(n.Name)
	}
	return err
}

func (s *Session) fetch(ctx context.Context, st session.Statement, n *parser.Fetch,
	out session.Output) (tag string, err error) {
	p, err := s.portal(st, n.Name)
	if err != nil {
		return "", err
	}
	if _, isQuery := p.Tree.(*parser.Query); !isQuery {
		return "", fail(st, sqlstate.Unsupported, "the portal %q is not a query", n.Name)
	}
	tag = "FETCH "
	if n.Move {
		tag = "MOVE "
	}
	rows, err := s.advance(ctx, p, n, out)
	return fmt.Sprint(tag, rows), err
}

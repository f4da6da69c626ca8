package backend

import (
	"context"
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/sql"
	"github.com/sabot-stream/sabot/sql/parser"
)

// Portal is a statement with its parameters. If its rows are fetched in parts, it holds them all.
type Portal struct {
	sql.Statement
	Columns []sql.Column // nil if it returns no rows
	Formats []int16      // of the columns on the wire. Only the server uses them

	hold   bool    // it outlives its transaction
	size   int64   // bytes
	result *Result // the remaining rows; nil before the statement has run
}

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
		s.portals[name] = p
	}
	return err
}

// Portal returns a portal or a cursor.
func (s *Session) Portal(name string) (*Portal, error) { return s.portal(sql.Statement{}, name) }

func (s *Session) portal(at sql.Statement, name string) (*Portal, error) {
	if p := s.portals[name]; p != nil {
		return p, nil
	}
	return nil, fail(at, undefinedCursor, "cursor %q does not exist", name)
}

// ClosePortal forgets a portal, if it exists.
func (s *Session) ClosePortal(name string) {
	if p := s.portals[name]; p != nil {
		s.held -= p.size
		delete(s.portals, name)
	}
}

// Execute sends the next rows of a portal, or all of them if limit is 0. If it stops at the limit,
// it reports that the portal is suspended, and does not call End.
func (s *Session) Execute(ctx context.Context, p *Portal, limit int64, out sql.Output) (suspended bool, err error) {
	if err := s.admit(p.Statement); err != nil {
		return false, err
	}
	_, isQuery := p.Tree.(*parser.Query)
	if p.result == nil && (limit == 0 || p.Columns == nil) {
		p.result = &Result{Columns: p.Columns, Tag: "SELECT"}
		return false, s.Exec(ctx, p.Statement, out)
	} else if p.Columns == nil && !isQuery {
		return false, fail(p.Statement, "55000", "the portal has already run")
	}
	if limit == 0 {
		limit = -1
	}
	rows, err := s.advance(ctx, p, limit, out)
	if err != nil || rows == limit {
		return err == nil, err
	}
	tag, _, counts := strings.Cut(p.result.Tag, " ")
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
	r := &Result{}
	r.reserve = func(bytes int64) error {
		err := s.reserve(p.Statement, bytes)
		if err == nil {
			p.size += bytes
		}
		return err
	}
	err := s.Exec(ctx, p.Statement, r)
	if err == nil {
		p.result, p.Columns = r, r.Columns
	}
	return err
}

// advance sends the next rows of a portal. A negative limit means all.
func (s *Session) advance(ctx context.Context, p *Portal, limit int64, out sql.Output) (rows int64, err error) {
	if err := s.fill(ctx, p); err != nil {
		return 0, err
	}
	r := p.result
	for err = out.Begin(r.Columns); err == nil && rows != limit && len(r.Batches) > 0; {
		rec := r.Batches[0]
		if n := limit - rows; limit >= 0 && n < rec.NumRows() {
			rec, r.Batches[0] = rec.NewSlice(0, n), rec.NewSlice(n, rec.NumRows())
		} else {
			r.Batches = r.Batches[1:]
		}
		rows, err = rows+rec.NumRows(), out.Rows(rec)
	}
	return rows, err
}

func (s *Session) declare(ctx context.Context, st sql.Statement, n *parser.Declare) error {
	if s.tx == nil && !n.Hold {
		return fail(st, noTransaction, "DECLARE CURSOR needs a transaction, or WITH HOLD")
	}
	st.Tree = n.Query
	p := &Portal{Statement: st, hold: n.Hold, size: (&Prepared{Statement: st}).size()}
	if err := s.open(n.Name, p); err != nil {
		return err
	}
	err := s.fill(ctx, p)
	if err != nil {
		s.ClosePortal(n.Name)
	}
	return err
}

func (s *Session) fetch(ctx context.Context, st sql.Statement, n *parser.Fetch,
	out sql.Output) (tag string, err error) {
	p, err := s.portal(st, n.Name)
	if err != nil {
		return "", err
	}
	if _, isQuery := p.Tree.(*parser.Query); !isQuery {
		return "", fail(st, sqlstate.Unsupported, "the portal %q is not a query", n.Name)
	}
	tag = "FETCH "
	if n.Move {
		tag, out = "MOVE ", discard{}
	}
	rows, err := s.advance(ctx, p, n.Count, out)
	return fmt.Sprint(tag, rows), err
}

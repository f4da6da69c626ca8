package backend

import (
	"context"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// Prepared is a prepared statement. Its Tree is nil if it is empty.
type Prepared struct {
	session.Statement
	Types   []arrow.DataType // of the parameters
	Columns []session.Column // nil if it returns no rows
	// OIDs are the types of the parameters on the wire. Only the server uses them.
	OIDs []uint32

	created time.Time
	fromSQL bool
}

// size estimates the memory of a statement with its syntax tree.
func (p *Prepared) size() int64 { return int64(1024 + 32*(len(p.Source)+len(p.Types))) }

// With returns the statement with values for its parameters, in their text form. A nil value is
// null.
func (p *Prepared) With(values []*string) (session.Statement, error) {
	st := p.Statement
	if len(values) != len(p.Types) {
		return st, fail(st, sqlstate.SyntaxError, "the statement has %d parameters, not %d", len(p.Types), len(values))
	}
	st.Parameters = nil
	for i, v := range values {
		st.Parameters = append(st.Parameters, session.Parameter(p.Types[i], v))
	}
	return st, nil
}

// Prepare checks a statement, and keeps it under a name. Only the empty name may be in use already.
func (s *Session) Prepare(ctx context.Context, name string, st session.Statement,
	declared []arrow.DataType) (*Prepared, error) {
	if name != "" && s.prepared[name] != nil {
		return nil, fail(st, duplicateStatement, "there is already a prepared statement %q", name)
	}
	s.CloseStatement(name)
	p := &Prepared{Statement: st, created: clock.Real().Now()}
	if st.Tree != nil {
		if err := s.describe(ctx, p, declared); err != nil {
			return nil, err
		}
	}
	p.Zone = s.Settings.Value("timezone") // The first query of a session may have set its default.
	if err := s.reserve(st, p.size()+int64(len(name))); err != nil {
		return nil, err
	}
	p.Plan = new(session.KeptPlan)
	s.prepared[name] = p
	return p, nil
}

// describe finds the types and the columns of a statement.
func (s *Session) describe(ctx context.Context, p *Prepared, declared []arrow.DataType) (err error) {
	st := p.Statement
	if err := s.admit(st); err != nil {
		return err
	}
	switch n := st.Tree.(type) {
	case *parser.Declare:
		st.Tree = n.Query
		p.Types, _, err = s.Session.Prepare(ctx, st, declared)
		return err
	case *parser.Prepare: // the parameters belong to its statement
		return nil
	}
	if p.Types, p.Columns, err = s.Session.Prepare(ctx, st, declared); err != nil {
		return err
	}
	switch n := st.Tree.(type) {
	case *parser.Show, *parser.ShowTables, *parser.ShowCreate, *parser.Describe, *parser.Explain: // they have no effect
		var r Result
		if st, err = p.With(make([]*string, len(p.Types))); err == nil {
			err = s.Session.Exec(ctx, st, &r)
		}
		p.Columns = r.Columns
	case *parser.Execute:
		if other := s.prepared[n.Name]; other != nil {
			p.Columns = other.Columns
		}
	case *parser.Fetch:
		if cursor := s.portals[n.Name]; cursor != nil && !n.Move {
			p.Columns = cursor.Columns
		}
	}
	return err
}

// Statement returns a prepared statement.
func (s *Session) Statement(name string) (*Prepared, error) {
	return s.statement(session.Statement{}, name)
}

func (s *Session) statement(at session.Statement, name string) (*Prepared, error) {
	if p := s.prepared[name]; p != nil {
		return p, nil
	}
	return nil, fail(at, undefinedStatement, "prepared statement %q does not exist", name)
}

// CloseStatement forgets a prepared statement, if it exists.
func (s *Session) CloseStatement(name string) {
	if p := s.prepared[name]; p != nil {
		s.held -= p.size() + int64(len(name))
		delete(s.prepared, name)
	}
}

func (s *Session) prepare(ctx context.Context, st session.Statement, n *parser.Prepare) error {
	var declared []arrow.DataType
	for _, name := range n.Types {
		t, err := name.Type()
		if err != nil {
			return fail(st, sqlstate.UndefinedObject, "%v", err)
		}
		declared = append(declared, t)
	}
	switch st.Tree = n.Statement; st.Tree.(type) {
	case *parser.Query, *parser.Insert, *parser.Update:
		p, err := s.Prepare(ctx, n.Name, st, declared)
		if err == nil {
			p.fromSQL = true
		}
		return err
	}
	return fail(st, sqlstate.SyntaxError, "PREPARE takes a query, INSERT, UPDATE or DELETE")
}

func (s *Session) execute(ctx context.Context, st session.Statement, n *parser.Execute, out session.Output) error {
	p, err := s.statement(st, n.Name)
	if err != nil {
		return err
	}
	if _, recursive := p.Tree.(*parser.Execute); recursive || p.Tree == nil || parser.CopyFormatOf(p.Tree) != nil {
		return fail(st, sqlstate.Unsupported, "the prepared statement %q is not a query or a write", n.Name)
	}
	values, err := s.evaluate(ctx, st, converted(n.Args, p.Types))
	if err == nil {
		st, err = p.With(values)
	}
	if err != nil {
		return err
	}
	return s.Exec(ctx, st, preparedOutput{Output: out, prepared: p})
}

// ChangedResultType is the error of a prepared statement whose columns have changed. Drivers look
// for these words, and then prepare the statement again.
const ChangedResultType = "cached plan must not change result type"

// SameColumns reports whether two results have the same names and types for a client. The names
// matter because a view may be replaced by one that swaps two columns of the same type.
func SameColumns(a, b []session.Column) bool {
	return slices.EqualFunc(a, b, func(a, b session.Column) bool {
		x, _, _ := pgtypes.Describe(a.Type)
		y, _, _ := pgtypes.Describe(b.Type)
		return x == y && a.Name == b.Name
	})
}

// preparedOutput refuses a result whose columns have changed since its statement was prepared.
type preparedOutput struct {
	session.Output
	prepared *Prepared
}

func (o preparedOutput) Begin(columns []session.Column) error {
	if !SameColumns(columns, o.prepared.Columns) {
		return fail(o.prepared.Statement, sqlstate.Unsupported, ChangedResultType)
	}
	return o.Output.Begin(columns)
}

// converted casts arguments to the types of their parameters. Decimals keep their digits, and nested values
// and extension types are converted by their text.
func converted(args []parser.Expr, to []arrow.DataType) []parser.Expr {
	args = slices.Clone(args)
	for i, arg := range args[:min(len(args), len(to))] {
		at := *arg.Pos()
		if !types.IsNested(to[i]) && !types.IsExtension(to[i]) && to[i].ID() != arrow.DECIMAL128 {
			args[i] = &parser.Cast{Span: at, Of: arg, Type: &parser.TypeName{Span: at, Name: session.TypeName(to[i])}}
		}
	}
	return args
}

// evaluate returns the text forms of constant expressions.
func (s *Session) evaluate(ctx context.Context, st session.Statement, args []parser.Expr) (values []*string, err error) {
	if args == nil {
		return nil, nil
	}
	at := *st.Tree.Pos()
	st.Tree = &parser.Query{Span: at, Body: &parser.Values{Span: at, Rows: [][]parser.Expr{args}}}
	var r Result
	if err := s.Session.Exec(ctx, st, &r); err != nil {
		return nil, err
	}
	for c, column := range r.Batches[0].Columns() {
		values = append(values, nil)
		if !column.IsNull(0) {
			values[c] = new(string(session.AppendText(nil, r.Columns[c].Type, vector.ValueAt(column, 0))))
		}
	}
	return values, nil
}

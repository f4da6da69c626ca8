package session

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/parser"
)

const setConfig = "set_config"

// effect is a function with a side effect.
type effect struct {
	parameters []string // the names of their types
	result     string
	isVoid     bool // the result is an empty text, which clients know as void
	// apply runs a call. A nil argument or result is null.
	apply func(s *Session, ctx context.Context, args []*types.Value) (*types.Value, error)
}

var effects = map[string]effect{
	setConfig:  {parameters: []string{"text", "text", "boolean"}, result: "text", apply: (*Session).setConfig},
	"pg_sleep": {parameters: []string{"float8"}, result: "text", isVoid: true, apply: (*Session).sleep},

	"pg_cancel_backend":    signaling(false),
	"pg_terminate_backend": signaling(true),
}

// setConfig returns the new value of a setting. A null value resets it.
func (s *Session) setConfig(_ context.Context, args []*types.Value) (*types.Value, error) {
	if args[0] == nil {
		return nil, problem("22004", "set_config needs the name of a setting, not null")
	}
	name, set := strings.Clone(args[0].Bytes), s.Settings.Set
	if isLocal := args[2]; isLocal != nil && isLocal.Int != 0 {
		set = s.Settings.SetLocal
	}
	var value []string
	if args[1] != nil {
		value = []string{strings.Clone(args[1].Bytes)}
	}
	if err := set(name, value...); err != nil {
		return nil, err
	}
	return &types.Value{Bytes: s.Settings.Value(name)}, nil
}

func (*Session) sleep(ctx context.Context, args []*types.Value) (*types.Value, error) {
	if args[0] == nil {
		return nil, nil
	}
	const maxSeconds = 1e9 // keeps a Duration from overflowing
	if seconds := min(args[0].Float, maxSeconds); seconds > 0 {
		_ = clock.Real().Sleep(ctx, time.Duration(seconds*float64(time.Second))) // the cause says more
	}
	return &types.Value{}, context.Cause(ctx)
}

func signaling(terminate bool) effect {
	apply := func(s *Session, ctx context.Context, args []*types.Value) (*types.Value, error) {
		if s.Signal == nil {
			return nil, problem(sqlstate.Unsupported, "only a client of the server can signal a connection")
		}
		if args[0] == nil {
			return nil, nil
		}
		if found, err := s.Signal(uint32(args[0].Int), terminate); !found {
			return &types.Value{}, err
		}
		return &types.Value{Int: 1}, context.Cause(ctx) // a session may signal itself
	}
	return effect{parameters: []string{"int"}, result: "boolean", apply: apply}
}

// effectQuery is a query whose outputs call effects. Expressions have no side effects, so the query
// only computes the arguments, and its output makes the calls for each row.
type effectQuery struct {
	// query returns a null in the place of each call. The arguments follow as hidden columns.
	query  *parser.Query
	hidden int
	calls  []effectCall
}

// effectCall has positions relative to the first hidden column, since the width of * is unknown.
type effectCall struct {
	effect
	output, firstArgument int
}

// effectsOf returns nil unless a query calls effects in a supported way. The binder refuses the
// calls that remain.
func effectsOf(q *parser.Query) *effectQuery {
	body, ok := q.Body.(*parser.Select)
	if !ok || body.Distinct || q.Offset != nil || !slices.ContainsFunc(body.Items, callsEffect) {
		return nil
	}
	e, selection := &effectQuery{query: new(*q)}, *body
	e.query.Body, selection.Items = &selection, slices.Clone(body.Items)
	configured := false
	for i, item := range body.Items {
		_, isStar := item.Expr.(*parser.Star)
		mayMissChange := configured && (!callsEffect(item) || readsSetting(item.Expr))
		if mayMissChange || (isStar && e.calls != nil) {
			return nil
		}
		if !callsEffect(item) {
			continue
		}
		call := item.Expr.(*parser.Call)
		cast := func(of parser.Expr, to string) parser.Expr {
			return &parser.Cast{Span: call.Span, Of: of, Type: &parser.TypeName{Span: call.Span, Name: to}}
		}
		f := effects[call.Name]
		selection.Items[i].Expr = cast(&parser.Literal{Span: call.Span, Kind: parser.NullLiteral}, f.result)
		if item.Alias.Name == "" {
			selection.Items[i].Alias.Name = call.Name
		}
		for n, arg := range call.Args {
			// Without an alias, the argument would take a name that ORDER BY may use.
			hidden := parser.SelectItem{Expr: cast(arg, f.parameters[n])}
			hidden.Alias.Name = "?argument?"
			selection.Items = append(selection.Items, hidden)
		}
		e.calls = append(e.calls, effectCall{effect: f, output: i - len(body.Items), firstArgument: e.hidden})
		e.hidden += len(call.Args)
		configured = configured || call.Name == setConfig
	}
	if slices.ContainsFunc(q.OrderBy, func(o parser.SortKey) bool { return maySortByEffect(o.Expr, body.Items) }) {
		return nil
	}
	return e
}

// maySortByEffect reports whether a sort key may be the result of a call, which comes too late.
func maySortByEffect(key parser.Expr, items []parser.SelectItem) bool {
	name, isName := key.(*parser.Name)
	if !isName {
		_, isPosition := key.(*parser.Literal)
		return isPosition
	}
	column := parser.Ident{Identifier: name.Parts[0]}.Normalized()
	return effects[column].apply != nil || slices.ContainsFunc(items, func(item parser.SelectItem) bool {
		return callsEffect(item) && item.Alias.Normalized() == column
	})
}

func callsEffect(item parser.SelectItem) bool {
	call, ok := item.Expr.(*parser.Call)
	return ok && effects[call.Name].apply != nil && len(call.Args) == len(effects[call.Name].parameters)
}

func readsSetting(e parser.Statement) (found bool) {
	_ = parser.Walk(e, func(node parser.Statement, _ int) error { // the visitor never fails
		call, ok := node.(*parser.Call)
		found = found || (ok && call.Name == "current_setting")
		return nil
	})
	return found
}

// shown returns the columns of the statement, given those of e.query.
func (e *effectQuery) shown(columns []Column) []Column {
	columns = slices.Clone(columns[:len(columns)-e.hidden])
	for _, call := range e.calls {
		columns[len(columns)+call.output].IsVoid = call.isVoid
	}
	return columns
}

// effectOutput takes the rows of an effectQuery.
type effectOutput struct {
	Output
	*effectQuery
	ctx     context.Context
	session *Session
}

func (o *effectOutput) Begin(columns []Column) error { return o.Output.Begin(o.shown(columns)) }

func (o *effectOutput) Rows(rec arrow.RecordBatch) (err error) {
	columns, shown := Vectors(rec), int(rec.NumCols())-o.hidden
	result := newRecordBuilder(arrow.NewSchema(rec.Schema().Fields()[:shown], nil))
	for i := range int(rec.NumRows()) {
		row := nullableValues(columns, i)
		for _, call := range o.calls {
			if row[shown+call.output], err = call.apply(o.session, o.ctx, row[shown+call.firstArgument:]); err != nil {
				return err
			}
		}
		for c, v := range row[:shown] {
			if v == nil {
				result.AppendNull(c)
			} else {
				result.Append(c, *v)
			}
		}
		result.rows++
	}
	return o.Output.Rows(result.record())
}

func nullableValues(columns []vector.Vector, i int) []*types.Value {
	row := make([]*types.Value, len(columns))
	for c := range columns {
		if !columns[c].IsNull(i) {
			row[c] = new(columns[c].Value(i))
		}
	}
	return row
}

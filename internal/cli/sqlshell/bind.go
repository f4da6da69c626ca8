package sqlshell

import (
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// Binding holds the values of $1, $2 and so on. The zero value has none.
type Binding struct {
	Values []*string        // in their text form; nil is null
	Types  []arrow.DataType // one for each value; nil if the statement determines it
}

// bind prepares a statement as the server does for a client, and returns it with the values.
func (r *Runner) bind(ctx context.Context, st session.Statement, b Binding) (session.Statement, error) {
	used := 0
	_ = parser.Walk(st.Tree, func(node parser.Statement, _ int) error { // the visitor never fails
		if p, ok := node.(*parser.Parameter); ok {
			used = max(used, p.Number)
		}
		return nil
	})
	if used != len(b.Values) {
		const mismatch = "the number of parameters in the last statement is %d, but that of the values is %d"
		return st, &session.Error{File: st.File, Source: st.Source, Offset: st.Tree.Pos().Start,
			State: sqlstate.UndefinedParameter, Message: fmt.Sprintf(mismatch, used, len(b.Values))}
	}
	prepared, err := r.Session.Prepare(ctx, "", st, b.Types)
	if err != nil {
		return st, err
	}
	return prepared.With(b.Values)
}

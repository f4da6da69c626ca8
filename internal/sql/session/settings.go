package session

import (
	"context"
	"time"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/settings"
)

// Settings are the values of SET and SHOW. A copy is a snapshot.
type Settings = settings.Values

// Style holds the settings that change the text form of values.
type Style = settings.Style

// setOrShow runs SET, RESET or SHOW.
func setOrShow(values *Settings, st Statement, out Output) (tag string, err error) {
	if set, ok := st.Tree.(*parser.Set); ok {
		tag = "SET"
		if st.Source[set.Start]|' ' == 'r' {
			tag = "RESET"
		}
		if set.Local {
			return tag, values.SetLocal(set.Name, set.Values...)
		}
		return tag, values.Set(set.Name, set.Values...)
	}
	name := st.Tree.(*parser.Show).Name
	if name == "all" {
		return "SHOW", writeStrings(out, []string{"name", "setting"}, values.All())
	}
	name, value, err := values.Get(name)
	if err != nil {
		return "", err
	}
	return "SHOW", writeStrings(out, []string{name}, [][]string{{value}})
}

// withTimeout applies the shorter of the server's limit and the session's statement_timeout. A limit
// of 0 is none.
func withTimeout(ctx context.Context, server, session time.Duration) (context.Context, context.CancelFunc) {
	switch {
	case session > 0 && (server == 0 || session <= server):
		return context.WithTimeoutCause(ctx, session,
			problem(sqlstate.QueryCanceled, "the statement was canceled at its timeout of %v", session))
	case server > 0:
		return context.WithTimeoutCause(ctx, server, problem(sqlstate.QueryCanceled,
			"the statement was canceled at the server's timeout of %v, which statement_timeout cannot raise: "+
				"use sabot sql with a longer --timeout", server))
	}
	return ctx, func() {}
}

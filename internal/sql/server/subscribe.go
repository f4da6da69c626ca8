package server

import (
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// heartbeatInterval is the silence after which Idle writes a message. Usually watchPeer notices that a
// client has left. If the client has filled the read buffer first, only a write shows it.
const heartbeatInterval = 5 * time.Second

// outputFor returns the output that suits a statement.
func (r *rows) outputFor(st session.Statement) session.Output {
	var out session.Output = r
	if format := parser.CopyFormatOf(st.Tree); format != nil {
		out = &copyRows{sender: r.sender, settings: r.session.Settings, format: format}
	}
	if _, ok := st.Tree.(*parser.Subscribe); ok {
		return &liveRows{Output: out, sender: r.sender, session: r.session, written: clock.Real().Now()}
	}
	return out
}

// liveRows is the session.LiveOutput of SUBSCRIBE.
type liveRows struct {
	session.Output
	*sender
	session *session.Session
	written time.Time
}

func (r *liveRows) Commit() error {
	r.flush()
	r.written = clock.Real().Now()
	return r.err
}

// Idle repeats a setting, which the protocol allows at any time.
func (r *liveRows) Idle() error {
	if clock.Real().Now().Sub(r.written) < heartbeatInterval {
		r.flush() // a warning may have come without rows
		return r.err
	}
	const name = "server_encoding"
	r.send(&pgproto3.ParameterStatus{Name: name, Value: r.session.Settings.Value(name)})
	return r.Commit()
}

package server

import (
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// Observer receives the events of a server, for metrics. All connections call it concurrently, and
// wait for it.
type Observer interface {
	// LoggedIn marks the start of a session. One call of LoggedOut follows.
	LoggedIn()
	LoggedOut()
	// Executed follows each statement, or each fetch of its rows, whether it has succeeded or not.
	// SUBSCRIBE is omitted, since the client decides how long it takes.
	Executed(took time.Duration)
	// Failed has the SQLSTATE of each error that is sent to a client, even before its login.
	Failed(state string)
}

type noObserver struct{}

func (noObserver) LoggedIn()              {}
func (noObserver) LoggedOut()             {}
func (noObserver) Executed(time.Duration) {}
func (noObserver) Failed(string)          {}

// observe reports a statement that has just ended.
func (c *connection) observe(st session.Statement, began time.Time) {
	if _, endless := st.Tree.(*parser.Subscribe); !endless {
		c.observer.Executed(clock.Real().Now().Sub(began))
	}
}

package connectors

import (
	"context"
	"sync/atomic"
)

// Message is a message that a process was called with, such as a record of a function's event.
type Message struct {
	ID   string // the same if the message is sent again; empty: none
	Body []byte
}

// Inbox holds the messages that a process was called with. A source that otherwise waits for requests
// reads them instead. The caller of the process keeps them until they are committed, and sends them again
// if they are not.
type Inbox struct {
	Messages []Message

	subscribed, committed atomic.Bool
}

type inboxKey struct{}

// WithInbox returns a context from which the sources of a job get their mail.
func WithInbox(ctx context.Context, m *Inbox) context.Context {
	return context.WithValue(ctx, inboxKey{}, m)
}

// InboxFrom returns the mail that ctx carries, or nil if the process has to wait for requests.
func InboxFrom(ctx context.Context) *Inbox {
	m, _ := ctx.Value(inboxKey{}).(*Inbox)
	return m
}

// Subscribe records that a source reads the mail. Sources call it in Describe.
func (m *Inbox) Subscribe() { m.subscribed.Store(true) }

// Commit records that a checkpoint has all messages.
func (m *Inbox) Commit() { m.committed.Store(true) }

// Lost reports whether messages that a source wanted are in no checkpoint.
func (m *Inbox) Lost() bool { return len(m.Messages) > 0 && m.subscribed.Load() && !m.committed.Load() }

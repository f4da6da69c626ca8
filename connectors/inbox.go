package connectors

import (
	"context"
	"sync/atomic"
)

// Message is one record of an invocation's payload, such as an SQS message in a Lambda event.
type Message struct {
	ID   string // stable across redeliveries; empty if unknown
	Body []byte
}

// Inbox holds the messages that a process was invoked with. A push source reads them instead of
// listening for requests. The invoker must redeliver them unless they are committed.
type Inbox struct {
	Messages []Message
	Objects  []string // reported as changed, see Notifications

	offered, subscribed, committed atomic.Bool
}

type inboxKey struct{}

// WithInbox returns a context that carries m to the job's sources.
func WithInbox(ctx context.Context, m *Inbox) context.Context {
	return context.WithValue(ctx, inboxKey{}, m)
}

// InboxFrom returns the inbox in ctx, or nil if sources should listen for requests.
func InboxFrom(ctx context.Context) *Inbox {
	m, _ := ctx.Value(inboxKey{}).(*Inbox)
	return m
}

// Subscribe records that a source reads the inbox. Sources call it in Describe.
func (m *Inbox) Subscribe() { m.subscribed.Store(true) }

// Subscribed reports whether a source reads the inbox.
func (m *Inbox) Subscribed() bool { return m.subscribed.Load() }

// Commit records that a checkpoint covers all messages.
func (m *Inbox) Commit() { m.committed.Store(true) }

// MarkOffered records that all sources have been described, and so have had their chance to subscribe.
func (m *Inbox) MarkOffered() { m.offered.Store(true) }

// Lost reports whether the messages must be delivered again: no checkpoint covers them, and a source
// has subscribed to them or has had no chance to.
func (m *Inbox) Lost() bool {
	isUnwanted := m.offered.Load() && !m.subscribed.Load()
	return len(m.Messages) > 0 && !isUnwanted && !m.committed.Load()
}

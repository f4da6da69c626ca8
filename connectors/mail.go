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

// Mail holds the messages that a process was called with. A source that otherwise waits for requests
// reads them instead. The caller of the process keeps them until they are committed, and sends them again
// if they are not.
type Mail struct {
	Messages []Message

	wanted, committed atomic.Bool
}

type mailKey struct{}

// WithMail returns a context from which the sources of a job get their mail.
func WithMail(ctx context.Context, m *Mail) context.Context {
	return context.WithValue(ctx, mailKey{}, m)
}

// MailOf returns the mail that ctx carries, or nil if the process has to wait for requests.
func MailOf(ctx context.Context) *Mail {
	m, _ := ctx.Value(mailKey{}).(*Mail)
	return m
}

// Want records that a source reads the mail. Sources call it in Describe.
func (m *Mail) Want() { m.wanted.Store(true) }

// Commit records that a checkpoint has all messages.
func (m *Mail) Commit() { m.committed.Store(true) }

// Lost reports whether messages that a source wanted are in no checkpoint.
func (m *Mail) Lost() bool { return len(m.Messages) > 0 && m.wanted.Load() && !m.committed.Load() }

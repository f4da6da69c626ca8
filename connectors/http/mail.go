package http

import (
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// mailReader reads the messages that the process was called with, from an inbox that nothing else fills.
// A message that cannot be read becomes a dead letter, because its sender would only repeat it.
type mailReader struct {
	*inbox
	mail *connectors.Inbox
}

// openMail puts the mail into the inbox. Messages that have been committed before are left out.
func openMail(ctx context.Context, h *handler, mail *connectors.Inbox) (connectors.Reader, error) {
	for _, m := range mail.Messages {
		_, err := h.inbox.accept(ctx, m.ID, m.Body, nil)
		if err == nil {
			continue
		}
		bad := formats.AsBad(err)
		if refused := (*statusError)(nil); errors.As(err, &refused) {
			bad = &formats.Bad{Reason: refused.reason}
		}
		if bad == nil { // the message may be fine, as when the schema registry is down
			return nil, fmt.Errorf("decode message %s: %w", m.ID, err)
		}
		h.inbox.reject(m.ID, bad.Record(m.Body, "message "+m.ID))
	}
	return &mailReader{h.inbox, mail}, nil
}

// Committed implements connectors.CommitListener.
func (r *mailReader) Committed(at connectors.Position) {
	r.inbox.Committed(at)
	if r.inbox.empty() {
		r.mail.Commit()
	}
}

// Close implements connectors.Reader.
func (r *mailReader) Close() error {
	r.inbox.close()
	return nil
}

package http

import (
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/messaging"
	"github.com/sabot-stream/sabot/formats"
)

// eventReader reads the messages of a Lambda event. An invalid message becomes a dead letter,
// because rejecting it would only cause redelivery.
type eventReader struct {
	*inbox
	event *connectors.Inbox
}

// openEvent queues an event's messages, skipping committed duplicates.
func openEvent(ctx context.Context, h *handler, event *connectors.Inbox) (connectors.Reader, error) {
	for _, m := range event.Messages {
		_, err := h.inbox.accept(ctx, m.ID, h.inbox.payloadOf(m.Body), nil)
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
		body := append([]byte{}, m.Body...) // never a tombstone
		h.inbox.reject(m.ID, messaging.RejectMessage(bad, body, "message "+m.ID, receipt{m.ID, wall.Now()}))
	}
	return &eventReader{h.inbox, event}, nil
}

// Committed implements connectors.CommitListener.
func (r *eventReader) Committed(at connectors.Position) {
	r.inbox.Committed(at)
	if r.inbox.empty() {
		r.event.Commit()
	}
}

// Close implements connectors.Reader.
func (r *eventReader) Close() error {
	r.inbox.close()
	return nil
}

package lambda

import (
	"encoding/json"

	"github.com/sabot-stream/sabot/connectors"
)

// event holds the fields that distinguish SQS, S3 and EventBridge events.
type event struct {
	Records    []json.RawMessage
	ID         string `json:"id"`
	DetailType string `json:"detail-type"`
}

// record is an SQS message or an S3 notification.
type record struct {
	Source    string `json:"eventSource"`
	MessageID string `json:"messageId"`
	Body      string `json:"body"`
	Response  struct {
		RequestID string `json:"x-amz-request-id"`
	} `json:"responseElements"`
	S3 struct {
		Object struct{ Key, Sequencer string }
	}
}

// messagesOf extracts an event's messages, with ids that are stable across redeliveries. Scheduled
// and unrecognized events have no messages.
func messagesOf(payload []byte) (messages []connectors.Message) {
	var e event
	if json.Unmarshal(payload, &e) != nil { // a payload can be anything
		return nil
	}
	if e.DetailType != "" && e.DetailType != "Scheduled Event" {
		return []connectors.Message{{ID: e.ID, Body: payload}}
	}
	for _, raw := range e.Records {
		var r record
		if json.Unmarshal(raw, &r) != nil {
			continue
		}
		switch r.Source {
		case "aws:sqs":
			if inner := messagesOf([]byte(r.Body)); len(inner) > 0 { // an S3 or EventBridge event sent through SQS
				messages = append(messages, inner...)
				continue
			}
			messages = append(messages, connectors.Message{ID: r.MessageID, Body: []byte(r.Body)})
		case "aws:s3":
			id := r.Response.RequestID + " " + r.S3.Object.Key + " " + r.S3.Object.Sequencer
			messages = append(messages, connectors.Message{ID: id, Body: raw})
		}
	}
	return messages
}

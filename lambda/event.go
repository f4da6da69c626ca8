package lambda

import (
	"encoding/json"

	"github.com/sabot-stream/sabot/connectors"
)

// event has the members by which the events of SQS, S3 and EventBridge can be told apart.
type event struct {
	Records    []json.RawMessage
	ID         string `json:"id"`
	DetailType string `json:"detail-type"`
}

// record is a message of SQS or a notification of S3.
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

// messagesOf returns the messages of an event, or none if it only wakes the function, as a schedule does.
// The id of a message stays the same if AWS delivers it again.
func messagesOf(payload []byte) (messages []connectors.Message) {
	var e event
	if json.Unmarshal(payload, &e) != nil { // whoever invokes a function may send anything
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
			if inner := messagesOf([]byte(r.Body)); len(inner) > 0 { // S3 or EventBridge has filled the queue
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

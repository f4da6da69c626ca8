package debezium

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// newParser returns the parser of a format, or nil if it has none.
func newParser(f formats.Format, t formats.Topic) Parser {
	switch f := f.(type) {
	case BinaryFormat:
		return f.NewParser(t)
	case formats.JSON:
		return new(envelope).parse
	}
	return nil
}

// envelope removes Kafka Connect's schema envelope from JSON messages that have one.
type envelope struct {
	text   []byte // of the last schema, which usually repeats
	schema *Schema
	prefix []byte // of the last message, up to a payload that follows the schema
}

// parse is a Parser.
func (e *envelope) parse(_ context.Context, m []byte) (Value, *Schema, error) {
	payload, schema, err := e.unwrap(m)
	return Value{JSON: payload}, schema, err
}

// unwrap validates a message, and returns its payload.
func (e *envelope) unwrap(m []byte) ([]byte, *Schema, error) {
	m, err := formats.TrimSchemaHeader(m)
	if err != nil {
		return nil, nil, err
	}
	m = bytes.TrimSpace(m)
	if payload, ok := e.cutSchema(m); ok {
		if payload, ok = jsontext.Valid(payload); ok {
			return payload, e.schema, nil
		}
	}
	// An envelope does not count toward the limit on nesting. Otherwise a deep payload would be valid only
	// if an earlier message had the same schema.
	var schema, payload []byte
	_, isValid := jsontext.Valid(m)
	if isValid || jsontext.SkipValue(m, 0, -1) == len(m) {
		schema, payload = splitEnvelope(m)
	}
	if payload == nil && !isValid {
		return nil, nil, &formats.Bad{Reason: "it is not valid JSON"}
	}
	if payload == nil {
		return m, nil, nil
	}
	if !bytes.Equal(schema, e.text) {
		var parsed *Schema
		if err := json.Unmarshal(schema, &parsed); err != nil && schema != nil {
			return nil, nil, &formats.Bad{Reason: fmt.Sprintf("its Kafka Connect schema is invalid: %v", err)}
		}
		e.text, e.schema, e.prefix = bytes.Clone(schema), parsed, nil
		if prefix, ok := bytes.CutSuffix(m[:len(m)-1], payload); ok && isObject(payload) && bytes.Contains(prefix, schema) {
			e.prefix = bytes.Clone(prefix)
		}
	}
	return payload, e.schema, nil
}

// splitEnvelope returns the members of a valid message. The payload is nil unless it is an envelope.
func splitEnvelope(m []byte) (schema, payload []byte) {
	if !isObject(m) {
		return nil, nil
	}
	for name, value := range jsontext.Children(m) {
		switch string(name) {
		case "schema":
			schema = value
		case "payload":
			payload = value
		default:
			return nil, nil
		}
	}
	if schema == nil && member(payload, "op") == nil {
		return nil, nil
	}
	return schema, payload
}

// cutSchema reports whether a message repeats the last envelope, and returns its payload, which may be
// invalid. The schema is most of a message, and comparing it is faster than scanning it.
func (e *envelope) cutSchema(m []byte) (payload []byte, ok bool) {
	rest, ok := bytes.CutPrefix(m, e.prefix)
	if !ok || len(e.prefix) == 0 {
		return nil, false
	}
	return bytes.CutSuffix(rest, []byte("}"))
}

// guessPayload returns the payload of a message that repeats the last envelope, and otherwise the bare
// message. Either may be invalid.
func (e *envelope) guessPayload(m []byte) (payload []byte, schema *Schema, isBare bool) {
	m = bytes.TrimSpace(m)
	if payload, ok := e.cutSchema(m); ok {
		return payload, e.schema, false
	}
	return m, nil, true
}

func isObject(v []byte) bool { return len(v) > 0 && v[0] == '{' }

// member returns a member of a valid object, or nil.
func member(object []byte, name string) []byte {
	if isObject(object) {
		for n, value := range jsontext.Children(object) {
			if string(n) == name {
				return value
			}
		}
	}
	return nil
}

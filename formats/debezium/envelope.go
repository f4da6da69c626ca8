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
	if _, ok := jsontext.Valid(m); !ok {
		return nil, nil, &formats.Bad{Reason: "it is not valid JSON"}
	}
	if m[0] != '{' {
		return m, nil, nil
	}
	var schema, payload []byte
	for name, value := range jsontext.Children(m) {
		switch string(name) {
		case "schema":
			schema = value
		case "payload":
			payload = value
		default:
			return m, nil, nil
		}
	}
	if payload == nil || (schema == nil && member(payload, "op") == nil) {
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

// cutSchema reports whether a message repeats the last envelope, and returns its payload, which may be
// invalid. The schema is most of a message, and comparing it is faster than scanning it.
func (e *envelope) cutSchema(m []byte) (payload []byte, ok bool) {
	rest, ok := bytes.CutPrefix(m, e.prefix)
	if !ok || len(e.prefix) == 0 {
		return nil, false
	}
	return bytes.CutSuffix(rest, []byte("}"))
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

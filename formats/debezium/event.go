package debezium

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/arrow/jsontext"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// newTranscoder returns the transcoder of a format, or nil if it has none.
func newTranscoder(f formats.Format, t formats.Topic) Transcoder {
	switch f := f.(type) {
	case BinaryFormat:
		return f.NewTranscoder(t)
	case formats.JSON:
		return new(envelope).unwrap
	}
	return nil
}

// envelope removes Kafka Connect's schema envelope from JSON messages that have one.
type envelope struct {
	text   []byte // of the last schema, which usually repeats
	schema *Schema
	prefix []byte // of the last message, up to a payload that follows the schema
}

// unwrap is a Transcoder.
func (e *envelope) unwrap(_ context.Context, m []byte) ([]byte, *Schema, error) {
	m, err := formats.TrimSchemaHeader(m)
	if err != nil {
		return nil, nil, err
	}
	m = bytes.TrimSpace(m)
	// The schema is most of the message, so compare it instead of scanning it.
	if rest, ok := bytes.CutPrefix(m, e.prefix); ok && len(e.prefix) > 0 && bytes.HasSuffix(rest, []byte("}")) {
		if payload, ok := jsontext.Valid(rest[:len(rest)-1]); ok {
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

// event is a change event. Its fields are JSON.
type event struct {
	op                    byte // c, r, u, d or t; 0 for a message that changes nothing
	before, after, source []byte
	emitted               []byte // the envelope's ts_ms
}

// parseEvent splits a valid JSON value.
func parseEvent(m []byte) (e event, err error) {
	var op []byte
	control, members := false, 0 // control marks transaction boundaries and schema changes
	if isObject(m) {
		for name, value := range jsontext.Children(m) {
			members++
			switch string(name) {
			case "op":
				op = value
			case "before":
				e.before = value
			case "after":
				e.after = value
			case "source":
				e.source = value
			case "ts_ms": // a heartbeat has nothing but times
				e.emitted = value
				members--
			case "ts_us", "ts_ns":
				members--
			case "ddl", "tableChanges", "data_collections", "event_count":
				control = true
			}
		}
	}
	if op != nil && e.isFromMongoDB() {
		return e, errMongoDB
	}
	switch string(op) {
	case `"c"`, `"r"`, `"u"`:
		e.op = op[1]
		if !isObject(e.after) {
			err = &formats.Bad{Reason: "the Debezium event has no object in its field after"}
		}
	case `"d"`, `"t"`:
		e.op = op[1]
	case `"m"`:
	case "":
		if !isObject(m) || (members > 0 && !control) {
			err = &formats.Bad{
				Reason: "it is not a Debezium event, because it has no field op",
				Remedy: "if the events have been flattened, read the topic with compacted instead of debezium",
			}
		}
	default:
		err = &formats.Bad{Reason: fmt.Sprintf("the Debezium event has the unknown op %.20s", op)}
	}
	return e, err
}

var errMongoDB = &formats.Bad{
	Reason: "it is an event of Debezium's MongoDB connector, whose documents in Extended JSON are not supported",
	Remedy: "flatten the events with Debezium's transformation ExtractNewDocumentState, and read their topic " +
		"with compacted instead of debezium",
}

// isFromMongoDB recognizes the events of that connector, which hold their documents in strings.
func (e *event) isFromMongoDB() bool {
	return !isObject(e.after) && !isObject(e.before) && string(member(e.source, "connector")) == `"mongodb"`
}

// hasWholeRow reports whether after has all columns. Producers other than Debezium may omit nulls.
func (e *event) hasWholeRow() bool { return isObject(e.after) && isObject(e.source) }

// version returns the event's place in the log of PostgreSQL, MySQL, SQL Server or Oracle.
// Row locks make these positions ascend for each key, although not for a whole table.
func (e *event) version() (v connectors.ChangeVersion) {
	if e.op == 'r' {
		v.Flags = connectors.FromSnapshot
	}
	if !isObject(e.source) {
		return v
	}
	v.Emitted = int64(unsigned(text.UnsafeString(e.emitted), 10))
	incremental := false
	for name, value := range jsontext.Children(e.source) {
		if value[0] == 'n' {
			continue
		}
		value = bytes.Trim(value, `"`)
		s := text.UnsafeString(value)
		switch string(name) {
		case "name", "db", "schema", "table": // a sum does not depend on the order of the members
			v.Table += crc32.Update(crc32.ChecksumIEEE(name), crc32.IEEETable, value)
		case "server_id":
			v.Server = uint32(unsigned(s, 10))
		case "ts_ms":
			v.Millis, _ = integer(value)
		case "snapshot":
			incremental = s == "incremental"
		case "lsn", "pos", "scn": // MySQL's row is of no use: it restarts inside a compressed transaction
			v.Position[1] = cmp.Or(unsigned(s, 10), v.Position[1])
		case "file": // mysql-bin.000003
			v.Position[0] = unsigned(s[strings.LastIndexByte(s, '.')+1:], 10)
		case "change_lsn": // 00000027:00000758:0003
			file, rest, _ := strings.Cut(s, ":")
			v.Position = [2]uint64{unsigned(file, 16), unsigned(strings.ReplaceAll(rest, ":", ""), 16)}
		}
	}
	if incremental { // the position belongs to an unrelated change
		v.Position = [2]uint64{}
	}
	return v
}

// unsigned parses a number, or returns 0.
func unsigned(s string, base int) uint64 {
	if s == "" {
		return 0 // avoids allocating an error
	}
	n, err := strconv.ParseUint(s, base, 64)
	if err != nil {
		return 0
	}
	return n
}

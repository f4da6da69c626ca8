package debezium

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// event is a change event.
type event struct {
	op                    byte // c, r, u, d or t; 0 for a message that changes nothing
	before, after, source Value
	emitted               Value   // the envelope's ts_ms
	isIncremental         bool    // it is from an incremental snapshot; set by version
	schema                *Schema // may be nil
	json                  []byte  // the text that speculate has split; otherwise nil
}

// eventReader reads one event after the other. Each is valid until the next is read.
type eventReader struct {
	event
	// The members of the event, and of its fields before, after and source if they are objects.
	members, oldRow, newRow, origin object

	parse    Parser
	scratch  []byte
	envelope *envelope  // nil unless the messages are JSON
	names    []checksum // of the parts of the table's name in the last event
}

// newEventReader returns a reader for messages in JSON or in a BinaryFormat. Classify is for the members
// of the rows, and may be nil.
func newEventReader(f formats.Format, t formats.Topic, classify func(name []byte) int) *eventReader {
	r := &eventReader{parse: newParser(f, t)}
	if _, ok := f.(formats.JSON); ok {
		r.envelope = new(envelope)
		r.parse = r.envelope.parse
	}
	r.members.outline.Nested = map[string]*jsontext.Outline{
		"before": &r.oldRow.outline, "after": &r.newRow.outline, "source": &r.origin.outline,
	}
	r.oldRow.outline.Classify, r.newRow.outline.Classify = classify, classify
	r.origin.outline.Classify = func(name []byte) int { return sourceMembers[string(name)] }
	return r
}

// read reads the event in a message, and reports whether there is one. A tombstone has none.
func (r *eventReader) read(ctx context.Context, message []byte) (ok bool, err error) {
	r.event = event{}
	if len(message) == 0 {
		return false, nil
	}
	if r.envelope != nil && r.speculate(message) {
		return true, r.interpret()
	}
	m, schema, err := r.parse(ctx, message)
	if err != nil || m.isNull() {
		return false, err
	}
	if !r.members.split(m) {
		return true, errNoOp
	}
	r.schema = schema
	return true, r.interpret()
}

// speculate reports whether a message in JSON is an event, either bare or in the last envelope. If so, it
// has validated and split the event in one pass.
func (r *eventReader) speculate(message []byte) bool {
	m, schema, isBare := r.envelope.guessPayload(message)
	if !r.members.split(Value{JSON: m}) {
		return false
	}
	if isBare && r.members.member("op").isMissing() { // it may be another envelope
		return false
	}
	r.json, r.schema = m, schema
	return true
}

// splitMember lists the members of a field of the event in o, and returns the field.
func (r *eventReader) splitMember(o *object, v Value) Value {
	o.record = nil
	if r.members.record != nil { // an outline has split its nested objects already
		o.split(v)
	}
	return v
}

// interpret fills in the event from its members.
func (r *eventReader) interpret() (err error) {
	e := &r.event
	var op []byte
	control, members := false, 0 // control marks transaction boundaries and schema changes
	for i := range r.members.len() {
		members++
		value := r.members.value(i)
		switch r.members.name(i) {
		case "op":
			op = value.text(&r.scratch)
		case "before":
			e.before = r.splitMember(&r.oldRow, value)
		case "after":
			e.after = r.splitMember(&r.newRow, value)
		case "source":
			e.source = r.splitMember(&r.origin, value)
		case "ts_ms": // a heartbeat has nothing but times
			e.emitted = value
			members--
		case "ts_us", "ts_ns":
			members--
		case "ddl", "tableChanges", "data_collections", "event_count":
			control = true
		}
	}
	if op != nil && r.isFromMongoDB() {
		return errMongoDB
	}
	switch string(op) {
	case `"c"`, `"r"`, `"u"`:
		e.op = op[1]
		if !e.after.isObject() {
			err = &formats.Bad{Reason: "the Debezium event has no object in its field after"}
		}
	case `"d"`, `"t"`:
		e.op = op[1]
	case `"m"`:
	case "":
		if members > 0 && !control {
			err = errNoOp
		}
	default:
		err = &formats.Bad{Reason: fmt.Sprintf("the Debezium event has the unknown op %.20s", op)}
	}
	return err
}

var errNoOp = &formats.Bad{
	Reason: "it is not a Debezium event, because it has no field op",
	Remedy: "if the events have been flattened, read the topic with compacted instead of debezium",
}

var errMongoDB = &formats.Bad{
	Reason: "it is an event of Debezium's MongoDB connector, whose documents in Extended JSON are not supported",
	Remedy: "flatten the events with Debezium's transformation ExtractNewDocumentState, and read their topic " +
		"with compacted instead of debezium",
}

// isFromMongoDB recognizes the events of that connector, which hold their documents in strings.
func (r *eventReader) isFromMongoDB() bool {
	return !r.after.isObject() && !r.before.isObject() &&
		string(r.sourceMember("connector").text(new([]byte))) == `"mongodb"`
}

// hasWholeRow reports whether after has all columns. Producers other than Debezium may omit nulls.
func (e *event) hasWholeRow() bool { return e.after.isObject() && e.source.isObject() }

// sourceMember returns a member of the event's field source, or a missing value.
func (r *eventReader) sourceMember(name string) Value {
	if !r.source.isObject() {
		return Value{}
	}
	return r.origin.member(name)
}

// The meanings of the members of an event's field source.
const (
	ignoredMember = iota
	namePart
	serverID
	sourceTime
	snapshotKind
	logOffset
	logFile
	logSequence
)

var sourceMembers = map[string]int{
	"name": namePart, "db": namePart, "schema": namePart, "table": namePart,
	"lsn": logOffset, "pos": logOffset, "scn": logOffset,

	"server_id":  serverID,
	"ts_ms":      sourceTime,
	"snapshot":   snapshotKind,
	"file":       logFile,
	"change_lsn": logSequence,
}

// version returns the event's place in the log of PostgreSQL, MySQL, SQL Server or Oracle.
// Row locks make these positions ascend for each key, although not for a whole table.
func (r *eventReader) version() (v connectors.ChangeVersion) {
	e := &r.event
	if e.op == 'r' {
		v.Flags = connectors.FromSnapshot
	}
	if !e.source.isObject() {
		return v
	}
	v.Emitted = emittedAt(e.emitted.text(&r.scratch))
	nameParts := 0
	for i := range r.origin.len() {
		meaning := r.origin.tag(i)
		if meaning == ignoredMember {
			continue
		}
		value, ok := unquoted(r.origin.value(i).text(&r.scratch))
		if !ok {
			continue
		}
		s := text.UnsafeString(value)
		switch meaning {
		case namePart: // a sum does not depend on the order of the members
			if nameParts == len(r.names) {
				r.names = append(r.names, checksum{})
			}
			v.Table += r.names[nameParts].of(r.origin.name(i), value)
			nameParts++
		case serverID:
			v.Server = uint32(unsigned(s, 10))
		case snapshotKind:
			e.isIncremental = s == "incremental"
		default:
			setProgress(&v, meaning, value)
		}
	}
	if e.isIncremental { // the position belongs to an unrelated change
		v.Position = [2]uint64{}
	}
	return v
}

// setProgress sets the time or the position of a version from an unquoted member of the field source.
func setProgress(v *connectors.ChangeVersion, meaning int, value []byte) {
	s := text.UnsafeString(value)
	switch meaning {
	case sourceTime:
		v.Millis, _ = integer(value)
	case logOffset: // MySQL's row is of no use: it restarts inside a compressed transaction
		v.Position[1] = cmp.Or(unsigned(s, 10), v.Position[1])
	case logFile: // mysql-bin.000003
		v.Position[0] = unsigned(s[strings.LastIndexByte(s, '.')+1:], 10)
	case logSequence: // 00000027:00000758:0003
		file, rest, _ := strings.Cut(s, ":")
		v.Position = [2]uint64{unsigned(file, 16), unsigned(strings.ReplaceAll(rest, ":", ""), 16)}
	}
}

// emittedAt parses the envelope's ts_ms, or returns 0.
func emittedAt(value []byte) int64 { return int64(unsigned(text.UnsafeString(value), 10)) }

// unquoted returns a JSON value without its quotes, and reports false if it is null.
func unquoted(value []byte) ([]byte, bool) {
	if value[0] == '"' {
		return bytes.TrimRight(value[1:], `"`), true
	}
	return value, value[0] != 'n'
}

// checksum computes the checksum of a member, and caches the last one.
type checksum struct {
	name, value string
	sum         uint32
}

func (c *checksum) of(name string, value []byte) uint32 {
	if c.name != name || c.value != string(value) {
		c.name, c.value = strings.Clone(name), string(value)
		c.sum = crc32.ChecksumIEEE([]byte(c.name + c.value))
	}
	return c.sum
}

// unsigned parses a number, or returns 0.
func unsigned(s string, base int) uint64 {
	if s == "" {
		return 0 // avoids allocating an error
	}
	if n, ok := shortDecimal(s); ok && base == 10 {
		return n
	}
	n, err := strconv.ParseUint(s, base, 64)
	if err != nil {
		return 0
	}
	return n
}

// shortDecimal is the fast path for 1 to 18 digits, which cannot overflow an int64.
func shortDecimal(s string) (n uint64, ok bool) {
	for i := range len(s) {
		digit := s[i] - '0'
		if digit > 9 {
			return 0, false
		}
		n = 10*n + uint64(digit)
	}
	return n, len(s) > 0 && len(s) <= 18
}

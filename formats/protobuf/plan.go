package protobuf

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// maxDepth limits the nesting of message types and imports.
const maxDepth = 100

// plan is a compiled decoder for one message type.
type plan struct {
	schemas.Usage
	message protoreflect.MessageDescriptor
	small   [64]*entry // fields by number
	large   map[protowire.Number]*entry
	entries []*entry // one per column
	nested  bool     // some column needs dynamicpb
}

// entry binds a column to a field.
type entry struct {
	column formats.Column
	field  protoreflect.FieldDescriptor // nil if the type lacks it
	wire   protowire.Type
	op     opcode
	read   read // for opCall
	absent read // appends the default; nil appends null
}

type opcode uint8

const (
	opCall opcode = iota
	opInt64
	opString
	opJSON // repeated fields, maps and messages, which become JSON
)

// read appends a value, which is a number or bytes.
type read func(to *batch.Builder, number uint64, b []byte) error

func newPlan(m protoreflect.MessageDescriptor, columns []formats.Column, known []string) (*plan, error) {
	p := &plan{message: m, large: map[protowire.Number]*entry{}}
	for _, c := range columns {
		e := &entry{column: c, field: m.Fields().ByName(protoreflect.Name(c.Name))}
		if e.field == nil {
			e.field = m.Fields().ByJSONName(c.Name)
		}
		p.entries = append(p.entries, e)
		if e.field == nil {
			continue
		}
		if err := e.resolve(); err != nil {
			return nil, err
		}
		p.nested = p.nested || e.op == opJSON
		if n := e.field.Number(); int(n) < len(p.small) {
			p.small[n] = e
		} else {
			p.large[n] = e
		}
	}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if known != nil && !slices.Contains(known, string(f.Name())) && !slices.Contains(known, f.JSONName()) {
			p.Unknown = append(p.Unknown, string(f.Name()))
		}
	}
	return p, nil
}

// resolve chooses how the field is decoded.
func (e *entry) resolve() error {
	f, id := e.field, e.column.Type.ID()
	if m := unresolved(f.Message(), map[protoreflect.FullName]bool{}); m != nil {
		return &formats.Bad{
			Reason: fmt.Sprintf("column %q needs the message type %s, which the schema does not include",
				e.column.Name, m.FullName()),
			Column: e.column.Name,
			Remedy: "write the descriptors with protoc --include_imports",
		}
	}
	e.wire = wireTypes[f.Kind()]
	temporal := isTimestamp(f) && id == arrow.TIMESTAMP || isTimeOfDay(f) && id == arrow.TIME64
	scalar := scalarOf(f) // the field of a wrapper
	switch {
	case f.IsList(), f.IsMap(), f.Message() != nil && scalar == nil && !temporal:
		if id != arrow.STRING {
			return formats.BadValue(e.column.Name, "column %q is %s, but its values are JSON; declare it as string",
				e.column.Name, e.column.Type)
		}
		e.op = opJSON
		return nil
	case id == arrow.INT64 && (f.Kind() == protoreflect.Int64Kind || f.Kind() == protoreflect.Int32Kind):
		e.op = opInt64
	case id == arrow.STRING && f.Kind() == protoreflect.StringKind:
		e.op = opString
	}
	var err error
	if e.read, err = reader(f, e.column); err == nil && !f.HasPresence() {
		e.absent = e.read // a zero wire value is every type's implicit default
	} else if err == nil && f.HasDefault() {
		e.absent = constant(f, e.read)
	}
	return err
}

// decode appends the values of a message.
func (p *plan) decode(to *batch.Builder, m []byte) error {
	p.Messages++
	if len(p.entries) == 0 {
		return p.skim(m)
	}
	row := to.ColumnLen(p.entries[0].column.At)
	// Fields arrive in any order, and may repeat or be absent. A column's length shows whether it
	// already has this row's value.
	for at := 0; at < len(m); {
		tag, n := binary.Uvarint(m[at:])
		number, wire := protowire.Number(tag>>3), protowire.Type(tag&7)
		if n <= 0 || tag>>3 == 0 || tag>>3 > uint64(protowire.MaxValidNumber) {
			return invalid("there is no valid field at byte %d of %d", at, len(m))
		}
		at += n
		var e *entry
		if int(number) < len(p.small) {
			e = p.small[number]
		} else {
			e = p.large[number]
		}
		if e == nil || e.wire != wire || e.op == opJSON {
			if n = protowire.ConsumeFieldValue(number, wire, m[at:]); n < 0 {
				return invalid("field %d at byte %d of %d ends too early, or has an unknown type", number, at, len(m))
			}
			at += n
			continue
		}
		value, b, end := scalar(m, at, wire)
		if end < 0 {
			return invalid("field %d at byte %d of %d ends too early", number, at, len(m))
		}
		at = end
		if to.ColumnLen(e.column.At) > row { // the last value wins
			to.TruncateColumn(e.column.At, row)
		}
		switch e.op {
		case opInt64:
			to.AppendInt(e.column.At, int64(value))
		case opString:
			if !text.ValidUTF8(b) {
				return invalid("field %d is not valid UTF-8", number)
			}
			to.AppendBytes(e.column.At, b)
		default:
			if err := e.read(to, value, b); err != nil {
				return err
			}
		}
	}
	return p.complete(to, m, row)
}

// scalar reads a numeric or length-delimited value. It returns a negative end if m is truncated.
func scalar(m []byte, at int, wire protowire.Type) (number uint64, b []byte, end int) {
	switch wire {
	case protowire.Fixed32Type:
		if len(m)-at < 4 {
			return 0, nil, -1
		}
		return uint64(binary.LittleEndian.Uint32(m[at:])), nil, at + 4
	case protowire.Fixed64Type:
		if len(m)-at < 8 {
			return 0, nil, -1
		}
		return binary.LittleEndian.Uint64(m[at:]), nil, at + 8
	}
	number, n := binary.Uvarint(m[at:])
	if n <= 0 {
		return 0, nil, -1
	}
	at += n
	if wire != protowire.BytesType {
		return number, nil, at
	}
	if number > uint64(len(m)-at) {
		return 0, nil, -1
	}
	return 0, m[at : at+int(number)], at + int(number)
}

// skim checks a message of which no column is needed.
func (p *plan) skim(m []byte) error {
	for at := 0; at < len(m); {
		_, _, n := protowire.ConsumeField(m[at:])
		if n < 0 {
			return invalid("there is no valid field at byte %d of %d", at, len(m))
		}
		at += n
	}
	return nil
}

// complete fills nested columns and the columns of absent fields.
func (p *plan) complete(to *batch.Builder, m []byte, row int) error {
	var whole *dynamicpb.Message
	if p.nested {
		whole = dynamicpb.NewMessage(p.message)
		if err := (proto.UnmarshalOptions{AllowPartial: true, DiscardUnknown: true}).Unmarshal(m, whole); err != nil {
			return invalid("%v", err)
		}
	}
	for _, e := range p.entries {
		if to.ColumnLen(e.column.At) > row {
			continue
		}
		var err error
		switch {
		case e.op == opJSON && (!e.field.HasPresence() || whole.Has(e.field)):
			text := appendField(nil, e.field, whole.Get(e.field))
			if text[0] == '"' { // a time, which has no escapes
				text = text[1 : len(text)-1]
			}
			to.AppendBytes(e.column.At, text)
		case e.absent != nil:
			err = e.absent(to, 0, nil)
		default:
			err = formats.AppendNull(to, &e.column)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func invalid(format string, args ...any) error {
	return &formats.Bad{Reason: "it is not a valid Protobuf message: " + fmt.Sprintf(format, args...)}
}

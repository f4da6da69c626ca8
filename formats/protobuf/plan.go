package protobuf

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// plan is a compiled decoder for one message type.
type plan struct {
	schemas.Usage
	budget   *budget
	small    [64]*entry // caches byNumber
	byNumber map[protowire.Number]*entry
	entries  []*entry // one per column
	// again fills the further columns of a field that the job reads under several of its names.
	again *plan
	scope scope // valid only while the plan is compiled
}

// entry binds a column to a field.
type entry struct {
	column formats.Column
	field  protoreflect.FieldDescriptor // nil if the type lacks it
	wire   protowire.Type
	op     opcode
	read   read // for opCall
	absent read // appends the default; nil appends null

	packable bool         // a repeated scalar, whose elements may share one occurrence
	clears   []*entry     // the other columns of the field's oneof
	gather   gather       // for opGather
	parts    []occurrence // for opGather: the field in the current message
}

type opcode uint8

const (
	opSkip   opcode = iota // an unused field of a oneof
	opGather               // repeated fields and messages, which may occur in several parts
	opCall                 // this and the following opcodes append a scalar
	opInt64
	opString
)

func newPlan(m protoreflect.MessageDescriptor, columns []formats.Column, s scope) (*plan, error) {
	var names []string
	for _, c := range columns {
		names = append(names, c.Name)
	}
	if s.topic.Whole && len(names) == 1 {
		if m.Fields().Len() != 1 {
			return nil, formats.BadValue(names[0], "column %q cannot hold all fields of %s: declare it as bytea",
				names[0], m.FullName())
		}
		names[0] = string(m.Fields().Get(0).Name())
	}
	p, err := (&plan{budget: &budget{}, scope: s}).structPlan(m, columns, names)
	if err != nil {
		return nil, err
	}
	p.Removed = slices.Sorted(maps.Keys(s.removed))
	p.AddNested(s.topic, columnsOf(m))
	for i := range m.Fields().Len() {
		if f := m.Fields().Get(i); s.topic.Known != nil && !s.knows(f) && !p.reads(f) {
			p.Unknown = append(p.Unknown, string(f.Name()))
		}
	}
	return p, nil
}

// sibling returns an empty plan with p's budget and scope.
func (p *plan) sibling() *plan {
	return &plan{budget: p.budget, scope: p.scope, byNumber: map[protowire.Number]*entry{}}
}

// structPlan returns a plan that decodes the fields with the given names, as the job knows them, into
// the columns.
func (p *plan) structPlan(m protoreflect.MessageDescriptor, columns []formats.Column, names []string) (*plan, error) {
	p = p.sibling()
	for i, c := range columns {
		f, err := p.scope.match(m, c, names[i])
		switch {
		case err != nil:
		case f != nil:
			err = p.bind(f, c, p.scope.enter(names[i], f.Number()))
		case c.Name == formats.TypeColumn:
			name := []byte(m.FullName())
			p.entries = append(p.entries, &entry{column: c, absent: func(to *batch.Builder, _ uint64, _ []byte) error {
				return formats.AppendText(to, &c, name)
			}})
		default:
			p.entries = append(p.entries, &entry{column: c})
		}
		if err != nil {
			return nil, err
		}
	}
	return p, nil
}

// innerPlan returns a plan for a wrapper or a map entry, whose fields are the columns in order.
func (p *plan) innerPlan(m protoreflect.MessageDescriptor, columns ...formats.Column) (*plan, error) {
	p = p.sibling()
	for i, c := range columns {
		if err := p.bind(m.Fields().Get(i), c, p.scope); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// bind adds the entry that decodes a field into a column, whose own fields have the scope inner.
func (p *plan) bind(f protoreflect.FieldDescriptor, c formats.Column, inner scope) error {
	if p.reads(f) {
		if p.again == nil {
			p.again = p.sibling()
		}
		err := p.again.bind(f, c, inner)
		p.entries = append(p.entries, p.again.entries[len(p.again.entries)-1])
		return err
	}
	e := p.entryFor(f)
	e.column = c
	p.entries = append(p.entries, e)
	// The last field of a oneof wins, even if the job does not read that field.
	for k, o := 0, oneofOf(f); o != nil && k < o.Fields().Len(); k++ {
		if other := p.entryFor(o.Fields().Get(k)); other != e {
			other.clears = append(other.clears, e)
		}
	}
	return (&plan{budget: p.budget, scope: inner}).resolve(e)
}

// reads reports whether the plan has a column for a field.
func (p *plan) reads(f protoreflect.FieldDescriptor) bool {
	e := p.byNumber[f.Number()]
	return e != nil && e.op != opSkip
}

// entryFor returns the entry for a field, and adds it if necessary.
func (p *plan) entryFor(f protoreflect.FieldDescriptor) *entry {
	n := f.Number()
	if p.byNumber[n] == nil {
		e := &entry{field: f, wire: wireTypes[f.Kind()], packable: f.IsList() && f.Message() == nil}
		p.byNumber[n] = e
		if int(n) < len(p.small) {
			p.small[n] = e
		}
	}
	return p.byNumber[n]
}

// resolve chooses how a field is decoded.
func (p *plan) resolve(e *entry) (err error) {
	f, id := e.field, e.column.Type.ID()
	// The plan of a nested column checks the fields that it reads.
	m := unresolved(f.Message(), map[protoreflect.FullName]bool{})
	if m != nil && (m == f.Message() || !types.IsNested(e.column.Type)) {
		return &formats.Bad{
			Reason: fmt.Sprintf("column %q needs the message type %s, which the schema does not include",
				e.column.Name, m.FullName()),
			Column: e.column.Name,
			Remedy: "write the descriptors with protoc --include_imports",
		}
	}
	switch {
	case f.IsList() || f.Message() != nil:
		e.op = opGather
		e.gather, err = p.gatherer(f, &e.column)
		if f.Cardinality() == protoreflect.Repeated {
			e.absent = func(to *batch.Builder, _ uint64, _ []byte) error { return e.gather(to, nil) }
		} else if !nullable(f) { // a map's value defaults to an empty message
			e.absent = func(to *batch.Builder, _ uint64, _ []byte) error { return e.gather(to, []occurrence{{}}) }
		}
		return err
	case id == arrow.INT64 && (f.Kind() == protoreflect.Int64Kind || f.Kind() == protoreflect.Int32Kind):
		e.op = opInt64
	case id == arrow.STRING && f.Kind() == protoreflect.StringKind:
		e.op = opString
	default:
		e.op = opCall
	}
	if e.read, err = p.reader(f, &e.column); err == nil && !nullable(f) {
		e.absent = constant(f, e.read)
	}
	return err
}

// decode appends the values of a top-level message.
func (p *plan) decode(to *batch.Builder, m []byte) error {
	p.Messages++
	p.budget.maxBytes = to.StringBytes() + schemas.SizeLimit(len(m))
	return p.read(to, m)
}

// read appends one value to each column of the plan.
func (p *plan) read(to *batch.Builder, m []byte) error {
	if len(p.entries) == 0 {
		return p.skim(m)
	}
	row := to.ColumnLen(p.entries[0].column.At)
	if p.again != nil {
		if err := p.again.read(to, m); err != nil {
			return err
		}
	}
	filled, err := p.scan(to, m, row)
	if err == nil && filled < len(p.entries) {
		err = p.complete(to, row)
	}
	for i := 0; err != nil && i < len(p.entries); i++ {
		p.entries[i].dropParts()
	}
	return err
}

// scan appends the scalars of a message, and collects the occurrences of its other fields.
// It returns a lower bound on the number of columns that it has filled.
func (p *plan) scan(to *batch.Builder, m []byte, row int) (filled int, err error) {
	// Fields arrive in any order, and may repeat or be absent. A column's length shows whether it
	// already has this row's value.
	for at := 0; at < len(m); {
		tag, n := uint64(m[at]), 1
		if tag >= 0x80 {
			tag, n = binary.Uvarint(m[at:])
		}
		number, wire := protowire.Number(tag>>3), protowire.Type(tag&7)
		if n <= 0 || tag>>3 == 0 || tag>>3 > uint64(protowire.MaxValidNumber) {
			return 0, invalid("there is no valid field at byte %d of %d", at, len(m))
		}
		at += n
		var e *entry
		if int(number) < len(p.small) {
			e = p.small[number]
		} else {
			e = p.byNumber[number]
		}
		if e == nil || (e.wire != wire && !(e.packable && wire == protowire.BytesType)) {
			if n = protowire.ConsumeFieldValue(number, wire, m[at:]); n < 0 {
				return 0, invalid("field %d at byte %d of %d ends too early, or has an unknown type",
					number, at, len(m))
			}
			at += n
			continue
		}
		value, b, end := scalar(m, at, wire)
		if wire == protowire.StartGroupType {
			b, end = group(m, at, number)
		}
		if end < 0 {
			return 0, invalid("field %d at byte %d of %d ends too early", number, at, len(m))
		}
		at = end
		for _, other := range e.clears {
			to.TruncateColumn(other.column.At, row)
			other.dropParts()
			filled--
		}
		if e.op >= opCall && to.ColumnLen(e.column.At) > row { // the last value wins
			to.TruncateColumn(e.column.At, row)
		} else if e.op >= opCall {
			filled++
		}
		switch e.op {
		case opInt64:
			to.AppendInt(e.column.At, int64(value))
		case opString:
			if !text.ValidUTF8(b) {
				return 0, invalid("field %d is not valid UTF-8", number)
			}
			to.AppendBytes(e.column.At, b)
		case opGather:
			e.parts = append(e.parts, occurrence{wire, value, b})
		case opCall:
			if err := e.read(to, value, b); err != nil {
				return 0, err
			}
		}
	}
	return filled, nil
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
	number, n := protowire.ConsumeVarint(m[at:])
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

// complete fills the columns of gathered and absent fields.
func (p *plan) complete(to *batch.Builder, row int) (err error) {
	for _, e := range p.entries {
		switch {
		case to.ColumnLen(e.column.At) > row:
		case len(e.parts) > 0:
			err = e.gather(to, e.parts)
			e.dropParts()
		case e.absent != nil:
			err = e.absent(to, 0, nil)
		default:
			err = formats.AppendNull(to, &e.column)
		}
		if err != nil {
			return err
		}
	}
	if p.budget.left(to) < 0 {
		return schemas.ErrTooLarge
	}
	return nil
}

func (e *entry) dropParts() {
	clear(e.parts) // do not retain the message
	e.parts = e.parts[:0]
}

// group reads the fields of a group. It returns a negative end if m is malformed.
func group(m []byte, at int, number protowire.Number) (b []byte, end int) {
	b, n := protowire.ConsumeGroup(number, m[at:])
	if n < 0 {
		return nil, -1
	}
	return b, at + n
}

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
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// occurrence is one appearance of a field in a message, without its tag.
type occurrence struct {
	wire   protowire.Type
	number uint64
	b      []byte
}

// gather appends the value that all occurrences of a field make up together.
type gather func(to *batch.Builder, parts []occurrence) error

// budget limits the decoded size of the current message. A plan shares it with its nested plans.
type budget struct{ maxBytes int }

func (b *budget) left(to *batch.Builder) int { return b.maxBytes - to.StringBytes() }

// gatherer compiles a reader for a repeated field or a message. Readers append at c.At, which the
// reader of the enclosing value sets before each call.
func (p *plan) gatherer(f protoreflect.FieldDescriptor, c *formats.Column) (gather, error) {
	switch id := c.Type.ID(); {
	case f.IsMap() && id == arrow.MAP:
		return p.mapReader(f, c)
	case f.IsList() && id == arrow.LIST:
		return p.listReader(f, c)
	case f.Cardinality() == protoreflect.Repeated && (id == arrow.STRING || types.IsJSON(c.Type)):
		return p.jsonReader(f, c, false), nil
	case f.Cardinality() == protoreflect.Repeated:
		return nil, incompatible(f, c)
	}
	read, err := p.reader(f, c)
	return func(to *batch.Builder, parts []occurrence) error {
		// The occurrences of a message merge, which is the same as decoding their concatenation.
		b := slices.Clip(parts[0].b)
		for _, more := range parts[1:] {
			b = append(b, more.b...)
		}
		return read(to, 0, b)
	}, err
}

// reader compiles the conversion from one value of a field to a column, or fails if they are
// incompatible.
func (p *plan) reader(f protoreflect.FieldDescriptor, c *formats.Column) (read, error) {
	switch m, id := f.Message(), c.Type.ID(); {
	case wrapped(m) != nil:
		inner, err := p.innerPlan(m, *c)
		return func(to *batch.Builder, _ uint64, b []byte) error {
			inner.entries[0].column.At = c.At
			return inner.read(to, b)
		}, err
	case isDynamic(m), m != nil && id == arrow.STRING, types.IsJSON(c.Type) && f.Kind() != protoreflect.StringKind:
		read := p.jsonReader(f, c, f.IsList())
		return func(to *batch.Builder, number uint64, b []byte) error {
			return read(to, []occurrence{{wireTypes[f.Kind()], number, b}})
		}, nil
	case m != nil && id == arrow.STRUCT:
		return p.structReader(m, c)
	}
	return scalarReader(f, c)
}

func (p *plan) structReader(m protoreflect.MessageDescriptor, c *formats.Column) (read, error) {
	var names []string
	for _, f := range c.Type.(*arrow.StructType).Fields() {
		names = append(names, f.Name)
	}
	fields, err := p.structPlan(m, schemas.Children(*c), names)
	return func(to *batch.Builder, _ uint64, b []byte) error {
		if err := fields.readChildren(to, c, b); err != nil {
			return err
		}
		to.EndNested(c.At)
		return nil
	}, err
}

// readChildren decodes a message into the children of a column.
func (p *plan) readChildren(to *batch.Builder, parent *formats.Column, m []byte) error {
	for i, e := range p.entries {
		e.column.At = to.Child(parent.At, i)
	}
	return p.read(to, m)
}

func (p *plan) listReader(f protoreflect.FieldDescriptor, c *formats.Column) (gather, error) {
	element, wire := &schemas.Children(*c)[0], wireTypes[f.Kind()]
	read, err := p.reader(f, element)
	return func(to *batch.Builder, parts []occurrence) (err error) {
		element.At = to.Child(c.At, 0)
		for _, part := range parts {
			if part.wire == wire {
				err = read(to, part.number, part.b)
			}
			for at := 0; part.wire != wire && at < len(part.b) && err == nil; { // packed
				if part.number, _, at = scalar(part.b, at, wire); at < 0 {
					return invalid("the packed field %d ends too early", f.Number())
				}
				err = read(to, part.number, nil)
			}
			if err != nil {
				return err
			}
		}
		to.EndNested(c.At)
		return nil
	}, err
}

func (p *plan) mapReader(f protoreflect.FieldDescriptor, c *formats.Column) (gather, error) {
	pair, err := p.innerPlan(f.Message(), schemas.Children(*c)...)
	var entries []schemas.Entry[[]byte]
	return func(to *batch.Builder, parts []occurrence) error {
		entries = entries[:0]
		for _, part := range parts {
			entries = append(entries, schemas.Entry[[]byte]{Key: keyOf(f.MapKey().Kind(), part.b), Value: part.b})
		}
		defer clear(entries) // do not retain the message
		for _, e := range schemas.LastByKey(entries) {
			if err := pair.readChildren(to, c, e.Value); err != nil {
				return err
			}
		}
		to.EndNested(c.At)
		return nil
	}, err
}

// keyOf returns the key of a map entry, in a form that is equal for equal keys. It leaves errors to
// the entry's plan.
func keyOf(kind protoreflect.Kind, entry []byte) (key []byte) {
	var v uint64
	for {
		number, wire, n := protowire.ConsumeField(entry)
		if n < 0 {
			break
		}
		_, _, at := protowire.ConsumeTag(entry)
		if number == 1 && wire == wireTypes[kind] {
			v, key, _ = scalar(entry, at, wire)
		}
		entry = entry[n:]
	}
	switch kind {
	case protoreflect.StringKind:
		return key
	case protoreflect.BoolKind:
		v = min(v, 1)
	}
	return binary.BigEndian.AppendUint64(nil, uint64(integerOf(kind, v)))
}

// maxMessageDepth limits the recursion of dynamicpb for json columns. Each level of a JSON object
// takes three messages.
const maxMessageDepth = 1000

// jsonReader transcodes a field to JSON through dynamicpb. With element, the occurrence is a single
// element of a repeated field.
func (p *plan) jsonReader(f protoreflect.FieldDescriptor, c *formats.Column, element bool) gather {
	t := transcoder{plain: c.Type.ID() != arrow.STRING}
	options := proto.UnmarshalOptions{AllowPartial: true, DiscardUnknown: true}
	if t.plain {
		options.RecursionLimit = maxMessageDepth
	}
	var buf []byte
	return func(to *batch.Builder, parts []occurrence) error {
		buf = buf[:0]
		for _, part := range parts {
			buf = part.append(buf, f.Number())
		}
		m := dynamicpb.NewMessage(f.ContainingMessage())
		if err := unmarshal(options, buf, m); err != nil {
			return invalid("%v", err)
		}
		t.limit = p.budget.left(to)
		if element {
			buf = t.appendValue(buf[:0], f, m.Get(f).List().Get(0))
		} else {
			buf = t.appendField(buf[:0], f, m.Get(f))
		}
		switch {
		case len(buf) > t.limit:
			return schemas.ErrTooLarge
		case types.IsJSON(c.Type):
			return schemas.AppendJSON(to, c, buf)
		case buf[0] == 'n':
			return formats.AppendNull(to, c)
		case buf[0] == '"':
			return formats.AppendText(to, c, jsontext.Unquote(buf))
		}
		return formats.AppendText(to, c, buf)
	}
}

// unmarshal returns an error where the library panics: on a map entry that repeats its key with
// another wire type.
func unmarshal(options proto.UnmarshalOptions, b []byte, m proto.Message) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("cannot parse invalid wire-format data: %v", p)
		}
	}()
	return options.Unmarshal(b, m)
}

// append encodes the occurrence as a field.
func (o occurrence) append(dst []byte, field protowire.Number) []byte {
	dst = protowire.AppendTag(dst, field, o.wire)
	switch o.wire {
	case protowire.VarintType:
		return protowire.AppendVarint(dst, o.number)
	case protowire.Fixed32Type:
		return protowire.AppendFixed32(dst, uint32(o.number))
	case protowire.Fixed64Type:
		return protowire.AppendFixed64(dst, o.number)
	case protowire.StartGroupType:
		return protowire.AppendGroup(dst, field, o.b)
	}
	return protowire.AppendBytes(dst, o.b)
}

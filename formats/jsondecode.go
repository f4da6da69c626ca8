package formats

import (
	"bytes"
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
)

// jsonDecoder appends the members of objects to columns as it finds them. Producers write the same
// members in the same order, mostly, so the decoder remembers which member followed which, and
// first compares the name there with the one that it expects.
type jsonDecoder struct {
	columns  []Column
	declared *arrow.Schema   // all columns that the user has declared; may be nil
	members  []member        // members seen so far; the first one stands for the beginning of the object
	index    map[string]int  // members by name
	message  uint64          // number of the present message
	filled   []uint64        // by column: number of the last message that had it
	known    map[string]bool // columns of the source; nil: unknown fields are not counted
	text     []byte          // a string without its escapes
}

// member is a member of the objects.
type member struct {
	name   string // as the first message had it, with quotes and colon: "id":
	column int    // in jsonDecoder.columns; -1 if it is not needed
	at     int    // the column's position in the builder
	kind   jsonKind
	next   int    // the member that followed at last, or 0
	stray  string // the name, if it is missing from the source's columns
	count  int64  // messages with a stray since the last call of UnknownFields
}

// jsonKind selects how a value is decoded.
type jsonKind uint8

const (
	anyValue  jsonKind = iota
	integer64          // int64
	plainText          // string
)

// maxMembers is how many members are remembered besides the columns. If there are more, the names
// are data.
const maxMembers = 4096

// maxName is the length in bytes to which the names of unknown members are cut, to bound their memory.
const maxName = 256

// schemaHeader is the size of the header that producers with a schema registry put before the
// object: a byte 0 and the id of a schema, which is not needed. No JSON begins with 0.
const schemaHeader = 5

func newJSONDecoder(t Topic, columns []Column) *jsonDecoder {
	d := &jsonDecoder{
		columns:  columns,
		declared: t.Columns,
		members:  []member{{column: -1}},
		index:    map[string]int{},
		filled:   make([]uint64, len(columns)),
	}
	for i, c := range columns {
		f := member{column: i, at: c.At}
		switch c.Type.ID() {
		case arrow.INT64:
			f.kind = integer64
		case arrow.STRING:
			f.kind = plainText
		}
		d.index[c.Name] = len(d.members)
		d.members = append(d.members, f)
	}
	if t.Known != nil {
		d.known = map[string]bool{}
		for _, name := range t.Known {
			d.known[name] = true
		}
	}
	return d
}

// UnknownFields implements UnknownFields.
func (d *jsonDecoder) UnknownFields() map[string]int64 {
	var unknown map[string]int64
	for i := range d.members {
		if f := &d.members[i]; f.count > 0 {
			if unknown == nil {
				unknown = map[string]int64{}
			}
			unknown[f.stray] = f.count
			f.count = 0
		}
	}
	return unknown
}

// Decode implements Decoder.
func (d *jsonDecoder) Decode(_ context.Context, to *batch.Builder, m []byte) error {
	if m == nil {
		return appendNulls(to, d.columns)
	}
	if len(m) > schemaHeader && m[0] == 0 {
		m = m[schemaHeader:]
	}
	if !text.ValidUTF8(m) {
		return errNotText
	}
	d.message++
	found, err := d.object(to, m)
	if found == 0 && err == nil && d.declared != nil && len(d.columns) > 0 {
		found, err = d.envelope(to, m)
	}
	if err != nil {
		return err
	}
	for i := 0; found < len(d.columns); i++ {
		if d.filled[i] == d.message {
			continue
		}
		if err := AppendNull(to, &d.columns[i]); err != nil {
			return err
		}
		found++
	}
	return nil
}

// object appends the members of the message. It returns the number of columns that it has filled.
func (d *jsonDecoder) object(to *batch.Builder, m []byte) (found int, err error) {
	at := text.SkipSpace(m, 0)
	if at >= len(m) || m[at] != '{' {
		return 0, notObject(m, at)
	}
	at = text.SkipSpace(m, at+1)
	if at < len(m) && m[at] == '}' {
		return 0, ended(m, at+1)
	}
	for before := 0; ; {
		k := d.members[before].next
		if f := &d.members[k]; k > 0 && text.HasWord(m, at, f.name) {
			at += len(f.name)
		} else if k, at = d.lookup(m, at); at < 0 {
			return 0, invalidJSON(m, at)
		}
		f := &d.members[k]
		d.members[before].next, before = k, k
		at = text.SkipSpace(m, at)
		if f.stray != "" {
			f.count++
		}
		if f.column < 0 || d.filled[f.column] == d.message { // of two members with one name, the first counts
			at = text.SkipValue(m, at, 1)
		} else {
			d.filled[f.column] = d.message
			found++
			at, err = d.value(to, f, m, at)
		}
		if err != nil {
			if end := text.SkipValue(m, text.SkipSpace(m, 0), 0); end < 0 {
				return 0, invalidJSON(m, end) // which explains the wrong value, too
			}
			return 0, err
		}
		if at < 0 {
			return 0, invalidJSON(m, at)
		}
		at = text.SkipSpace(m, at)
		switch {
		case at < len(m) && m[at] == ',':
			at = text.SkipSpace(m, at+1)
		case at < len(m) && m[at] == '}':
			return found, ended(m, at+1)
		default:
			return 0, invalidJSON(m, ^at)
		}
	}
}

// lookup returns the member whose name is at position at, and the position after its colon.
func (d *jsonDecoder) lookup(m []byte, at int) (k, end int) {
	if at >= len(m) || m[at] != '"' {
		return 0, ^at
	}
	end, escaped := text.SkipString(m, at)
	if end < 0 {
		return 0, end
	}
	quoted := m[at:end]
	if end = text.SkipSpace(m, end); end >= len(m) || m[end] != ':' {
		return 0, ^end
	}
	name := quoted[1 : len(quoted)-1]
	if escaped {
		d.text = text.Unescape(d.text[:0], name)
		name = d.text
	}
	k, ok := d.index[string(name)]
	if !ok && len(name) > maxName && !d.known[string(name)] {
		name = append(bytes.ToValidUTF8(name[:maxName], nil), "..."...)
		quoted = text.AppendJSONString(nil, string(name))
		k, ok = d.index[string(name)]
	}
	if !ok {
		if len(d.members) >= maxMembers+len(d.columns) {
			return 0, end + 1
		}
		k = len(d.members)
		f := member{column: -1}
		if d.known != nil && !d.known[string(name)] {
			f.stray = string(name)
		}
		d.members = append(d.members, f)
		d.index[string(name)] = k
	}
	if f := &d.members[k]; f.name == "" {
		f.name = string(quoted) + ":"
	}
	return k, end + 1
}

// value appends the value of a column. It returns the position after the value, or an error if the
// value does not fit the column.
func (d *jsonDecoder) value(to *batch.Builder, f *member, m []byte, at int) (int, error) {
	switch f.kind {
	case integer64:
		if v, end := text.ShortInteger(m, at); end > 0 {
			to.AppendInt(f.at, v)
			return end, nil
		}
	case plainText:
		if at < len(m) && m[at] == '"' {
			if end := text.StringStop(m, at+1); end < len(m) && m[end] == '"' {
				to.AppendBytes(f.at, m[at+1:end])
				return end + 1, nil
			}
		}
	}
	return d.anyValue(to, &d.columns[f.column], m, at)
}

// anyValue appends a value to a column of any type.
func (d *jsonDecoder) anyValue(to *batch.Builder, c *Column, m []byte, at int) (int, error) {
	if at < len(m) && m[at] == '"' {
		end, escaped := text.SkipString(m, at)
		if end < 0 {
			return end, nil
		}
		raw := m[at+1 : end-1]
		if escaped {
			d.text = text.Unescape(d.text[:0], raw)
			raw = d.text
		}
		if id := c.Type.ID(); arrow.IsInteger(id) || arrow.IsFloating(id) || id == arrow.BOOL {
			return end, mismatch(c.Field, string(raw))
		}
		return end, AppendText(to, c, raw)
	}
	end := text.SkipValue(m, at, 1)
	if end < 0 {
		return end, nil
	}
	value := m[at:end]
	id := c.Type.ID()
	number := value[0] == '-' || value[0]-'0' < 10 || value[0] == 'N' || value[0] == 'I'
	switch {
	case value[0] == 'n':
		return end, AppendNull(to, c)
	case id == arrow.STRING: // a column of mixed types, objects or lists keeps the JSON
		d.text = appendCompact(d.text[:0], value)
		to.AppendBytes(c.At, d.text)
		return end, nil
	case id == arrow.BOOL && (value[0] == 't' || value[0] == 'f'),
		number && (arrow.IsInteger(id) || arrow.IsFloating(id) || arrow.IsDecimal(id)):
		return end, AppendText(to, c, value)
	}
	return end, mismatch(c.Field, string(value))
}

// appendCompact appends a valid value without white space between its tokens and without needless
// escapes, so that equal values are equal texts whichever library has written them.
func appendCompact(dst, value []byte) []byte {
	for at := 0; at < len(value); {
		switch c := value[at]; {
		case c == '"':
			end, _ := text.SkipString(value, at)
			raw := value[at+1 : end-1]
			if bytes.IndexByte(raw, '\\') >= 0 {
				raw = text.Unescape(nil, raw)
			}
			dst = text.AppendJSONString(dst, text.UnsafeString(raw))
			at = end
		case c > ' ':
			dst = append(dst, c)
			at++
		default:
			at++
		}
	}
	return dst
}

func appendNulls(to *batch.Builder, columns []Column) error {
	for i := range columns {
		if err := AppendNull(to, &columns[i]); err != nil {
			return err
		}
	}
	return nil
}

// ended returns an error if anything but white space follows.
func ended(m []byte, at int) error {
	if at = text.SkipSpace(m, at); at < len(m) {
		return invalidJSON(m, ^at)
	}
	return nil
}

func notObject(m []byte, at int) error {
	end := text.SkipValue(m, at, 0)
	if end < 0 {
		return invalidJSON(m, end)
	}
	if err := ended(m, end); err != nil {
		return err
	}
	kind := "a number"
	switch m[at] {
	case '[':
		kind = "an array"
	case '"':
		kind = "a string"
	case 't', 'f':
		kind = "a boolean"
	case 'n':
		kind = "null"
	}
	return &Bad{Reason: "it is not a JSON object, but " + kind}
}

// invalidJSON describes the mistake at position ^at.
func invalidJSON(m []byte, at int) error {
	at = ^at
	if at >= len(m) {
		return &Bad{Reason: "it is not valid JSON: it ends too early"}
	}
	return &Bad{Reason: fmt.Sprintf("it is not valid JSON: unexpected %.20q at byte %d", m[at:], at)}
}

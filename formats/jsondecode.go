package formats

import (
	"bytes"
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/jsontext"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
)

// jsonDecoder decodes objects directly into columns, in one pass. Producers usually write members
// in a fixed order, so the decoder speculates that each member has the same successor as last time,
// and needs a hash lookup only on a miss.
type jsonDecoder struct {
	columns  []Column
	declared *arrow.Schema   // all columns that the user has declared; may be nil
	members  []member        // members seen so far; index 0 is a sentinel for the start of the object
	index    map[string]int  // members by name
	message  uint64          // sequence number of the current message
	filled   []uint64        // for each column, the last message that filled it
	known    map[string]bool // the source's columns; nil disables counting unknown fields
	scratch  []byte          // scratch space for unescaped strings
}

// member is the cached decoding plan for one member name.
type member struct {
	name    string // as first seen, with quotes and colon: "id":
	column  int    // in jsonDecoder.columns; -1 if it is not needed
	at      int    // the column's position in the builder
	kind    jsonKind
	next    int    // the predicted successor, or 0
	unknown string // the name, if it is missing from the source's columns
	count   int64  // occurrences of an unknown member since the last call to UnknownFields
}

// jsonKind selects a fast path for decoding a value.
type jsonKind uint8

const (
	anyValue    jsonKind = iota
	int64Value           // int64
	stringValue          // string
)

// maxMembers bounds the cache of members without a column, for producers that use data as names.
const maxMembers = 4096

// maxName is the length in bytes to which unknown names are truncated.
const maxName = 256

// schemaHeader is the size of a schema registry header: a zero byte and a schema ID. Valid JSON
// never starts with a zero byte.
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
			f.kind = int64Value
		case arrow.STRING:
			f.kind = stringValue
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
			unknown[f.unknown] = f.count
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
		return errInvalidUTF8
	}
	d.message++
	found, err := d.object(to, m)
	if found == 0 && err == nil && d.declared != nil && len(d.columns) > 0 {
		found, err = d.envelope(to, m)
	}
	if err != nil {
		return err
	}
	// Missing members are null.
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
	at := jsontext.SkipSpace(m, 0)
	if at >= len(m) || m[at] != '{' {
		return 0, notObject(m, at)
	}
	at = jsontext.SkipSpace(m, at+1)
	if at < len(m) && m[at] == '}' {
		return 0, expectEnd(m, at+1)
	}
	for before := 0; ; {
		// Try the predicted member first, and update the prediction.
		k := d.members[before].next
		if f := &d.members[k]; k > 0 && jsontext.HasWord(m, at, f.name) {
			at += len(f.name)
		} else if k, at = d.lookup(m, at); at < 0 {
			return 0, invalidJSON(m, at)
		}
		f := &d.members[k]
		d.members[before].next, before = k, k
		at = jsontext.SkipSpace(m, at)
		if f.unknown != "" {
			f.count++
		}
		if f.column < 0 || d.filled[f.column] == d.message { // the first duplicate wins
			at = jsontext.SkipValue(m, at, 1)
		} else {
			d.filled[f.column] = d.message
			found++
			at, err = d.value(to, f, m, at)
		}
		if err != nil {
			if end := jsontext.SkipValue(m, jsontext.SkipSpace(m, 0), 0); end < 0 {
				return 0, invalidJSON(m, end) // the syntax error is the more likely cause
			}
			return 0, err
		}
		if at < 0 {
			return 0, invalidJSON(m, at)
		}
		at = jsontext.SkipSpace(m, at)
		switch {
		case at < len(m) && m[at] == ',':
			at = jsontext.SkipSpace(m, at+1)
		case at < len(m) && m[at] == '}':
			return found, expectEnd(m, at+1)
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
	end, escaped := jsontext.SkipString(m, at)
	if end < 0 {
		return 0, end
	}
	quoted := m[at:end]
	if end = jsontext.SkipSpace(m, end); end >= len(m) || m[end] != ':' {
		return 0, ^end
	}
	name := quoted[1 : len(quoted)-1]
	if escaped {
		d.scratch = jsontext.Unescape(d.scratch[:0], name)
		name = d.scratch
	}
	k, ok := d.index[string(name)]
	// Truncate long unknown names, so that input cannot exhaust memory through the cache.
	if !ok && len(name) > maxName && !d.known[string(name)] {
		name = append(bytes.ToValidUTF8(name[:maxName], nil), "..."...)
		quoted = jsontext.AppendJSONString(nil, string(name))
		k, ok = d.index[string(name)]
	}
	if !ok {
		// Input may have unboundedly many names. Once the cache is full, new names map to the
		// sentinel.
		if len(d.members) >= maxMembers+len(d.columns) {
			return 0, end + 1
		}
		k = len(d.members)
		f := member{column: -1}
		if d.known != nil && !d.known[string(name)] {
			f.unknown = string(name)
		}
		d.members = append(d.members, f)
		d.index[string(name)] = k
	}
	// Keep the raw spelling, so that a predicted member can be matched without unescaping.
	if f := &d.members[k]; f.name == "" {
		f.name = string(quoted) + ":"
	}
	return k, end + 1
}

// value appends the value of a column. It returns the position after the value, or an error if the
// value does not fit the column.
func (d *jsonDecoder) value(to *batch.Builder, f *member, m []byte, at int) (int, error) {
	switch f.kind {
	case int64Value:
		if v, end := jsontext.ShortInteger(m, at); end > 0 {
			to.AppendInt(f.at, v)
			return end, nil
		}
	case stringValue:
		if at < len(m) && m[at] == '"' {
			if end := jsontext.StringStop(m, at+1); end < len(m) && m[end] == '"' {
				to.AppendBytes(f.at, m[at+1:end])
				return end + 1, nil
			}
		}
	}
	return d.anyValue(to, &d.columns[f.column], m, at)
}

// anyValue is the general path of value. It checks that the JSON type suits the column, and leaves
// parsing to the type table.
func (d *jsonDecoder) anyValue(to *batch.Builder, c *Column, m []byte, at int) (int, error) {
	if at < len(m) && m[at] == '"' {
		end, escaped := jsontext.SkipString(m, at)
		if end < 0 {
			return end, nil
		}
		raw := m[at+1 : end-1]
		if escaped {
			d.scratch = jsontext.Unescape(d.scratch[:0], raw)
			raw = d.scratch
		}
		// Decimals may be quoted, which protects their digits from readers that use floats.
		if t := types.Describe(c.Type); t.Numeric && t.Layout != types.Decimal || t.Layout == types.Bool {
			return end, mismatch(c.Field, string(raw))
		}
		return end, AppendText(to, c, raw)
	}
	end := jsontext.SkipValue(m, at, 1)
	if end < 0 {
		return end, nil
	}
	value := m[at:end]
	id := c.Type.ID()
	number := value[0] == '-' || value[0]-'0' < 10 || value[0] == 'N' || value[0] == 'I'
	switch {
	case value[0] == 'n':
		return end, AppendNull(to, c)
	case id == arrow.STRING: // string columns receive other values as JSON
		d.scratch = appendCompact(d.scratch[:0], value)
		to.AppendBytes(c.At, d.scratch)
		return end, nil
	case id == arrow.BOOL && (value[0] == 't' || value[0] == 'f'),
		number && types.IsNumeric(c.Type):
		return end, AppendText(to, c, value)
	}
	return end, mismatch(c.Field, string(value))
}

// appendCompact appends valid JSON without white space or redundant escapes, so that the result
// does not depend on the producer's formatting.
func appendCompact(dst, value []byte) []byte {
	for at := 0; at < len(value); {
		switch c := value[at]; {
		case c == '"':
			end, _ := jsontext.SkipString(value, at)
			raw := value[at+1 : end-1]
			if bytes.IndexByte(raw, '\\') >= 0 {
				raw = jsontext.Unescape(nil, raw)
			}
			dst = jsontext.AppendJSONString(dst, text.UnsafeString(raw))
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

// expectEnd returns an error if anything but white space follows.
func expectEnd(m []byte, at int) error {
	if at = jsontext.SkipSpace(m, at); at < len(m) {
		return invalidJSON(m, ^at)
	}
	return nil
}

func notObject(m []byte, at int) error {
	end := jsontext.SkipValue(m, at, 0)
	if end < 0 {
		return invalidJSON(m, end)
	}
	if err := expectEnd(m, end); err != nil {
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

// invalidJSON returns the error for a syntax error at position ^at.
func invalidJSON(m []byte, at int) error {
	at = ^at
	if at >= len(m) {
		return &Bad{Reason: "it is not valid JSON: unexpected end of input"}
	}
	return &Bad{Reason: fmt.Sprintf("it is not valid JSON: unexpected %.20q at byte %d", m[at:], at)}
}

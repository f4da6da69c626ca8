package formats

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// jsonDecoder decodes objects directly into columns, in one pass.
//
// Methods that take a position return the position after the value, or ^p for a syntax error at p.
// Their errors are for values that do not fit their columns.
//
// Unused fields are skipped, but still validated. Counting brackets would be faster, but a corrupt
// record could then yield a row.
type jsonDecoder struct {
	*jsonObject // the row
	columns     []Column
	declared    *arrow.Schema // all columns that the user has declared; may be nil
	needsColumn bool          // a message without any column of the table is bad
	hasColumn   bool          // the current message has a member for an unused column
	scratch     []byte        // scratch space for unescaped strings
	cells       int           // nested values in the current row; see maxCells

	message uint64           // sequence number of the current message
	extras  []extra          // its unknown fields
	unknown map[string]int64 // since the last call to UnknownFields
	cached  int              // members without a column, in all objects
}

func newJSONDecoder(t Topic, columns []Column) *jsonDecoder {
	var described []arrow.Field
	if t.Known != nil && t.Described != nil {
		described = t.Described.Fields()
	}
	columns = withRules(t, columns)
	d := &jsonDecoder{jsonObject: newJSONObject("", 0, columns, t.Known, described), columns: columns, declared: t.Columns}
	hasPayload := (t.Columns != nil && t.Columns.NumFields() > 0) || (t.Known != nil && len(columns) > 0)
	d.needsColumn = hasPayload && !t.Table && !t.Key // The key of a table's row is a column too.
	return d
}

// UnknownFields implements UnknownFields.
func (d *jsonDecoder) UnknownFields() map[string]int64 {
	unknown := d.unknown
	d.unknown = nil
	return unknown
}

// Decode implements Decoder.
func (d *jsonDecoder) Decode(_ context.Context, to *batch.Builder, m []byte) error {
	if m == nil {
		return appendNulls(to, d.columns)
	}
	m, err := TrimSchemaHeader(m) // valid JSON never starts like a header
	if err != nil {
		return err
	}
	if !text.ValidUTF8(m) {
		return errInvalidUTF8
	}
	d.message, d.cells, d.extras = d.message+1, 0, d.extras[:0]
	d.hasColumn = false
	found, err := d.object(to, m)
	if found == 0 && !d.hasColumn && err == nil && d.declared != nil && d.declared.NumFields() > 0 {
		found, err = d.envelope(to, m)
	}
	if found == 0 && !d.hasColumn && err == nil && d.needsColumn {
		return withoutColumns(m)
	}
	if err == nil && found < len(d.columns) {
		err = d.appendMissing(to, 0)
	}
	if err != nil {
		return err
	}
	for _, e := range d.extras {
		m := &e.object.members[e.member]
		if m.resembles > 0 && e.object.members[m.resembles].seen > 0 { // the data has both names
			m.unknown = ""
			continue
		}
		if d.unknown == nil {
			d.unknown = map[string]int64{}
		}
		d.unknown[m.unknown]++
	}
	return nil
}

// object appends the members of the message. It returns the number of columns that it has filled.
func (d *jsonDecoder) object(to *batch.Builder, m []byte) (found int, err error) {
	at := jsontext.SkipSpace(m, 0)
	if at >= len(m) || m[at] != '{' {
		return 0, notObject(m, at)
	}
	found, end, err := d.appendMembers(to, d.jsonObject, 0, m, at)
	if err != nil { // a syntax error is the more likely cause
		if end = jsontext.SkipValue(m, at, 0); end >= 0 {
			return 0, err.(*valueError).bad()
		}
	}
	if end < 0 {
		return 0, invalidJSON(m, end)
	}
	return found, expectEnd(m, end)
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
func invalidJSON(m []byte, at int) error { return &Bad{Reason: jsontext.SyntaxError(m, ^at).Error()} }

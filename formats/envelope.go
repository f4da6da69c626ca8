package formats

import (
	"bytes"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// envelopeDepth is how many levels of nested objects are searched for misplaced columns.
const envelopeDepth = 3

// envelope handles a valid object that has filled no column, and returns the number of columns that
// it fills. It unwraps Kafka Connect's envelope. Any other object whose columns are all nested is a
// bad record.
func (d *jsonDecoder) envelope(to *batch.Builder, m []byte) (found int, err error) {
	if schema, payload := d.connectParts(m); payload != nil {
		d.extras = d.extras[:0] // the envelope's members are not unknown fields
		if payload[0] == 'n' {  // null, like a tombstone
			return 0, nil
		}
		if err := d.checkDecimals(schema, payload); err != nil {
			return 0, err
		}
		if found, err = d.object(to, payload); found > 0 || d.hasColumn || err != nil {
			return found, err
		}
		m = payload
	}
	if bytes.Count(m, []byte("{")) == 1 { // it is flat
		return 0, nil
	}
	if parent, ok := d.findColumns(m, envelopeDepth); ok && parent != "" {
		return 0, &Bad{
			Reason: fmt.Sprintf("its payload is nested in the field %.60q, and no column is at the top level", parent),
			Remedy: fmt.Sprintf("declare %.60q as a struct or json column", parent),
		}
	}
	return 0, nil
}

// connectParts returns the two members of a Kafka Connect envelope. It returns nil for any other
// object, and if the user has declared either member as a column.
func (d *jsonDecoder) connectParts(m []byte) (schema, payload []byte) {
	if !bytes.Contains(m, []byte(`"payload"`)) || d.declared.HasField("schema") || d.declared.HasField("payload") {
		return nil, nil
	}
	others := false
	jsontext.Members(m, func(name []byte, first byte, value []byte) {
		switch object := first == '{' || first == 'n'; {
		case object && string(name) == "schema":
			schema = value
		case object && string(name) == "payload":
			payload = value
		default:
			others = true
		}
	})
	if others || schema == nil {
		return nil, nil
	}
	return schema, payload
}

// checkDecimals refuses Kafka Connect's base64 decimals, some of which would parse as the wrong
// number.
func (d *jsonDecoder) checkDecimals(schema, payload []byte) (err error) {
	if !bytes.Contains(schema, []byte("org.apache.kafka.connect.data.Decimal")) {
		return nil
	}
	jsontext.Members(payload, func(name []byte, first byte, _ []byte) {
		c := d.members[d.index[string(name)]].column
		if c >= 0 && first == '"' && types.IsExact(d.columns[c].Type) && !types.IsInteger(d.columns[c].Type) {
			err = &Bad{
				Reason: fmt.Sprintf("column %q: the Kafka Connect payload encodes decimals in base64", name),
				Column: string(name),
				Remedy: "set decimal.format=NUMERIC on the JsonConverter",
			}
		}
	})
	return err
}

// findColumns reports whether an object has a declared column within depth levels of nesting.
// Parent is the member that contains the column, or empty if the object itself has one.
func (d *jsonDecoder) findColumns(m []byte, depth int) (parent string, ok bool) {
	jsontext.Members(m, func(name []byte, first byte, value []byte) {
		if d.declared.HasField(text.UnsafeString(name)) {
			parent, ok = "", true
		} else if !ok && first == '{' && depth > 0 {
			if _, ok = d.findColumns(value, depth-1); ok {
				parent = string(name)
			}
		}
	})
	return parent, ok
}

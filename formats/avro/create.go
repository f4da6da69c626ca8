package avro

import (
	"encoding/json"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/formats"
)

// schemaText generates a record schema. By convention, a single-column key is a bare value instead.
func schemaText(t formats.Topic, rows *arrow.Schema) string {
	var s any
	if t.Key && rows.NumFields() == 1 {
		s = typeOf(rows.Field(0).Type)
	} else {
		fields := []any{}
		for _, f := range rows.Fields() {
			field := map[string]any{"name": f.Name, "type": typeOf(f.Type)}
			if f.Nullable {
				field["type"], field["default"] = []any{"null", field["type"]}, nil
			}
			fields = append(fields, field)
		}
		s = map[string]any{"type": "record", "name": nameOf(t), "fields": fields}
	}
	text, _ := json.Marshal(s) // maps and strings always have a JSON form
	return string(text)
}

// nameOf converts a topic name to a valid Avro name.
func nameOf(t formats.Topic) string {
	name := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, t.Name)
	if name == "" || name[0] >= '0' && name[0] <= '9' {
		name = "_" + name
	}
	return name
}

// typeOf maps a column type to an Avro type.
func typeOf(t arrow.DataType) any {
	switch t := t.(type) {
	case *arrow.BooleanType:
		return boolean
	case *arrow.Int8Type, *arrow.Int16Type, *arrow.Int32Type, *arrow.Uint8Type, *arrow.Uint16Type:
		return integer
	case *arrow.Int64Type, *arrow.Uint32Type, *arrow.Uint64Type:
		return long
	case *arrow.Float32Type:
		return float
	case *arrow.Float64Type:
		return double
	case *arrow.BinaryType:
		return octets
	case *arrow.TimestampType:
		return map[string]any{"type": long, "logicalType": "timestamp-micros"}
	case *arrow.Time64Type:
		return map[string]any{"type": long, "logicalType": "time-micros"}
	case *arrow.Date32Type:
		return map[string]any{"type": integer, "logicalType": "date"}
	case *arrow.Decimal128Type:
		return map[string]any{"type": octets, "logicalType": "decimal", "precision": t.Precision, "scale": t.Scale}
	}
	return str
}

package avro

import (
	"encoding/json"
	"regexp"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
)

// generator derives a schema from columns.
type generator struct {
	// wide makes top-level uint64 columns decimals, as they are at depth; see formats.Topic.Lossless.
	wide  bool
	names map[string]bool // of the records defined so far
}

// schemaText generates a record schema. By convention, a single scalar key is a bare value instead.
func (g *generator) schemaText(t formats.Topic, rows *arrow.Schema) string {
	g.names = map[string]bool{}
	s := g.record(nameOf(t), rows.Fields(), g.wide)
	if t.Key && rows.NumFields() == 1 && !types.IsNested(rows.Field(0).Type) {
		s = typeOf(widened(rows.Field(0).Type, g.wide))
	}
	text, _ := json.Marshal(s) // maps and strings always have a JSON form
	return string(text)
}

// record defines a record. Its name derives from its path, and so survives the addition of fields.
func (g *generator) record(name string, columns []arrow.Field, wide bool) any {
	for g.names[name] {
		name += "_"
	}
	g.names[name] = true
	fields := []any{}
	for _, f := range columns {
		path := nameOf(formats.Topic{Name: name + "_" + f.Name})
		field := map[string]any{"name": f.Name, "type": g.typeOf(path, f.Type, wide)}
		if f.Nullable {
			field["type"], field["default"] = []any{null, field["type"]}, nil
		}
		fields = append(fields, field)
	}
	return map[string]any{"type": record, "name": name, "fields": fields}
}

// typeOf maps any column type to an Avro type. With wide, uint64 becomes a decimal.
func (g *generator) typeOf(path string, t arrow.DataType, wide bool) any {
	switch t := t.(type) {
	case *arrow.StructType:
		return g.record(path, t.Fields(), true)
	case *arrow.ListType:
		return map[string]any{"type": list, "items": []any{null, g.typeOf(path, t.Elem(), true)}}
	case *arrow.MapType:
		if types.IsText(t.KeyType()) {
			return map[string]any{"type": mapping, "values": []any{null, g.typeOf(path, t.ItemType(), true)}}
		}
		pair := []arrow.Field{{Name: "key", Type: t.KeyType()}, {Name: "value", Type: t.ItemType(), Nullable: true}}
		return map[string]any{"type": list, "logicalType": "map", "items": g.record(path, pair, true)}
	}
	if types.IsJSON(t) {
		return map[string]any{"type": str, "sqlType": "JSON"}
	}
	return typeOf(widened(t, wide))
}

func widened(t arrow.DataType, wide bool) arrow.DataType {
	if wide && t.ID() == arrow.UINT64 {
		return &arrow.Decimal128Type{Precision: 20}
	}
	return t
}

var validName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// nameOf converts a topic name to a valid Avro name.
func nameOf(t formats.Topic) string {
	name := strings.Map(func(r rune) rune {
		if (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9') {
			return r
		}
		return '_'
	}, t.Name)
	if name == "" || (name[0] >= '0' && name[0] <= '9') {
		name = "_" + name
	}
	return name
}

// typeOf maps a scalar type to an Avro type.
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
		if types.IsLocalTimestamp(t) {
			return map[string]any{"type": long, "logicalType": "local-timestamp-micros"}
		}
		return map[string]any{"type": long, "logicalType": "timestamp-micros"}
	case *arrow.Time64Type:
		return map[string]any{"type": long, "logicalType": "time-micros"}
	case *arrow.Date32Type:
		return map[string]any{"type": integer, "logicalType": "date"}
	case *arrow.Decimal128Type:
		return map[string]any{"type": octets, "logicalType": "decimal", "precision": t.Precision, "scale": t.Scale}
	}
	if stored := formats.StoredDecimal(t); stored != nil {
		return typeOf(stored)
	}
	if types.Is(t, types.UUID) {
		return map[string]any{"type": str, "logicalType": "uuid"}
	}
	return str
}

package debezium

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
)

// Schema is a Kafka Connect schema, with the field names of its JSON form. It must have no cycles.
// A nil Schema is unknown.
type Schema struct {
	Type       string            // int64, double, string, bytes, struct, array, map and so on
	Name       string            // the semantic type, such as io.debezium.time.MicroTimestamp
	Parameters map[string]string // of a decimal: scale and connect.decimal.precision
	Field      string            // its name in the enclosing struct
	Fields     []*Schema         // of a struct
	Items      *Schema           // of an array
	Keys       *Schema           // of a map
	Values     *Schema           // of a map

	column arrow.DataType     // cached by columnType
	byName map[string]*Schema // cached by child
}

// BinaryFormat is a format other than JSON that can carry change events.
type BinaryFormat interface {
	formats.Format
	// ConnectSchema returns the newest schema of a topic's messages.
	ConnectSchema(context.Context, formats.Topic) (*Schema, error)
	// NewParser returns a parser for one goroutine, or nil if the format has no schema for the topic's
	// keys.
	NewParser(formats.Topic) Parser
}

// The names of Kafka Connect's logical types.
const (
	DecimalName   = "org.apache.kafka.connect.data.Decimal"
	DateName      = "org.apache.kafka.connect.data.Date"
	TimeName      = "org.apache.kafka.connect.data.Time"
	TimestampName = "org.apache.kafka.connect.data.Timestamp"
)

// UUIDName is the semantic type of strings that are UUIDs.
const UUIDName = "io.debezium.data.Uuid"

const jsonName = "io.debezium.data.Json"

// semanticTypes has the column type of each semantic type, and the unit of its numbers.
var semanticTypes = map[string]struct {
	column arrow.DataType
	unit   string
}{
	DateName:                          {types.Date, ""},
	TimeName:                          {types.Time, millis},
	TimestampName:                     {types.Timestamp, millis},
	"io.debezium.time.Date":           {types.Date, ""},
	"io.debezium.time.IsoDate":        {types.Date, ""},
	"io.debezium.time.Time":           {types.Time, millis},
	"io.debezium.time.MicroTime":      {types.Time, micros},
	"io.debezium.time.NanoTime":       {types.Time, nanos},
	"io.debezium.time.IsoTime":        {types.Time, ""},
	"io.debezium.time.Timestamp":      {types.Timestamp, millis},
	"io.debezium.time.MicroTimestamp": {types.Timestamp, micros},
	"io.debezium.time.NanoTimestamp":  {types.Timestamp, nanos},
	"io.debezium.time.IsoTimestamp":   {types.Timestamp, ""},
	"io.debezium.time.ZonedTimestamp": {types.TimestampTZ, ""},
	"io.debezium.time.MicroDuration":  {types.Interval, micros},
	"io.debezium.time.Interval":       {types.Interval, ""},
	jsonName:                          {types.JSON, ""},
	UUIDName:                          {types.UUID, ""},

	"io.debezium.data.VariableScaleDecimal": {types.Numeric, ""},
}

// primitiveTypes maps all integers to int64, so that a column can be widened in the database.
var primitiveTypes = map[string]arrow.DataType{
	"int8":    types.Int64,
	"int16":   types.Int64,
	"int32":   types.Int64,
	"int64":   types.Int64,
	"float":   arrow.PrimitiveTypes.Float32,
	"float32": arrow.PrimitiveTypes.Float32,
	"double":  types.Float64,
	"float64": types.Float64,
	"boolean": types.Boolean,
	"string":  types.String,
	"bytes":   types.Binary,
}

// child returns the schema of a struct's field, or of any element or map value. It may be nil.
func (s *Schema) child(name string) *Schema {
	switch {
	case s == nil:
		return nil
	case s.Items != nil:
		return s.Items
	case s.Values != nil:
		return s.Values
	case s.byName == nil:
		s.byName = map[string]*Schema{}
		for _, f := range s.Fields {
			if f != nil {
				s.byName[f.Field] = f
			}
		}
	}
	if f := s.byName[name]; f != nil {
		return f
	}
	for _, f := range s.Fields { // see formats.IgnoresCase
		if f != nil && strings.EqualFold(f.Field, name) {
			return f
		}
	}
	return nil
}

// Table returns the columns of the rows in a change event, or an error of kind Invalid if s
// describes anything else.
func (s *Schema) Table() (*arrow.Schema, error) {
	if s.child("after") == nil || s.child("op") == nil {
		return nil, base.WithKind(base.Invalid, errors.New("the schema lacks the fields op and after of a Debezium "+
			"event: if the events have been flattened, read their topic with compacted instead of debezium"))
	}
	return arrow.NewSchema(s.child("after").columns(), nil), nil
}

// columns returns the distinct fields of a struct.
func (s *Schema) columns() (fields []arrow.Field) {
	for _, f := range s.Fields {
		if f != nil && s.child(f.Field) == f {
			fields = append(fields, arrow.Field{Name: f.Field, Type: f.columnType(), Nullable: true})
		}
	}
	return fields
}

// columnType returns the type of a column for values of s. Unknown types are read as JSON.
func (s *Schema) columnType() arrow.DataType {
	if s == nil {
		return types.JSON
	}
	if s.column == nil {
		if s.column = s.deriveType(); s.column == nil || types.Depth(s.column) >= types.MaxDepth {
			s.column = types.JSON
		}
	}
	return s.column
}

func (s *Schema) deriveType() arrow.DataType {
	if t, ok := semanticTypes[s.Name]; ok {
		return t.column
	}
	switch fields := s.columns(); {
	case s.Name == DecimalName:
		scale, precision := s.parameter("scale"), s.parameter("connect.decimal.precision")
		if precision <= 0 || scale < 0 {
			precision = decimal.MaxDigits
		}
		return decimalType(precision, scale)
	case s.Type == "array":
		return types.ListOf(s.Items.columnType())
	case s.Type == "map" && (types.IsString(s.Keys.columnType()) || types.Is(s.Keys.columnType(), types.UUID)):
		return types.MapOf(types.String, s.Values.columnType())
	case len(fields) > 0:
		return types.StructOf(fields...)
	}
	return primitiveTypes[s.Type]
}

// parameter returns a numeric parameter, or 0.
func (s *Schema) parameter(name string) int32 {
	n, _ := strconv.ParseInt(s.Parameters[name], 10, 16)
	return int32(n)
}

func isDecimal(t arrow.DataType) bool { return types.IsExact(t) && !types.IsInteger(t) }

// decimalType returns the narrowest type that holds a decimal.
func decimalType(precision, scale int32) arrow.DataType {
	scale = max(scale, 0)
	precision = max(precision, scale)
	if precision > numeric.MaxPrecision {
		return types.Numeric
	}
	return types.DeclaredNumeric(precision, scale)
}

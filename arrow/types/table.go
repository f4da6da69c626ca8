package types

import (
	"fmt"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
)

var table = []*Descriptor{
	{
		Name: "bool", Aliases: []string{"boolean"}, Type: Boolean, Layout: Bool,
		Samples: []string{"false", "true"},
		parse:   parseBool, format: formatBool,
	},
	signed("tinyint", arrow.PrimitiveTypes.Int8, 8), // Arrow's name int8 means 8 bytes in PostgreSQL
	signed("int16", Int16, 16, "smallint", "int2"),
	signed("int32", Int32, 32, "int", "integer", "int4"),
	signed("int64", Int64, 64, "bigint", "int8", "oid"),
	unsigned(arrow.PrimitiveTypes.Uint8, 8),
	unsigned(arrow.PrimitiveTypes.Uint16, 16),
	unsigned(arrow.PrimitiveTypes.Uint32, 32),
	unsigned(arrow.PrimitiveTypes.Uint64, 64),
	{
		Name: "float32", Aliases: []string{"real", "float4"},
		Type: arrow.PrimitiveTypes.Float32, Layout: Float, Width: 4, Numeric: true,
		Samples: []string{"-Inf", "-1.5", "0", "1e-45", "0.1", "3.4028235e+38", "+Inf", "NaN"},
		parse:   floatParser(32), format: floatFormatter(32),
	},
	{
		Name: "float64", Aliases: []string{"float", "double", "double precision", "float8"},
		Type: Float64, Layout: Float, Width: 8, Numeric: true,
		Samples: []string{"-Inf", "-1.5", "0", "5e-324", "0.1", "1.7976931348623157e+308", "+Inf", "NaN"},
		parse:   floatParser(64), format: floatFormatter(64),
	},
	{
		Name: "decimal(p, s)", Type: decimal.Computed(2), Layout: Decimal, Width: 16, Numeric: true,
		Samples: []string{
			"-999999999999999999999999999999999999.99", "-0.01", "0.00", "12.50", "92233720368547758.08",
			"999999999999999999999999999999999999.99",
		},
		instantiate: decimalNamed, parse: parseDecimal, format: formatDecimal,
	},
	Describe(Numeric),
	{
		Name: "string", Aliases: []string{"text", "varchar", "name"}, Type: String, Layout: Bytes,
		Samples: []string{"", " a", "a", "a\x00b", "a, \"quoted\"\nand longer than two words", "null", "żółw"},
		parse:   parseString, format: formatString,
	},
	Describe(collatedExample), Describe(Varchar), Describe(charExample), Describe(BlankPadded), Describe(CIText),
	{
		Name: "binary", Aliases: []string{"bytea"}, Type: Binary, Layout: Bytes,
		Samples: []string{"", "AA==", "AAE=", "AP8=", "YQ==", "//8="},
		parse:   parseBinary, format: formatBinary, toGo: binaryToGo,
	},
	{
		Name: "timestamptz", Aliases: []string{"timestamp with time zone"},
		Type: TimestampTZ, Layout: Int, Width: 8, Example: "2024-02-29 12:34:56",
		Samples: []string{
			"-infinity", "0001-01-01T00:00:00Z", "1969-12-31T23:59:59.999999Z", "1970-01-01T00:00:00Z",
			"2024-02-29T12:34:56.789Z", "9999-12-31T23:59:59.999999Z", "infinity",
		},
		parse: parseTimestamp, format: formatTimestamp, toGo: timestampToGo, fromGo: timestampFromGo,
	},
	{
		Name: "timestamp", Aliases: []string{"timestamp without time zone", "timestamp_ntz"},
		Type: Timestamp, Layout: Int, Width: 8, Example: "2024-02-29 12:34:56",
		Samples: []string{
			"-infinity", "0001-01-01T00:00:00", "1969-12-31T23:59:59.999999", "2024-02-29T12:34:56.789", "infinity",
		},
		parse: parseTimestamp, format: formatLocalTimestamp, toGo: timestampToGo, fromGo: timestampFromGo,
	},
	Describe(Interval),
	{
		Name: "date", Type: Date, Layout: Int, Width: 4, Example: "2024-02-29",
		Samples: []string{
			"-infinity", "0001-01-01", "1969-12-31", "1970-01-01", "2024-02-29", "9999-12-31", "infinity",
		},
		parse: parseDate, format: formatDate, toGo: dateToGo, fromGo: dateFromGo,
	},
	{
		Name: "time", Aliases: []string{"time without time zone"}, Type: Time, Layout: Int, Width: 8, Example: "12:34:56",
		Samples: []string{"00:00:00", "00:00:00.000001", "12:34:56.789", "23:59:59.999999", "24:00:00"},
		parse:   parseTimeOfDay, format: formatTimeOfDay, toGo: timeOfDayToGo, fromGo: timeOfDayFromGo,
	},
	{
		Name: "jsonb", Type: JSON, Layout: Bytes,
		Samples: []string{`""`, `"a"`, `1.5`, `true`, `[1,null,{}]`, `{"b":[],"aa":{"c":"\""}}`},
		parse:   parseJSON, format: formatString, toGo: jsonToGo, keyForm: jsonKeyForm, sortKey: jsonSortKey,
	},
	Describe(JSONText),
	Describe(UUID), Describe(enumExample), Describe(Inet), Describe(CIDR),
	Describe(Int4Range), Describe(Int8Range), Describe(NumRange), Describe(DateRange), Describe(TSRange), Describe(TSTZRange),
	Describe(opaqueExample), Describe(opaqueRowExample),
	nested("type[]", ListOf(Int64), `[]`, `[-9223372036854775808]`, `[-1,256]`, `[0]`, `[0,1]`, `[0,null]`, `[null]`),
	nested("map(key, value)", MapOf(String, Float64), `{}`, `{"":-1.5}`, `{"a":0,"b":null}`, `{"a":null}`),
	nested("struct(name type, ...)", StructOf(arrow.Field{Name: "a", Type: Int64}, arrow.Field{Name: "b", Type: ListOf(String)}),
		`{"a":1,"b":[]}`, `{"a":1,"b":["",null]}`, `{"a":1,"b":["x"]}`, `{"a":1,"b":null}`, `{"a":null,"b":null}`),
}

func signed(name string, t arrow.DataType, bits int, aliases ...string) *Descriptor {
	limit := int64(math.MaxInt64) >> (64 - bits)
	return &Descriptor{
		Name: name, Aliases: aliases, Type: t, Layout: Int, Width: bits / 8, Numeric: true,
		Samples: []string{fmt.Sprint(-limit - 1), "-1", "0", "1", fmt.Sprint(limit)},
		parse:   intParser(bits), format: formatInt,
	}
}

func unsigned(t arrow.DataType, bits int) *Descriptor {
	limit := uint64(math.MaxUint64) >> (64 - bits)
	return &Descriptor{
		Name: t.Name(), Type: t, Layout: Uint, Width: bits / 8, Numeric: true,
		Samples: []string{"0", "1", fmt.Sprint(limit / 2), fmt.Sprint(limit/2 + 1), fmt.Sprint(limit)},
		parse:   uintParser(bits), format: formatUint,
	}
}

func nested(name string, t arrow.DataType, samples ...string) *Descriptor {
	return &Descriptor{Name: name, Type: t, Layout: Bytes, Samples: samples, parse: parseNested, format: AppendJSON}
}

func init() {
	// The type of the null literal is not in the table, because no column can be declared with it.
	byID[arrow.NULL] = &Descriptor{Name: "null", Type: arrow.Null, Layout: Null, parse: parseNothing}
	for _, d := range table {
		switch {
		case IsExtension(d.Type): // it points to its entry
		case IsLocalTimestamp(d.Type):
			localTimestampDescriptor = d
		default:
			byID[d.Type.ID()] = d
		}
	}
}

// All returns the entries of the type table.
func All() []*Descriptor { return slices.Clone(table) }

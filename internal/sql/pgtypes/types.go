// Package pgtypes maps column types to the types of Postgres, by their OIDs.
package pgtypes

import (
	"hash/crc32"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Type is a scalar type of Postgres.
type Type struct {
	OID, ArrayOID uint32
	Name, SQLName string
	Size          int16 // in bytes; -1 if it varies
	Column        arrow.DataType
}

// FirstUserOID is the lowest OID that Postgres gives to an object that is not built in.
const FirstUserOID = 16384

// All lists the types, except for enums. Of those with the same column type, the first describes results.
var All = []Type{
	{16, 1000, "bool", "boolean", 1, types.Boolean},
	{17, 1001, "bytea", "bytea", -1, arrow.BinaryTypes.Binary},
	{20, 1016, "int8", "bigint", 8, types.Int64},
	{21, 1005, "int2", "smallint", 2, arrow.PrimitiveTypes.Int16},
	{23, 1007, "int4", "integer", 4, arrow.PrimitiveTypes.Int32},
	{25, 1009, "text", "text", -1, types.String},
	{700, 1021, "float4", "real", 4, arrow.PrimitiveTypes.Float32},
	{701, 1022, "float8", "double precision", 8, types.Float64},
	{1082, 1182, "date", "date", 4, types.Date},
	{1083, 1183, "time", "time without time zone", 8, types.Time},
	{1114, 1115, "timestamp", "timestamp without time zone", 8, types.Timestamp},
	{1184, 1185, "timestamptz", "timestamp with time zone", 8, types.TimestampTZ},
	{1186, 1187, "interval", "interval", 16, types.Interval},
	{1700, 1231, "numeric", "numeric", -1, types.Numeric},
	{3802, 3807, "jsonb", "jsonb", -1, types.JSON},
	{114, 199, "json", "json", -1, types.JSONText},
	{650, 651, "cidr", "cidr", -1, types.CIDR},
	{869, 1041, "inet", "inet", -1, types.Inet},
	{2950, 2951, "uuid", "uuid", 16, types.UUID},
	{3904, 3905, "int4range", "int4range", -1, types.Int4Range},
	{3906, 3907, "numrange", "numrange", -1, types.NumRange},
	{3908, 3909, "tsrange", "tsrange", -1, types.TSRange},
	{3910, 3911, "tstzrange", "tstzrange", -1, types.TSTZRange},
	{3912, 3913, "daterange", "daterange", -1, types.DateRange},
	{3926, 3927, "int8range", "int8range", -1, types.Int8Range},
	{FirstUserOID, FirstUserOID + 1, "citext", "citext", -1, types.CIText}, // an extension has no fixed OID

	{18, 1002, "char", `"char"`, 1, types.System("char")},
	{19, 1003, "name", "name", 64, types.System("name")},
	{22, 1006, "int2vector", "int2vector", -1, types.System("int2vector")},
	{24, 1008, "regproc", "regproc", 4, types.System("regproc")},
	{26, 1028, "oid", "oid", 4, types.System("oid")},
	{28, 1011, "xid", "xid", 4, types.System("xid")},
	{30, 1013, "oidvector", "oidvector", -1, types.System("oidvector")},
	{2202, 2207, "regprocedure", "regprocedure", 4, types.System("regprocedure")},
	{2203, 2208, "regoper", "regoper", 4, types.System("regoper")},
	{2204, 2209, "regoperator", "regoperator", 4, types.System("regoperator")},
	{2205, 2210, "regclass", "regclass", 4, types.System("regclass")},
	{2206, 2211, "regtype", "regtype", 4, types.System("regtype")},
	{3734, 3735, "regconfig", "regconfig", 4, types.System("regconfig")},
	{3769, 3770, "regdictionary", "regdictionary", 4, types.System("regdictionary")},
	{4089, 4090, "regnamespace", "regnamespace", 4, types.System("regnamespace")},
	{4096, 4097, "regrole", "regrole", 4, types.System("regrole")},
	{4191, 4192, "regcollation", "regcollation", 4, types.System("regcollation")},

	{1042, 1014, "bpchar", "character", -1, types.String},
	{1043, 1015, "varchar", "character varying", -1, types.String},
}

// Unknown and Record are the types of a literal and of a row. No column has them.
var (
	Unknown = Type{OID: 705, Name: "unknown", SQLName: "unknown"}
	Record  = Type{OID: 2249, ArrayOID: 2287, Name: "record", SQLName: "record"}
)

// Void is the type of a function without a result.
var Void = Type{OID: 2278, Name: "void", SQLName: "void", Size: 4}

var byColumnName = map[string]string{
	"bool": "bool", "tinyint": "int2", "uint8": "int2", "int16": "int2", "uint16": "int4", "int32": "int4",
	"uint32": "int8", "int64": "int8", "uint64": "numeric", "float32": "float4", "float64": "float8",
	"binary": "bytea", "jsonb": "jsonb", "date": "date", "time": "time",
}

// Of returns the type of a column, or of its elements. Structs and maps are jsonb, since they print
// as JSON. Rows, lists of lists and opaque values are text.
func Of(t arrow.DataType) (element Type, isArray bool) {
	if list, ok := t.(*arrow.ListType); ok && list.Elem().ID() != arrow.LIST {
		t, isArray = list.Elem(), true
	}
	if types.IsExtension(t) {
		return ofExtension(t), isArray
	}
	name := byColumnName[types.Describe(t).Name]
	switch _, isDecimal := t.(arrow.DecimalType); {
	case name != "":
	case isDecimal:
		name = "numeric"
	case t.ID() == arrow.LIST, t.ID() == arrow.STRUCT && t.(*arrow.StructType).NumFields() > 0 &&
		t.(*arrow.StructType).Field(0).Name == "f1":
		name = "text"
	case types.IsNested(t):
		name = "jsonb"
	case t.ID() != arrow.TIMESTAMP:
		name = "text"
	case !types.HasZone(t):
		name = "timestamp"
	default:
		name = "timestamptz"
	}
	return named(name), isArray
}

func named(name string) Type {
	return All[slices.IndexFunc(All, func(t Type) bool { return t.Name == name })]
}

func ofExtension(t arrow.DataType) Type {
	switch {
	case types.IsEnum(t):
		return ofEnum(t)
	case types.IsPadded(t):
		return named("bpchar")
	case types.Is(t, types.Varchar):
		return named("varchar")
	}
	for _, known := range All {
		if types.Is(t, known.Column) {
			return known
		}
	}
	return named("text")
}

// ofEnum derives the OIDs from the name, so that they are the same in every session. They are above those of
// relations, and fit the signed integers in which some drivers keep them.
func ofEnum(t arrow.DataType) Type {
	schema, name := SplitName(t)
	oid := 3<<29 + crc32.ChecksumIEEE([]byte(schema+"."+name))>>4<<1
	return Type{oid, oid + 1, name, strings.TrimPrefix(types.ForeignName(t), "public."), 4, t}
}

// SplitName returns the schema and the name of an enum.
func SplitName(enum arrow.DataType) (schema, name string) {
	schema, name, qualified := strings.Cut(strings.ReplaceAll(types.ForeignName(enum), `"`, ""), ".")
	if !qualified {
		return "public", schema
	}
	return schema, name
}

// Describe returns the OID, the size and the modifier of a column type. The last two are -1 if
// there is none.
func Describe(t arrow.DataType) (oid uint32, size int16, modifier int32) {
	const header = 4 // Postgres adds the size of a value's length to each modifier
	element, isArray := Of(t)
	if isArray { // it has the modifier of its elements
		t = t.(*arrow.ListType).Elem()
	}
	modifier = -1
	if precision, scale, ok := Digits(t); ok {
		modifier = precision<<16 + scale + header
	} else if n := types.CharLength(t); n > 0 {
		modifier = int32(n) + header
	}
	if isArray {
		return element.ArrayOID, -1, modifier
	}
	return element.OID, element.Size, modifier
}

// Digits returns the p and s of a type that Postgres calls numeric(p, s), and reports whether t is one.
func Digits(t arrow.DataType) (precision, scale int32, ok bool) {
	if t.ID() != arrow.DECIMAL128 && !types.IsBigNumeric(t) {
		return 0, 0, false
	}
	return types.Precision(t), types.MaxScale(t), types.Precision(t) > 0
}

// Find returns the type with an OID, or the type of its elements. The OID of the result is 0 if
// All has none.
func Find(oid uint32) (element Type, isArray bool) {
	for _, t := range All {
		if t.OID == oid || t.ArrayOID == oid {
			return t, t.ArrayOID == oid
		}
	}
	return Type{}, false
}

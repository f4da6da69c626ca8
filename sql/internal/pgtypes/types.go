// Package pgtypes maps column types to the types of Postgres, by their OIDs.
package pgtypes

import (
	"slices"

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

// All lists the types. Of those with the same column type, the first describes results.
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
	{1114, 1115, "timestamp", "timestamp without time zone", 8, types.LocalTimestamp},
	{1184, 1185, "timestamptz", "timestamp with time zone", 8, types.TimestampTZ},
	{1186, 1187, "interval", "interval", 16, types.Interval},
	{1700, 1231, "numeric", "numeric", -1, types.Named("decimal(38, 12)")},
	{3802, 3807, "jsonb", "jsonb", -1, types.JSON},

	{18, 1002, "char", `"char"`, 1, types.String},
	{19, 1003, "name", "name", 64, types.String},
	{26, 1028, "oid", "oid", 4, types.Int64},
	{114, 199, "json", "json", -1, types.JSON},
	{1042, 1014, "bpchar", "character", -1, types.String},
	{1043, 1015, "varchar", "character varying", -1, types.String},
	{2950, 2951, "uuid", "uuid", 16, types.String},
}

var byColumnName = map[string]string{
	"bool": "bool", "int8": "int2", "uint8": "int2", "int16": "int2", "uint16": "int4", "int32": "int4",
	"uint32": "int8", "int64": "int8", "uint64": "numeric", "float32": "float4", "float64": "float8",
	"binary": "bytea", "json": "jsonb", "date": "date", "time": "time", "interval": "interval",
}

// Of returns the type of a column, or of its elements. Structs and maps are jsonb, since they print
// as JSON. Rows and lists of lists are text.
func Of(t arrow.DataType) (element Type, isArray bool) {
	if list, ok := t.(*arrow.ListType); ok && list.Elem().ID() != arrow.LIST {
		t, isArray = list.Elem(), true
	}
	name := byColumnName[types.Name(t)]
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
	return All[slices.IndexFunc(All, func(t Type) bool { return t.Name == name })], isArray
}

// Describe returns the OID, the size and the modifier of a column type. The last two are -1 if
// there is none.
func Describe(t arrow.DataType) (oid uint32, size int16, modifier int32) {
	modifier = -1
	if d, ok := t.(arrow.DecimalType); ok {
		modifier = d.GetPrecision()<<16 + d.GetScale() + 4
	}
	element, isArray := Of(t)
	if isArray {
		return element.ArrayOID, -1, modifier
	}
	return element.OID, element.Size, modifier
}

// Find returns the type with an OID, or the type of its elements. The OID of the result is 0 if
// there is none.
func Find(oid uint32) (element Type, isArray bool) {
	for _, t := range All {
		if t.OID == oid || t.ArrayOID == oid {
			return t, t.ArrayOID == oid
		}
	}
	return Type{}, false
}

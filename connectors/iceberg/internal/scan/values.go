package scan

import (
	"encoding"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors/internal/conform"
)

// ArrowType returns the column type in which a scan returns a type of Iceberg, or nil if jobs have none.
func ArrowType(t ice.Type) arrow.DataType {
	stored, err := table.TypeToArrowType(t, false, false)
	if err != nil {
		return nil
	}
	return batch.Canonical(stored)
}

// partitionValue converts a value of DataFile.Partition. It reports false for nil and for unknown types.
func partitionValue(x any) (v types.Value, ok bool) {
	switch x := x.(type) {
	case bool:
		if x {
			v.Int = 1
		}
	case int:
		v.Int = int64(x)
	case int32:
		v.Int = int64(x)
	case int64:
		v.Int = x
	case ice.Date:
		v.Int = int64(x)
	case ice.Time:
		v.Int = int64(x)
	case ice.Timestamp:
		v.Int = int64(x)
	case ice.TimestampNano:
		v.Int = int64(x)
	case float32:
		v.Float = float64(x)
	case float64:
		v.Float = x
	case ice.DecimalLiteral:
		v.Decimal = x.Val
	case ice.Decimal:
		v.Decimal = x.Val
	case string:
		v.Bytes = x
	case []byte:
		v.Bytes = string(x)
	case encoding.BinaryMarshaler: // a UUID
		id, err := x.MarshalBinary()
		return types.Value{Bytes: string(id)}, err == nil
	default:
		return v, false
	}
	return v, true
}

// identityValue converts the value of an identity partition, which is not nil, to the current type of its
// source.
func identityValue(t ice.Type, x any) (types.Value, bool) {
	v, ok := partitionValue(x)
	_, isDate := x.(ice.Date)
	_, isBytes := x.([]byte)
	switch t.(type) {
	case ice.TimestampType, ice.TimestampNsType, ice.TimestampTzNsType:
		if isDate {
			v.Int *= types.MicrosPerDay
		} else if hasNanoseconds(t) {
			v.Int = floorToMicros(v.Int)
		}
	case ice.UUIDType:
		if text, isText := x.(string); isText {
			return types.Parse(types.UUID, text)
		}
		return v, ok && len(v.Bytes) == types.UUIDSize
	case ice.DecimalType: // a manifest may lack the annotation that makes iceberg-go decode them
		if isBytes {
			return decodeBound(t, []byte(v.Bytes))
		}
	}
	return v, ok
}

func hasNanoseconds(t ice.Type) bool {
	return t.Equals(ice.PrimitiveTypes.TimestampNs) || t.Equals(ice.PrimitiveTypes.TimestampTzNs)
}

func floorToMicros(nanos int64) int64 {
	if nanos%1000 < 0 {
		return nanos/1000 - 1
	}
	return nanos / 1000
}

// defaultValue converts the JSON of an initial default, which is not nil.
func defaultValue(t ice.Type, x any) (types.Value, bool) {
	text := fmt.Sprint(x)
	switch t.(type) {
	case ice.NestedType:
		return types.Value{}, false
	case ice.BinaryType, ice.FixedType:
		b, err := hex.DecodeString(text)
		return types.Value{Bytes: string(b)}, err == nil
	case ice.Int32Type, ice.Int64Type:
		if n, ok := x.(float64); ok {
			// iceberg-go decodes all numbers as floats, so it may have rounded a large one.
			return types.Parse(ArrowType(t), exactInteger(n))
		}
	}
	return types.Parse(ArrowType(t), text)
}

// exactInteger returns the digits of n, or "" if another integer has the same float.
func exactInteger(n float64) string {
	if math.Abs(n) >= 1<<53 {
		return ""
	}
	return strconv.FormatInt(int64(n), 10)
}

// repeat returns a column of n rows with the same value, or with nulls if v is nil.
func repeat(t arrow.DataType, v *types.Value, n int) arrow.Array {
	if v == nil {
		return batch.Nulls(t, n)
	}
	b := vector.NewBuilder(arrow.NewSchema([]arrow.Field{{Type: t}}, nil))
	for range n {
		b.Append(0, *v)
	}
	return b.Build()[0]
}

// coerce converts a stored scalar column in the cases that only Iceberg allows, and leaves the rest to package
// conform. It consumes c.
func coerce(c arrow.Array, t ice.Type) arrow.Array {
	switch t.(type) {
	case ice.StringType:
		if c.DataType().ID() == arrow.BINARY { // Impala and old versions of Hive omit the annotation
			defer c.Release()
			d := c.Data()
			text := array.NewData(types.String, d.Len(), d.Buffers(), nil, d.NullN(), d.Offset())
			defer text.Release()
			return array.MakeFromData(text)
		}
	case ice.TimestampType, ice.TimestampNsType:
		if days, ok := c.(*array.Date32); ok { // a promotion of format 3
			defer c.Release()
			out := vector.Vector{Type: types.TimestampTZ, Len: c.Len(), Nulls: vector.Nulls(c)}
			for _, day := range days.Values() {
				out.Ints = append(out.Ints, int64(day)*types.MicrosPerDay)
			}
			return out.Array()
		}
	}
	return c
}

// ToStored converts the rows of a scan to the schema of a data file with the same fields, in which uuid and
// fixed have types of their own. It does not consume the rows, and the caller releases the result.
func ToStored(rows arrow.RecordBatch, schema *arrow.Schema) (_ arrow.RecordBatch, err error) {
	columns := make([]arrow.Array, rows.NumCols())
	defer vector.Release(columns)
	for i, f := range schema.Fields() {
		if columns[i], err = batch.MapLeaves(rows.Column(i), f.Type, storeLeaf); err != nil {
			return nil, fmt.Errorf("column %q: %w", f.Name, err)
		}
	}
	return array.NewRecordBatch(batch.SchemaOf(schema, columns), columns, rows.NumRows()), nil
}

func storeLeaf(c arrow.Array, to arrow.DataType) (arrow.Array, error) {
	switch to := to.(type) {
	case *arrow.FixedSizeBinaryType:
		return toFixed(c, to)
	case arrow.ExtensionType: // uuid is the only one
		return conform.ExportUUIDs(c, to), nil
	}
	if batch.IsStringDictionary(c) {
		c.Retain()
		return c, nil
	}
	d := c.Data() // timestamps differ in the name of their zone
	stored := array.NewData(to, d.Len(), d.Buffers(), nil, d.NullN(), d.Offset())
	defer stored.Release()
	return array.MakeFromData(stored), nil
}

func toFixed(c arrow.Array, t *arrow.FixedSizeBinaryType) (arrow.Array, error) {
	in, out := vector.Of(c), array.NewFixedSizeBinaryBuilder(memory.DefaultAllocator, t)
	defer out.Release()
	for i := range in.Len {
		if in.IsNull(i) {
			out.AppendNull()
			continue
		}
		v := in.Bytes(i)
		if len(v) != t.ByteWidth {
			return nil, invalidf("it has a value that does not consist of %d bytes", t.ByteWidth)
		}
		out.Append(v)
	}
	return out.NewArray(), nil
}

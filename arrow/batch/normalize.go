package batch

import (
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
)

// Canonical returns the column type to which Normalize converts t, or nil if there is none. Arrow's
// null type becomes string, because a null array has no validity bitmap and reports its rows as
// valid.
func Canonical(t arrow.DataType) arrow.DataType {
	switch t := t.(type) {
	case *arrow.LargeStringType, *arrow.StringViewType, *arrow.NullType:
		return arrow.BinaryTypes.String
	case *arrow.LargeBinaryType, *arrow.BinaryViewType, *arrow.FixedSizeBinaryType:
		return arrow.BinaryTypes.Binary
	case *arrow.TimestampType:
		return types.CanonicalTimestamp(t)
	case *arrow.DurationType, *arrow.MonthIntervalType, *arrow.DayTimeIntervalType, *arrow.MonthDayNanoIntervalType:
		return types.Interval
	case *arrow.Time32Type, *arrow.Time64Type:
		return types.Time
	case *arrow.Date64Type:
		return arrow.FixedWidthTypes.Date32
	case *arrow.Float16Type:
		return arrow.PrimitiveTypes.Float32
	case *arrow.Decimal32Type:
		return &arrow.Decimal128Type{Precision: t.Precision, Scale: t.Scale}
	case *arrow.Decimal64Type:
		return &arrow.Decimal128Type{Precision: t.Precision, Scale: t.Scale}
	case *arrow.Decimal256Type:
		if t.Scale >= 0 && t.Scale <= numeric.MaxPrecision && t.Precision > 0 {
			return types.DeclaredNumeric(t.Precision, t.Scale)
		}
	case *arrow.DictionaryType:
		return Canonical(t.ValueType)
	case *arrow.StructType, arrow.ListLikeType:
		return canonicalNested(t)
	case *types.Extension:
		return t
	case arrow.ExtensionType:
		switch t.ExtensionName() {
		case "arrow.uuid":
			return types.UUID
		case "arrow.json":
			return types.JSON
		}
	default:
		if types.LayoutOf(t) != types.Unknown && types.Scale(t) >= 0 {
			return t
		}
	}
	return nil
}

// Supported reports whether t converts to a column type. A source may have columns of other types,
// as long as the job does not use them.
func Supported(t arrow.DataType) bool { return Canonical(t) != nil }

// NormalizeSchema returns s with canonical types and without metadata. Unsupported types are
// unchanged.
func NormalizeSchema(s *arrow.Schema) *arrow.Schema {
	fields := make([]arrow.Field, s.NumFields())
	for i, f := range s.Fields() {
		fields[i] = arrow.Field{Name: f.Name, Type: f.Type, Nullable: f.Nullable}
		if t := Canonical(f.Type); t != nil {
			fields[i].Type = t
		}
	}
	return arrow.NewSchema(fields, nil)
}

// Normalize converts the columns of rec to canonical types. It does not consume rec, and the caller
// must release the result. An unsupported type is an error of kind Invalid.
func Normalize(rec arrow.RecordBatch) (arrow.RecordBatch, error) { return normalize(rec, false) }

// NormalizeKeepDictionaries is like Normalize, but may leave string columns dictionary-encoded.
func NormalizeKeepDictionaries(rec arrow.RecordBatch) (arrow.RecordBatch, error) {
	return normalize(rec, true)
}

func normalize(rec arrow.RecordBatch, keepDictionaries bool) (arrow.RecordBatch, error) {
	// Most batches are already canonical, and pass through without an allocation per column.
	same := true
	for i, f := range rec.Schema().Fields() {
		t := Canonical(f.Type)
		if keepDictionaries && IsStringDictionary(rec.Column(i)) {
			continue
		}
		if t == nil {
			return nil, base.WithKind(base.Invalid,
				fmt.Errorf("column %q has type %s, which jobs do not support", f.Name, types.Name(f.Type)))
		}
		same = same && arrow.TypeEqual(t, f.Type) && !types.IsNested(t) && !isForeignJSON(rec.Column(i).DataType())
	}
	if same {
		rec.Retain()
		return rec, nil
	}
	schema := NormalizeSchema(rec.Schema())
	cols := make([]arrow.Array, rec.NumCols())
	// The new batch retains its columns, so these references are dropped on success as well.
	defer vector.Release(cols)
	for i, f := range schema.Fields() {
		if c := rec.Column(i); keepDictionaries && IsStringDictionary(c) {
			c.Retain()
			cols[i] = c
			continue
		}
		var err error
		if cols[i], err = convert(rec.Column(i), f.Type); err != nil {
			return nil, fmt.Errorf("column %q: %w", f.Name, err)
		}
	}
	return array.NewRecordBatch(SchemaOf(schema, cols), cols, rec.NumRows()), nil
}

// IsStringDictionary reports whether c is a dictionary that operators accept: int32 indices into a
// non-empty list of non-null strings.
func IsStringDictionary(c arrow.Array) bool {
	d, ok := c.(*array.Dictionary)
	if !ok || d.Dictionary().Len() == 0 || d.Dictionary().NullN() > 0 {
		return false
	}
	t := d.DataType().(*arrow.DictionaryType)
	return t.IndexType.ID() == arrow.INT32 && types.IsString(t.ValueType)
}

func convert(c arrow.Array, to arrow.DataType) (arrow.Array, error) {
	// Arrow's type equality ignores the names and metadata of children, so always rebuild these.
	if types.IsNested(c.DataType()) {
		return MapLeaves(c, to, convert)
	}
	if arrow.TypeEqual(c.DataType(), to) && !isForeignJSON(c.DataType()) {
		c.Retain()
		return c, nil
	}
	switch c := c.(type) {
	case *array.LargeString:
		return shortOffsets(c.Data(), to)
	case *array.LargeBinary:
		return shortOffsets(c.Data(), to)
	case *array.Time32:
		values := make([]int64, c.Len())
		for i, v := range c.Values() {
			values[i] = int64(v)
		}
		return convertUnit(c, values, to), nil
	case *array.Timestamp, *array.Time64:
		return convertUnit(c, Int64s(c), to), nil
	case *array.Duration, *array.MonthInterval, *array.DayTimeInterval, *array.MonthDayNanoInterval:
		return convertIntervals(c)
	case *array.Decimal256:
		return convertWideDecimals(c, to)
	case *array.Dictionary:
		return convertDictionary(c, to)
	case array.ListLike:
		return convertList(c, to)
	case *array.Null:
		return Nulls(to, c.Len()), nil
	case array.ExtensionArray:
		if c.ExtensionType().ExtensionName() == "arrow.json" {
			return ParseJSON(c.Storage())
		}
		return convertUUIDs(c)
	}
	// The remaining types are rare, so they are converted row by row.
	b := array.NewBuilder(memory.DefaultAllocator, to)
	defer b.Release()
	for i := range c.Len() {
		if c.IsNull(i) {
			b.AppendNull()
			continue
		}
		switch c := c.(type) {
		case *array.StringView:
			b.(*array.StringBuilder).Append(c.Value(i))
		case *array.BinaryView:
			b.(*array.BinaryBuilder).Append(c.Value(i))
		case *array.FixedSizeBinary:
			b.(*array.BinaryBuilder).Append(c.Value(i))
		case *array.Date64:
			b.(*array.Date32Builder).Append(arrow.Date32FromTime(c.Value(i).ToTime()))
		case *array.Decimal32:
			b.(*array.Decimal128Builder).Append(decimal128.FromI64(int64(c.Value(i))))
		case *array.Decimal64:
			b.(*array.Decimal128Builder).Append(decimal128.FromI64(int64(c.Value(i))))
		case *array.Float16:
			b.(*array.Float32Builder).Append(c.Value(i).Float32())
		default:
			return nil, fmt.Errorf("cannot convert %s to %s", types.Name(c.DataType()), types.Name(to))
		}
	}
	return b.NewArray(), nil
}

// shortOffsets converts 64-bit string offsets to 32 bits, without copying the data.
func shortOffsets(d arrow.ArrayData, to arrow.DataType) (arrow.Array, error) {
	n := d.Len()
	offs := make([]int32, n+1)
	var bytes *memory.Buffer
	if n > 0 && d.Buffers()[1] != nil {
		in := vector.FromBytes[int64](d.Buffers()[1].Bytes())[d.Offset() : d.Offset()+n+1]
		if in[n]-in[0] > math.MaxInt32 {
			return nil, base.WithKind(base.Invalid,
				fmt.Errorf("one batch has %d bytes of text, and the limit is 2 GiB: write smaller batches",
					in[n]-in[0]))
		}
		for i, o := range in {
			offs[i] = int32(o - in[0])
		}
		if b := d.Buffers()[2]; b != nil {
			bytes = memory.NewBufferBytes(b.Bytes()[in[0]:in[n]])
		}
	}
	if bytes == nil {
		bytes = memory.NewBufferBytes([]byte{})
	}
	valid, nulls := validOf(d)
	buffers := []*memory.Buffer{valid, memory.NewBufferBytes(vector.AsBytes(offs)), bytes}
	out := array.NewData(to, n, buffers, nil, nulls, 0)
	defer out.Release()
	return array.MakeFromData(out), nil
}

// validOf returns a copy of the column's validity bits, starting at bit 0, and the number of nulls.
func validOf(d arrow.ArrayData) (*memory.Buffer, int) {
	if d.NullN() == 0 || d.Buffers()[0] == nil {
		return nil, 0
	}
	bits := make([]byte, (d.Len()+7)/8)
	bitutil.CopyBitmap(d.Buffers()[0].Bytes(), d.Offset(), d.Len(), bits, 0)
	return memory.NewBufferBytes(bits), d.Len() - bitutil.CountSetBits(bits, 0, d.Len())
}

// convertUnit converts a temporal column to the type to, whose unit is microseconds.
func convertUnit(c arrow.Array, values []int64, to arrow.DataType) arrow.Array {
	out := make([]int64, len(values))
	toMicros(out, values, c.DataType().(arrow.TemporalWithUnit).TimeUnit())
	valid, nulls := validOf(c.Data())
	d := array.NewData(to, c.Len(), []*memory.Buffer{valid, memory.NewBufferBytes(vector.AsBytes(out))}, nil, nulls, 0)
	defer d.Release()
	return array.MakeFromData(d)
}

// NormalizeTimestampsInPlace converts c to microseconds, and consumes it. The caller must hold the
// only reference, and c must not be a slice of another array.
func NormalizeTimestampsInPlace(c *array.Timestamp) arrow.Array {
	defer c.Release()
	d := c.Data()
	values := vector.Values[int64](d)
	toMicros(values, values, c.DataType().(*arrow.TimestampType).Unit)
	own := array.NewData(Canonical(c.DataType()), c.Len(), d.Buffers(), nil, d.NullN(), 0)
	defer own.Release()
	return array.MakeFromData(own)
}

// toMicros converts values to microseconds, rounding down. The slices may be identical.
func toMicros(out, in []int64, from arrow.TimeUnit) {
	switch from {
	case arrow.Second:
		scale(out, in, 1_000_000)
	case arrow.Millisecond:
		scale(out, in, 1_000)
	case arrow.Microsecond:
		copy(out, in)
	case arrow.Nanosecond:
		for i, v := range in {
			q := v / 1000
			if v%1000 < 0 {
				q--
			}
			out[i] = q
		}
	}
}

// scale multiplies each value by a factor, saturating on overflow.
func scale(out, in []int64, by int64) {
	for i, v := range in {
		switch {
		case v > math.MaxInt64/by:
			out[i] = math.MaxInt64
		case v < math.MinInt64/by:
			out[i] = math.MinInt64
		default:
			out[i] = v * by
		}
	}
}

// DecodeDictionary converts a dictionary to a plain column, which the caller must release.
func DecodeDictionary(c arrow.Array) (arrow.Array, error) { return convert(c, Canonical(c.DataType())) }

// convertDictionary decodes a dictionary. A row is null if its index or its entry is null.
func convertDictionary(c *array.Dictionary, to arrow.DataType) (arrow.Array, error) {
	values, err := convert(c.Dictionary(), to)
	if err != nil {
		return nil, err
	}
	defer values.Release()
	if values.Len() == 0 {
		return Nulls(to, c.Len()), nil
	}
	idx := make([]int32, c.Len())
	for i := range idx {
		if !c.IsNull(i) {
			idx[i] = int32(c.GetValueIndex(i))
		}
	}
	return vector.WithNulls(Take(values, idx), vector.Nulls(c)), nil
}

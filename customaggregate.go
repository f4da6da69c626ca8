package sabot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// Custom returns a user-defined aggregate over the non-null values of a column. In is the column's
// type and Out the result type: a number, bool, string, []byte or time.Time. In may also be a string
// for a type such as uuid or an enum, [16]byte for uuid, netip.Prefix for inet and cidr, and
// numeric.Number or float64 for decimal and numeric. The accumulator type Acc may be any type that
// [NewValue] accepts.
//
//	product := sabot.Custom("factor", sabot.Aggregator[float64, float64, float64]{
//		New:    func() float64 { return 1 },
//		Add:    func(acc, v float64) float64 { return acc * v },
//		Result: func(acc float64) float64 { return acc },
//	})
//
// Session windows require Merge, and changelog inputs require Remove. A type mismatch is an error
// at job start. Custom aggregates are not available in job files.
func Custom[In, Acc, Out any](column string, agg Aggregator[In, Acc, Out]) (a Agg) {
	f := &customAggregate[In, Acc, Out]{agg: agg}
	a = Agg{Func: plan.CustomAgg, Column: column, Impl: f}
	defer func() {
		switch bad := recover().(type) {
		case nil:
		case setupError:
			f.err = errors.New(bad.text)
		default:
			panic(bad)
		}
	}()
	if agg.Add == nil || agg.Result == nil {
		panic(setupError{"the aggregator needs Add and Result"})
	}
	if agg.New == nil {
		f.agg.New = func() (a Acc) { return a }
	}
	f.in, f.acc, f.out = conversionOf[In]("In"), conversionOf[Acc]("Acc"), conversionOf[Out]("Out")
	in := reflect.TypeFor[In]()
	if (structs.TypeOf(in) == nil && !structs.Fits(types.UUID, in)) || f.out.layout != "" {
		panic(setupError{"In and Out must be column types: only Acc may be a struct"})
	}
	a.Shape, a.Layout = f.acc.arrow.String()+" "+f.acc.shape, f.acc.layout
	return a
}

// customAggregate implements udf.AggregateFunc.
type customAggregate[In, Acc, Out any] struct {
	agg Aggregator[In, Acc, Out]
	in  *conversion[In]
	acc *conversion[Acc]
	out *conversion[Out]
	err error // reported by Result at plan time
}

func (f *customAggregate[In, Acc, Out]) Result(in arrow.DataType) (arrow.DataType, error) {
	if f.err != nil {
		return nil, f.err
	}
	if needsConversion[In](in) {
		return f.out.arrow, nil
	}
	want := f.in.arrow.ID()
	bothFloats := arrow.IsFloating(want) && arrow.IsFloating(in.ID())
	same := want == in.ID() || bothFloats || arrow.TypeEqual(structs.TypeOf(reflect.TypeFor[In]()), in)
	if arrow.IsInteger(want) && arrow.IsInteger(in.ID()) { // a narrower In would truncate values
		same = reflect.TypeFor[In]().Bits() >= in.(arrow.FixedWidthDataType).BitWidth()
	}
	if !same || f.in.layout != "" {
		var v In
		return nil, fmt.Errorf("the column has type %s, but the function takes a %T", in, v)
	}
	return f.out.arrow, nil
}

// needsConversion reports whether an In can hold the values of a column, but not as they are stored.
func needsConversion[In any](column arrow.DataType) bool {
	in := reflect.TypeFor[In]()
	if types.IsBigNumeric(column) && in.Kind() == reflect.Float64 {
		return true
	}
	isEncoded := types.IsExtension(column) || types.LayoutOf(column) == types.Decimal
	return (isEncoded || in.Kind() == reflect.Struct) && in != reflect.TypeFor[time.Time]() && structs.Fits(column, in)
}

func (f *customAggregate[In, Acc, Out]) Merges() bool  { return f.agg.Merge != nil }
func (f *customAggregate[In, Acc, Out]) Removes() bool { return f.agg.Remove != nil }

func (f *customAggregate[In, Acc, Out]) Open() udf.AggregateLane {
	own := *f
	own.acc = conversionOf[Acc]("Acc") // lanes must not share the codec's buffers
	return &customLane[In, Acc, Out]{customAggregate: &own}
}

// customLane implements udf.AggregateLane.
type customLane[In, Acc, Out any] struct {
	*customAggregate[In, Acc, Out]
	column   vector.Vector
	converts bool // see needsConversion
}

func (l *customLane[In, Acc, Out]) Reset(column arrow.Array) {
	l.column.Reset(column)
	l.converts = needsConversion[In](l.column.Type)
}

func (l *customLane[In, Acc, Out]) converted(row int) (v In) {
	x := l.column.Value(row)
	x.Bytes = strings.Clone(x.Bytes) // the function may keep it
	structs.Set(reflect.ValueOf(&v).Elem(), l.column.Type, x.Physical(l.column.Layout))
	return v
}

func (l *customLane[In, Acc, Out]) value(row int) In {
	switch c := l.in; {
	case l.converts:
		return l.converted(row)
	case c.fromInt != nil:
		return c.fromInt(l.column.Ints[row])
	case c.fromFloat != nil:
		return c.fromFloat(l.column.Floats[row])
	case c.fromBool != nil:
		return c.fromBool(l.column.Bools[row])
	case c.fromString != nil:
		return c.fromString(l.column.String(row))
	}
	return l.in.fromBytes(l.column.Bytes(row))
}

func (l *customLane[In, Acc, Out]) New() any { return l.agg.New() }

func (l *customLane[In, Acc, Out]) Add(acc any, row int) any {
	return l.agg.Add(acc.(Acc), l.value(row))
}

func (l *customLane[In, Acc, Out]) Remove(acc any, row int) any {
	return l.agg.Remove(acc.(Acc), l.value(row))
}

func (l *customLane[In, Acc, Out]) Merge(a, b any) any { return l.agg.Merge(a.(Acc), b.(Acc)) }

func (l *customLane[In, Acc, Out]) Append(dst []byte, acc any) []byte {
	v, c := acc.(Acc), l.acc
	switch {
	case c.toInt != nil:
		return binary.LittleEndian.AppendUint64(dst, uint64(c.toInt(v)))
	case c.toFloat != nil:
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(c.toFloat(v)))
	case c.toBool != nil && c.toBool(v):
		return append(dst, 1)
	case c.toBool != nil:
		return append(dst, 0)
	case c.toString != nil:
		return append(dst, c.toString(v)...)
	}
	return append(dst, c.toBytes(v)...)
}

func (l *customLane[In, Acc, Out]) Decode(text string) any {
	b, c := []byte(text), l.acc
	switch {
	case c.toInt != nil:
		return c.fromInt(int64(binary.LittleEndian.Uint64(b)))
	case c.toFloat != nil:
		return c.fromFloat(math.Float64frombits(binary.LittleEndian.Uint64(b)))
	case c.toBool != nil:
		return c.fromBool(b[0] == 1)
	case c.toString != nil:
		return c.fromString(text)
	}
	return c.fromBytes(b)
}

func (l *customLane[In, Acc, Out]) AppendResult(acc any, to udf.ResultColumn) {
	v, c := l.agg.Result(acc.(Acc)), l.out
	switch {
	case c.toInt != nil:
		to.Int(c.toInt(v))
	case c.toFloat != nil:
		to.Float(c.toFloat(v))
	case c.toBool != nil:
		to.Bool(c.toBool(v))
	case c.toString != nil:
		to.Bytes([]byte(c.toString(v)))
	default:
		to.Bytes(c.toBytes(v))
	}
}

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

// Aggregate computes running aggregates per key, like GROUP BY in SQL. The output has the key
// columns followed by the aggregates. It is a changelog: when a key's result changes, the old row
// is retracted and the new row is inserted. Updates are batched per checkpoint.
//
// The input may itself be a changelog. If all rows of a key are retracted, its result and state are
// removed. The name identifies the operator's state across restarts.
func (k *Keyed) Aggregate(name string, aggs ...Agg) *Stream { return k.aggregate(name, aggs, false) }

// Distinct emits each key once, like SELECT DISTINCT in SQL. The output has the key columns. If the
// input is a changelog, a key is retracted with its last row. Otherwise the output is append-only.
// The name identifies the operator's state.
func (k *Keyed) Distinct(name string) *Stream {
	out, n := k.input().then(plan.KindAggregate, name, nil)
	out.job().requireName(n, "Distinct")
	n.Aggregate = &plan.AggregateSpec{}
	return out
}

func (k *Keyed) aggregate(name string, aggs []Agg, global bool) *Stream {
	out, n := k.input().then(plan.KindAggregate, name, nil)
	list := out.job().aggregates(n, name, aggs)
	n.Aggregate = &plan.AggregateSpec{Aggs: list.Calls, Global: global}
	return out.results(list)
}

// aggregates validates and splits a node's aggregates.
func (j *Job) aggregates(n *plan.Node, name string, aggs []Agg) *plan.AggregateList {
	j.requireName(n, "Aggregate")
	list := plan.SplitAggregates(aggs)
	for _, err := range list.Check(name) {
		j.problem(n.At, "%v", err)
	}
	return list
}

// results adds the projection that computes expressions from aggregates, if the operator of s needs one. The
// columns in last stay behind the results.
func (s *Stream) results(list *plan.AggregateList, last ...Expr) *Stream {
	projection, isNeeded := list.Projection(last...)
	if !isNeeded {
		return s
	}
	out := s.step(projection)
	out.endsOperator(s.Late)
	return out
}

// Agg is a call of an aggregate function. Use As to name its output column, and Where to filter its
// input rows, like FILTER in SQL.
type Agg = plan.Agg

// Compute returns a result column that is an expression over aggregates. It must be named with As.
//
//	sabot.Compute(sabot.Sum("cents").Expr().Div(sabot.Sum("quantity").Expr())).As("mean")
//
// The expression may also read the key, the window bounds and, in [Keyed.Over], the current row.
// Equal aggregates are computed once. If the expression fails, as in a division by zero, a final
// result becomes a dead letter. A result that may still change is null for as long as it fails.
func Compute(e Expr) Agg { return Agg{Result: &e, Name: e.Name} }

// Count counts rows.
func Count() Agg { return Agg{Func: plan.CountAgg} }

// CountOf counts the rows in which the column is not null.
func CountOf(column string) Agg { return Agg{Func: plan.CountAgg, Column: column} }

// CountDistinct counts the distinct non-null values of the column exactly. See also
// [ApproxDistinct].
func CountDistinct(column string) Agg {
	return Agg{Func: plan.CountAgg, Column: column, Distinct: true}
}

// SumDistinct returns the sum of the distinct values of the column.
func SumDistinct(column string) Agg { return Agg{Func: plan.SumAgg, Column: column, Distinct: true} }

// Sum returns the sum of the column: int64 for integers, and float64 for floats. The sum of a
// decimal(p, s) is a decimal(p+19, s) if that has at most 38 digits. Other exact sums are numeric.
//
// A row that makes an int64 sum overflow becomes a dead letter. Over a changelog or distinct
// values, the group has no result while its sum is out of range. Set the field Exact of an
// aggregate to get the wider types of SQL.
func Sum(column string) Agg { return Agg{Func: plan.SumAgg, Column: column} }

// Min returns the smallest value of the column.
func Min(column string) Agg { return Agg{Func: plan.MinAgg, Column: column} }

// Max returns the largest value of the column.
func Max(column string) Agg { return Agg{Func: plan.MaxAgg, Column: column} }

// Avg returns the mean of the column: numeric for a numeric column, and otherwise float64.
func Avg(column string) Agg { return Agg{Func: plan.AvgAgg, Column: column} }

// StdDev returns the sample standard deviation of the column with the type of [Avg], or null for
// a single value.
func StdDev(column string) Agg { return Agg{Func: plan.StdDevAgg, Column: column} }

// First returns the column's value at the earliest event time. Rows with equal times are ordered as
// in [Keyed.KeepLast]. In [Keyed.Over], they compare by value, unlike for [FirstValue].
func First(column string) Agg { return Agg{Func: plan.FirstAgg, Column: column} }

// Last returns the column's value at the latest event time. Ties are broken as for [First].
func Last(column string) Agg { return Agg{Func: plan.LastAgg, Column: column} }

// ArgMin returns the value of column in the row where by is smallest. Ties go to the smallest
// value. Rows in which either column is null are ignored.
func ArgMin(column, by string) Agg { return Agg{Func: plan.ArgMinAgg, Column: column, By: by} }

// ArgMax returns the value of column in the row where by is largest. Ties go to the largest value.
// Rows in which either column is null are ignored.
func ArgMax(column, by string) Agg { return Agg{Func: plan.ArgMaxAgg, Column: column, By: by} }

// Collect returns the column's values as a JSON array, sorted by event time and then by value.
func Collect(column string) Agg { return Agg{Func: plan.CollectAgg, Column: column} }

// ApproxDistinct estimates the number of distinct values with an HLL sketch. The error is about 1%,
// and each result needs at most 16 KiB of state.
func ApproxDistinct(column string) Agg { return Agg{Func: plan.ApproxDistinctAgg, Column: column} }

// Quantile estimates the q-quantile of the column with DDSketch, within a relative error of 1%. q
// must be between 0 and 1; 0.5 is the median. NaN values are ignored.
func Quantile(column string, q float64) Agg {
	return Agg{Func: plan.QuantileAgg, Column: column, Quantile: q}
}

// StdDevPop returns the population standard deviation of the column, with the type of [Avg].
func StdDevPop(column string) Agg { return Agg{Func: plan.StdDevPopAgg, Column: column} }

// VarSamp returns the sample variance of the column with the type of [Avg], or null for a single value.
func VarSamp(column string) Agg { return Agg{Func: plan.VarSampAgg, Column: column} }

// VarPop returns the population variance of the column, with the type of [Avg].
func VarPop(column string) Agg { return Agg{Func: plan.VarPopAgg, Column: column} }

// BoolAnd reports whether all non-null values of a bool column are true.
func BoolAnd(column string) Agg { return Agg{Func: plan.BoolAndAgg, Column: column} }

// BoolOr reports whether any value of a bool column is true.
func BoolOr(column string) Agg { return Agg{Func: plan.BoolOrAgg, Column: column} }

// PercentileCont returns the exact q-quantile of a numeric column as float64, interpolating between
// neighboring values. Unlike [Quantile], it keeps all values, and accepts a changelog.
func PercentileCont(column string, q float64) Agg {
	return Agg{Func: plan.PercentileContAgg, Column: column, Quantile: q}
}

// PercentileDisc returns the smallest value of the column that a fraction q of the values do not
// exceed. It keeps all values.
func PercentileDisc(column string, q float64) Agg {
	return Agg{Func: plan.PercentileDiscAgg, Column: column, Quantile: q}
}

// ArrayAgg returns the column's values as a list, including nulls. They are sorted by the given
// order, then by event time and value. In [Keyed.Over], the default is the order of the frame. Set
// Distinct in the result to remove duplicates.
func ArrayAgg(column string, by ...Order) Agg {
	a := Agg{Func: plan.ArrayAgg, Column: column}
	for _, o := range by {
		a.OrderBy = append(a.OrderBy, plan.Order(o))
	}
	return a
}

// JSONAgg is like ArrayAgg, but returns a column of type jsonb.
func JSONAgg(column string, by ...Order) Agg {
	a := ArrayAgg(column, by...)
	a.Func, a.OfList = plan.JSONAgg, "to_jsonb"
	return a
}

// StringAgg joins the column's non-null values with a separator, in the order of [ArrayAgg].
func StringAgg(column, separator string, by ...Order) Agg {
	a := ArrayAgg(column, by...)
	a.Func, a.OfList, a.Separator = plan.StringAgg, "string_from_elements", separator
	return a
}

// Aggregate is [Keyed.Aggregate] over the whole stream. The result is a single, updating row. As in
// SQL, the row exists even for empty input: counts are then 0, and sums are null.
func (s *Stream) Aggregate(name string, aggs ...Agg) *Stream {
	keyed := s.globalInputs(aggs).KeyBy(plan.GlobalKey)
	return keyed.aggregate(name, aggs, true).Select(plan.SplitAggregates(aggs).Columns()...).Label(name)
}

// Top is [Keyed.Top] over the whole stream. It runs on a single lane.
func (s *Stream) Top(name string, n int, options ...TopOption) *Stream {
	return s.global().Top(name, n, options...).Drop(plan.GlobalKey).Label(name)
}

// Over is [Keyed.Over] over the whole stream. It runs on a single lane.
func (s *Stream) Over(name string, f Frame, aggs ...Agg) *Stream {
	keyed := s.global().Over(name, f, aggs...)
	out := keyed.Drop(plan.GlobalKey)
	out.endsOperator(func() *Stream { return keyed.Late().Drop(plan.GlobalKey) })
	return out
}

func (s *Stream) global() *Keyed { return s.Add(Lit(0).As(plan.GlobalKey)).KeyBy(plan.GlobalKey) }

// Window is [Keyed.Window] over the whole stream.
func (s *Stream) Window(w Window) *Windowed { return &Windowed{w: w, global: s} }

func (w *Windowed) aggregateGlobal(name string, aggs []Agg) *Aggregated {
	inputs := w.global.globalInputs(aggs)
	out := inputs.KeyBy(plan.GlobalKey).Window(w.w).Aggregate(name, aggs...)
	columns := []Expr{Col("window_start"), Col("window_end")}
	columns = append(columns, plan.SplitAggregates(aggs).Columns()...)
	if w.w.spec.Lateness > 0 {
		columns = append(columns, Col("pane"))
	}
	results := out.Select(columns...)
	results.endsOperator(func() *Stream {
		inputs.node().Others = &plan.OthersSpec{} // late rows keep all their columns
		return out.Late().Drop(plan.GlobalKey)
	})
	return &Aggregated{results}
}

// globalInputs projects the aggregates' input columns and plan.GlobalKey.
func (s *Stream) globalInputs(aggs []Agg) *Stream {
	return s.Select(plan.SplitAggregates(aggs).GlobalInputs()...)
}

// Mode returns the most frequent value of the column. Ties go to the smallest value. It keeps all
// values.
func Mode(column string) Agg { return Agg{Func: plan.ModeAgg, Column: column} }

// BitAnd returns the bits that are set in all values of an integer column.
func BitAnd(column string) Agg { return Agg{Func: plan.BitAndAgg, Column: column} }

// BitOr returns the bits that are set in any value of an integer column.
func BitOr(column string) Agg { return Agg{Func: plan.BitOrAgg, Column: column} }

// BitXor returns the bits that are set in an odd number of the values of an integer column.
func BitXor(column string) Agg { return Agg{Func: plan.BitXorAgg, Column: column} }

// Corr returns the correlation coefficient of two numeric columns as float64. Like the other
// statistics of pairs, it ignores rows in which either column is null.
func Corr(y, x string) Agg { return Agg{Func: plan.CorrAgg, Column: y, By: x} }

// CovarPop returns the population covariance; see [Corr].
func CovarPop(y, x string) Agg { return Agg{Func: plan.CovarPopAgg, Column: y, By: x} }

// CovarSamp returns the sample covariance; see [Corr].
func CovarSamp(y, x string) Agg { return Agg{Func: plan.CovarSampAgg, Column: y, By: x} }

// RegrSlope returns the slope of the least-squares line; see [Corr].
func RegrSlope(y, x string) Agg { return Agg{Func: plan.RegrSlopeAgg, Column: y, By: x} }

// RegrIntercept returns the y-intercept of the least-squares line; see [Corr].
func RegrIntercept(y, x string) Agg { return Agg{Func: plan.RegrInterceptAgg, Column: y, By: x} }

// RegrR2 returns the square of the correlation coefficient; see [Corr].
func RegrR2(y, x string) Agg { return Agg{Func: plan.RegrR2Agg, Column: y, By: x} }

// RegrCount returns the number of rows in which neither column is null; see [Corr].
func RegrCount(y, x string) Agg { return Agg{Func: plan.RegrCountAgg, Column: y, By: x} }

// RegrAvgX returns the mean of x; see [Corr].
func RegrAvgX(y, x string) Agg { return Agg{Func: plan.RegrAvgXAgg, Column: y, By: x} }

// RegrAvgY returns the mean of y; see [Corr].
func RegrAvgY(y, x string) Agg { return Agg{Func: plan.RegrAvgYAgg, Column: y, By: x} }

// RegrSXX returns the sum of the squared deviations of x from its mean; see [Corr].
func RegrSXX(y, x string) Agg { return Agg{Func: plan.RegrSXXAgg, Column: y, By: x} }

// RegrSYY returns the sum of the squared deviations of y from its mean; see [Corr].
func RegrSYY(y, x string) Agg { return Agg{Func: plan.RegrSYYAgg, Column: y, By: x} }

// RegrSXY returns the sum of the products of the deviations of x and y; see [Corr].
func RegrSXY(y, x string) Agg { return Agg{Func: plan.RegrSXYAgg, Column: y, By: x} }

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
// at job start.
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

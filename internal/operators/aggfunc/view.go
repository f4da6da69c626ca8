package aggfunc

import (
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/plan"
)

// groupRows shows the results of an aggregation without windows.
type groupRows struct {
	aggs Reader
	rows int // column
}

// ViewGroups returns the view of an aggregation without windows.
func ViewGroups(t *operator.StoredTable, aggs []plan.Agg) (*operator.View, error) {
	k := groupRows{rows: t.ColumnIndex(RowsColumn)}
	var err error
	if k.aggs, err = NewReader(t, aggs); err != nil {
		return nil, err
	}
	if k.rows < 0 {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("the column %q of table %q is missing", RowsColumn, t.Name))
	}
	return &operator.View{Values: k.aggs.Fields(), Rows: k}, nil
}

// ExpiredBefore implements RowView.
func (k groupRows) ExpiredBefore(operator.Instant) base.Time { return base.NoTime }

// Suffix implements RowView.
func (k groupRows) Suffix(any) []byte { return nil }

// Live implements RowView.
func (k groupRows) Live(_ []byte, rows *segment.Rows, i int, _ operator.Instant) bool {
	return rows.Cols[k.rows].Ints[i] > 0
}

// Show implements RowView.
func (k groupRows) Show(b *batch.Builder, col int, _ []byte, rows *segment.Rows, i int, _ operator.Instant) error {
	k.aggs.Show(b, col, rows, i)
	return nil
}

// shownAggregate is an aggregate function with the columns of its accumulators.
type shownAggregate struct {
	name          string
	counts        bool       // the result is never null
	object        *objectAgg // nil unless the accumulator is a Go value
	fn            plan.AggFunc
	typ           arrow.DataType  // of the result
	first, second int             // columns
	lower         int             // column with the lower half of a decimal, whose upper half is first; 0 for other types
	scale         int32           // of the decimal
	special       int             // column with the number of NaN and the infinities; 0: they are in the sum
	ranked        *rowkey.Decoder // of the best value, if it is encoded
	fields        int             // that it has
	shape         string          // of a custom accumulator that is stored as bytes
}

// Reader is the aggregates of an operator.
type Reader []shownAggregate

// NewReader finds the accumulators of all aggregates.
func NewReader(t *operator.StoredTable, specs []plan.Agg) (Reader, error) {
	all := make(Reader, len(specs))
	for i, spec := range specs {
		var err error
		if all[i], err = readAggregate(t, i, spec); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Fields returns the columns of the results.
func (all Reader) Fields() []arrow.Field {
	out := make([]arrow.Field, len(all))
	for i, a := range all {
		out[i] = operator.Shaped(a.name, a.typ, a.shape)
		out[i].Nullable = !a.counts
	}
	return out
}

// Show appends the current results, from column col on.
func (all Reader) Show(b *batch.Builder, col int, rows *segment.Rows, i int) {
	for j := range all {
		all[j].show(b, col+j, rows, i)
	}
}

// readAggregate finds the accumulators of aggregate i. Their columns are called "<i>.<name>".
func readAggregate(t *operator.StoredTable, i int, spec plan.Agg) (a shownAggregate, err error) {
	at := func(name string) int {
		c := t.ColumnIndex(fmt.Sprintf("%d.%s", i, name))
		if c < 0 && err == nil {
			err = base.WithKind(base.Corrupt,
				fmt.Errorf("column \"%d.%s\" of aggregate %q is missing", i, name, spec.Name))
		}
		return c
	}
	a.name, a.fn, a.counts = spec.Name, spec.Func, spec.Counts()
	if a.object, a.typ, err = readObject(t, i, spec); a.object != nil || err != nil {
		a.first = t.ColumnIndex(fmt.Sprintf("%d.%s", i, a.object.accumulators()[0].Name))
		return a, err
	}
	if c := t.ColumnIndex(fmt.Sprintf("%d.upper", i)); c >= 0 {
		a.first, a.lower = c, at("lower")
		if spec.Func == plan.SumAgg || spec.Func == plan.AvgAgg {
			a.second = at("n")
		}
		in, bad := types.FromArrowName(t.Columns[c].Aggregate.GetType())
		of, ok := in.(*arrow.Decimal128Type)
		if err = errors.Join(err, bad); err != nil || !ok {
			return a, err
		}
		a.typ, a.scale = in, of.Scale
		switch spec.Func {
		case plan.SumAgg:
			a.typ = decimal.Computed(of.Scale)
		case plan.AvgAgg:
			a.typ = arrow.PrimitiveTypes.Float64
		}
		return a, err
	}
	switch spec.Func {
	case plan.CustomAgg:
		if a.first = at(objectColumn); err == nil {
			err = a.custom(spec)
		}
	case plan.CountAgg:
		a.first, a.typ = at("n"), arrow.PrimitiveTypes.Int64
	case plan.SumAgg, plan.AvgAgg:
		a.first, a.second = at("sum"), at("n")
		a.special = max(0, t.ColumnIndex(fmt.Sprintf("%d.%s", i, specialFloats[0])))
		if a.typ = arrow.PrimitiveTypes.Float64; err == nil && spec.Func == plan.SumAgg {
			a.typ = t.Schema[a.first].Type
		}
	case plan.StdDevAgg:
		a.first, a.second, a.special, a.typ = at("squares"), at("n"), at("special"), arrow.PrimitiveTypes.Float64
	case plan.ArgMinAgg, plan.ArgMaxAgg:
		if c := at("best"); err == nil {
			err = readRanked(t, &a, c)
		}
	default: // the result has the type of the input
		if c := t.ColumnIndex(fmt.Sprintf("%d.best", i)); c >= 0 { // of a changelog
			err = readRanked(t, &a, c)
			break
		}
		if a.first = at("value"); err == nil {
			a.typ, err = types.FromArrowName(t.Columns[a.first].Aggregate.GetType())
		}
	}
	return a, err
}

// show appends the current result.
func (a *shownAggregate) show(b *batch.Builder, col int, rows *segment.Rows, i int) {
	first := &rows.Cols[a.first]
	if a.object != nil {
		text := string(first.Bytes[first.Offsets[i]:first.Offsets[i+1]])
		a.object.f.Result(a.object.f.Decode(text), b, col)
		return
	}
	if a.ranked != nil {
		a.showRanked(b, col, first, i)
		return
	}
	if a.lower > 0 {
		a.showDecimal(b, col, rows, i)
		return
	}
	switch a.fn {
	case plan.CustomAgg:
		a.showCustom(b, col, first.Bytes[first.Offsets[i]:first.Offsets[i+1]])
		return
	case plan.CountAgg:
		b.AppendInt(col, first.Ints[i])
		return
	case plan.StdDevAgg:
		showDeviation(first.Floats[i], rows.Cols[a.second].Ints[i], rows.Cols[a.special].Ints[i], b, col)
		return
	case plan.SumAgg, plan.AvgAgg:
		n := rows.Cols[a.second].Ints[i]
		switch {
		case n == 0:
			b.AppendNull(col)
		case first.Floats != nil:
			b.AppendFloat(col, a.floatSum(rows, i, n))
		case a.fn == plan.SumAgg:
			b.AppendInt(col, first.Ints[i])
		default:
			b.AppendFloat(col, float64(first.Ints[i])/float64(n))
		}
		return
	}
	if a.typ.ID() == arrow.BOOL && !operator.IsNull(first, i) {
		b.AppendBool(col, first.Ints[i] != 0)
		return
	}
	operator.ShowValue(b, col, first, i)
}

// floatSum returns the sum or mean of n floats.
func (a *shownAggregate) floatSum(rows *segment.Rows, i int, n int64) float64 {
	sum := rows.Cols[a.first].Floats[i]
	if c := a.special; c > 0 {
		sum = withSpecials(sum, rows.Cols[c].Ints[i], rows.Cols[c+1].Ints[i], rows.Cols[c+2].Ints[i])
	}
	if a.fn == plan.AvgAgg {
		return sum / float64(n)
	}
	return sum
}

func (a *shownAggregate) showDecimal(b *batch.Builder, col int, rows *segment.Rows, i int) {
	first := &rows.Cols[a.first]
	n := int64(1)
	if a.second > 0 {
		n = rows.Cols[a.second].Ints[i]
	}
	if operator.IsNull(first, i) || n == 0 {
		b.AppendNull(col)
		return
	}
	v := decimal128.New(first.Ints[i], uint64(rows.Cols[a.lower].Ints[i]))
	if a.fn == plan.AvgAgg {
		b.AppendFloat(col, decimal.Float(v, a.scale)/float64(n))
		return
	}
	b.AppendDecimal(col, v)
}

// readRanked prepares an aggregate whose best value is encoded in a column.
func readRanked(t *operator.StoredTable, a *shownAggregate, col int) error {
	fields, err := rankedBy(t.Columns[col].Aggregate)
	if err != nil {
		return err
	}
	a.first, a.fields, a.typ = col, len(fields), fields[len(fields)-1].Type
	a.ranked, err = rowkey.NewDecoder(fields)
	return err
}

func (a *shownAggregate) showRanked(b *batch.Builder, col int, best *segment.Column, i int) {
	if operator.IsNull(best, i) {
		b.AppendNull(col)
		return
	}
	code := best.Bytes[best.Offsets[i]:best.Offsets[i+1]]
	if err := a.ranked.AppendTo(code, &operator.KeyFields{Out: b, At: col - a.fields + 1, First: a.fields - 1}); err != nil {
		panic(err) // impossible in a segment with a valid checksum
	}
}

// readObject returns the function of aggregate i and the type of its result, if its accumulators are Go
// values. Otherwise the function is nil.
func readObject(t *operator.StoredTable, i int, spec plan.Agg) (*objectAgg, arrow.DataType, error) {
	for _, name := range []string{objectColumn, timedObjectColumn} {
		c := t.ColumnIndex(fmt.Sprintf("%d.%s", i, name))
		if c < 0 || spec.Func == plan.CustomAgg {
			continue
		}
		typ, err := types.FromArrowName(t.Columns[c].Aggregate.GetType())
		if err != nil {
			return nil, nil, err
		}
		in := arrow.NewSchema([]arrow.Field{{Name: spec.Column, Type: typ, Nullable: true}}, nil)
		spec.Filter = nil
		a, err := NewAggregate(spec, in, Context{InWindow: t.Kind != GroupsTable, Timed: name == timedObjectColumn})
		if err != nil {
			return nil, nil, err
		}
		return a.(*objectAgg), ResultType(spec.Func, typ), nil
	}
	return nil, nil, nil
}

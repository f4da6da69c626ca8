package aggfunc

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Change describes how the aggregates of an operator change in an upgrade.
type Change struct {
	Was, Now []plan.Agg
	From     []int // by aggregate of Now: the aggregate of Was whose state it continues, or -1
}

// Stored returns the aggregates that have accumulators in t.
func Stored(specs []plan.Agg, t *pb.Table) (stored []plan.Agg) {
	for _, a := range specs {
		d := Described(t, len(stored))
		if d.GetFunction() == string(a.Func) && d.GetColumn() == a.Column && d.GetDistinct() == a.Distinct {
			stored = append(stored, a)
		}
	}
	return stored
}

// Described returns the description of aggregate k of a table, or nil.
func Described(t *pb.Table, k int) *pb.Aggregate {
	for _, c := range t.Columns {
		if strings.HasPrefix(c.Name, accumulatorPrefix(k)) {
			return c.Aggregate
		}
	}
	return nil
}

// accumulatorNames returns the names of the mandatory columns of aggregate k, without their prefix.
func accumulatorNames(t *pb.Table, k int) (names []string) {
	for _, c := range t.Columns {
		if name, ok := strings.CutPrefix(c.Name, accumulatorPrefix(k)); ok && !optional(name) {
			names = append(names, name)
		}
	}
	return names
}

// step computes some cells of a converted row.
type step func(in, out []evolve.Cell) error

// Accumulators plans the conversion of the table with the accumulators. New aggregates are empty.
func (c Change) Accumulators(was, now *pb.Table) (_ *evolve.Rewrite, err error) {
	r := &evolve.Rewrite{From: was, To: now}
	if r.Writes, err = operator.FieldsOf(now.Columns); err != nil {
		return nil, err
	}
	// Each column starts as a copy of its counterpart, so Reads begins parallel to Writes.
	for _, f := range r.Writes {
		position, name, _ := strings.Cut(f.Name, ".")
		if k, err := strconv.Atoi(position); err == nil && k < len(c.From) {
			f.Name = accumulatorPrefix(c.From[k]) + name // no column has the position -1
		}
		r.Read(f.Name)
	}
	var steps []step
	for k, from := range c.From {
		if from < 0 {
			continue
		}
		s, err := retype(r, from, k)
		if err != nil {
			return nil, fmt.Errorf("aggregate %q: %w", c.Now[k].Name, err)
		}
		if s != nil {
			steps = append(steps, s)
		}
	}
	r.Convert = func(in evolve.Row, emit func([]byte, []evolve.Cell)) error {
		out := slices.Clone(in.Cells[:len(r.Writes)])
		for _, s := range steps {
			if err := s(in.Cells, out); err != nil {
				return err
			}
		}
		emit(in.Suffix, out)
		return nil
	}
	return r, nil
}

// argumentKeys returns the converter for keys that consist of an aggregate's arguments.
func argumentKeys(was, now *pb.Aggregate, timed bool) (*evolve.Keys, error) {
	from, errFrom := storedArguments(was)
	to, errTo := storedArguments(now)
	if err := cmp.Or(errFrom, errTo); err != nil {
		return nil, err
	}
	keys, err := evolve.NewKeys(rowstore.KeyFields(timed, from...), rowstore.KeyFields(timed, to...))
	if err != nil || keys.Unchanged {
		return keys, err
	}
	f := plan.AggFunc(now.Function)
	distinct := now.Distinct && functions[f].distinct
	if distinct && (dependsOnSpelling(f, from[len(from)-1].Type) || dependsOnSpelling(f, to[len(to)-1].Type)) {
		return nil, fmt.Errorf("its distinct values of type %s cannot be converted to %s",
			types.NameOfStored(was.Type), types.NameOfStored(now.Type))
	}
	keys.Verbatim = !distinct && !functions[f].equates
	return keys, nil
}

// retype returns the step that converts aggregate from to the argument types of aggregate k. It
// returns nil if copying the accumulators is enough.
func retype(r *evolve.Rewrite, from, k int) (step, error) {
	was, now := Described(r.From, from), Described(r.To, k)
	old, names, f := accumulatorNames(r.From, from), accumulatorNames(r.To, k), plan.AggFunc(now.Function)
	at := slices.IndexFunc(r.Writes, func(f arrow.Field) bool { return f.Name == accumulatorPrefix(k)+names[0] })
	keys, err := argumentKeys(was, now, names[0] == timedObjectColumn || functions[f].byTime)
	alike := slices.Equal(old, names)
	holdsFloats := names[0] == stddevColumn || f == plan.QuantileAgg || IsPaired(f)
	isBitwise := f == plan.BitAndAgg || f == plan.BitOrAgg || f == plan.BitXorAgg
	// A sum of the same column has other accumulators if a job moves between Go and a job file.
	resumes := (f == plan.SumAgg || f == plan.AvgAgg) && slices.Contains(old, "upper") != slices.Contains(names, "upper")
	switch {
	case alike && (names[0] == "n" || holdsFloats): // independent of the type
		return nil, nil
	case err != nil:
		return nil, err
	case f == plan.ArrayAgg && was.Condition != now.Condition: // includes the types of the sort keys
	case alike && keys.Unchanged:
		return nil, nil
	case keys.Unchanged && !resumes, f == plan.ArrayAgg || f == plan.CustomAgg || isBitwise:
	case f == plan.SumAgg && slices.Contains(names, scaleColumn):
		if s := retypeToNumeric(r, from, k, at); s != nil {
			return s, nil
		}
	case f == plan.SumAgg && slices.Contains(old, scaleColumn) && numberType(r.To, k) != nil:
		return retypeFromNumeric(r, from, at, numberType(r.To, k)), nil
	case f == plan.ApproxDistinctAgg: // the sketch holds hashes of keys
		if !keys.Rehashed {
			return nil, nil
		}
	case alike && names[0] == fingerColumn:
		return retypeFinger(keys, at), nil
	case alike && names[0] == modeColumn:
		return retypeKeys(keys, at, false), nil
	case alike && len(names) == 1:
		return retypeKeys(keys, at, names[0] != "best"), nil
	case len(old) > 1 && len(names) > 1:
		if s := retypeNumber(r, from, at, numberType(r.To, k)); s != nil {
			return s, nil
		}
	}
	return nil, fmt.Errorf("its state for %s cannot be converted to its new form for %s",
		types.NameOfStored(was.Type), types.NameOfStored(now.Type))
}

// retypeKeys converts an accumulator that is one key, or a valueList of keys.
func retypeKeys(keys *evolve.Keys, at int, list bool) step {
	return func(in, out []evolve.Cell) error {
		if in[at].Null {
			return nil
		}
		if !list {
			key, err := keys.Append(nil, []byte(in[at].Bytes))
			out[at] = evolve.Bytes(key)
			return err
		}
		l := decodeQueue(in[at].Bytes)
		for i, v := range l.values {
			key, err := keys.Append(nil, []byte(v))
			if err != nil {
				return err
			}
			l.values[i] = string(key)
		}
		out[at] = evolve.Bytes(l.Append(nil))
		return nil
	}
}

// retypeFinger converts the accumulators of a groupPercentile.
func retypeFinger(keys *evolve.Keys, at int) step {
	low, high := retypeKeys(keys, at+lowNeighbor, false), retypeKeys(keys, at+highNeighbor, false)
	return func(in, out []evolve.Cell) error {
		out[at+valuesBelow] = evolve.Null // 1.0 precedes 1.00, but not once both are integers
		return cmp.Or(low(in, out), high(in, out))
	}
}

// numberType returns the type of the number in the leading accumulators of a sum or an extreme, or
// nil for any other aggregate.
func numberType(t *pb.Table, k int) arrow.DataType {
	a, names := Described(t, k), accumulatorNames(t, k)
	arg, err := types.FromArrowName(a.Type)
	switch {
	case err != nil || slices.Contains(names, scaleColumn):
		return nil
	case slices.Contains(names, "at"):
		return arg
	case names[0] == "sum":
		return sumType(arg)
	case names[0] == "upper":
		return decimal.Computed(types.Scale(arg))
	}
	return nil
}

// retypeNumber converts a sum or an extreme to the type now, or returns nil for any other aggregate.
func retypeNumber(r *evolve.Rewrite, from, at int, now arrow.DataType) step {
	was := numberType(r.From, from)
	if was == nil || now == nil {
		return nil
	}
	names := accumulatorNames(r.From, from)
	first, second := r.Read(accumulatorPrefix(from)+names[0]), r.Read(accumulatorPrefix(from)+names[1])
	wraps := r.Read(accumulatorPrefix(from) + wrapsColumn)
	return func(in, out []evolve.Cell) (err error) {
		v := in[first]
		if !in[wraps].Null {
			return &evolve.LossError{Reason: "a stored sum has overflowed"}
		}
		if types.LayoutOf(was) == types.Decimal {
			v = evolve.JoinDecimal(v, in[second])
		}
		out[at], err = evolve.Convert(v, was, now)
		if types.LayoutOf(now) == types.Decimal {
			out[at], out[at+1] = evolve.SplitDecimal(out[at])
		}
		return err
	}
}

// retypeToNumeric converts a sum of integers or decimals to a numericSum. It returns nil for other sums.
func retypeToNumeric(r *evolve.Rewrite, from, k, at int) step {
	was := numberType(r.From, from)
	now, err := types.FromArrowName(Described(r.To, k).Type)
	if was == nil || err != nil || !types.IsExact(was) {
		return nil
	}
	// The values keep their scale, unless the new type declares one.
	scale, limit := types.Scale(was), types.MaxScale(now)
	if limit != types.AnyScale && limit < scale {
		return nil
	}
	if types.Precision(now) > 0 {
		scale = limit
	}
	convert := retypeNumber(r, from, at, decimal.Computed(scale))
	scales := slices.Index(accumulatorNames(r.To, k), scalesColumn)
	return func(in, out []evolve.Cell) error {
		out[at+totalScale] = evolve.Int(int64(scale))
		if scales >= 0 {
			var counts scaleCounts
			counts.add(scale, out[at+valueCount].Int)
			out[at+scales] = evolve.Bytes(counts.Append(nil))
		}
		return convert(in, out)
	}
}

// retypeFromNumeric converts a numericSum to a sum of the type now.
func retypeFromNumeric(r *evolve.Rewrite, from, at int, now arrow.DataType) step {
	var old []int
	for _, name := range accumulatorNames(r.From, from) {
		old = append(old, r.Read(accumulatorPrefix(from)+name))
	}
	return func(in, out []evolve.Cell) (err error) {
		isSpecial := slices.ContainsFunc(old[nanCount:belowCount+1], func(c int) bool { return in[c].Int != 0 })
		if isSpecial || in[old[totalExcess]].Bytes != "" {
			return &evolve.LossError{Reason: "a stored sum is out of range for its new type"}
		}
		sum, scale := evolve.JoinDecimal(in[old[0]], in[old[1]]), int32(in[old[totalScale]].Int)
		out[at], err = evolve.Convert(evolve.Bytes(numeric.EncodeDecimal(nil, sum.Decimal, scale)), types.Numeric, now)
		if types.LayoutOf(now) == types.Decimal {
			out[at], out[at+1] = evolve.SplitDecimal(out[at])
		}
		return err
	}
}

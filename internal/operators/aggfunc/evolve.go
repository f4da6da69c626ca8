package aggfunc

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/plan"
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
	return evolve.NewKeys(rowstore.KeyFields(timed, from...), rowstore.KeyFields(timed, to...))
}

// retype returns the step that converts aggregate from to the argument types of aggregate k. It
// returns nil if copying the accumulators is enough.
func retype(r *evolve.Rewrite, from, k int) (step, error) {
	was, now := Described(r.From, from), Described(r.To, k)
	old, names, f := accumulatorNames(r.From, from), accumulatorNames(r.To, k), plan.AggFunc(now.Function)
	at := slices.IndexFunc(r.Writes, func(f arrow.Field) bool { return f.Name == accumulatorPrefix(k)+names[0] })
	keys, err := argumentKeys(was, now, names[0] == timedObjectColumn || functions[f].byTime)
	alike := slices.Equal(old, names)
	switch {
	case alike && (names[0] == "n" || names[0] == "mean" || f == plan.QuantileAgg): // independent of the type
		return nil, nil
	case err != nil:
		return nil, err
	case f == plan.ArrayAgg && was.Condition != now.Condition: // includes the types of the sort keys
	case alike && keys.Unchanged:
		return nil, nil
	case keys.Unchanged || f == plan.ArrayAgg || f == plan.CustomAgg:
	case functions[f].rounds && len(names) == 1: // the moments of a decimalStdDev depend on the scale
	case f == plan.ApproxDistinctAgg: // the sketch holds hashes of keys
		if !keys.Rehashed {
			return nil, nil
		}
	case alike && len(names) == 1:
		return retypeKeys(keys, at, names[0] != "best"), nil
	case len(old) > 1 && len(names) > 1:
		if s := retypeNumber(r, from, k, at); s != nil {
			return s, nil
		}
	}
	return nil, fmt.Errorf("its state for %s cannot be converted to its new form for %s", was.Type, now.Type)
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

// numberType returns the type of the number in the leading accumulators of a sum or an extreme, or
// nil for any other aggregate.
func numberType(t *pb.Table, k int) arrow.DataType {
	a, names := Described(t, k), accumulatorNames(t, k)
	arg, err := types.FromArrowName(a.Type)
	switch {
	case err != nil:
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

// retypeNumber converts a sum or an extreme, or returns nil for any other aggregate.
func retypeNumber(r *evolve.Rewrite, from, k, at int) step {
	was, now := numberType(r.From, from), numberType(r.To, k)
	if was == nil || now == nil {
		return nil
	}
	names := accumulatorNames(r.From, from)
	first, second := r.Read(accumulatorPrefix(from)+names[0]), r.Read(accumulatorPrefix(from)+names[1])
	// A wideSum extends its sign into one more word, unless it has overflowed.
	carry, newCarry := r.Read(accumulatorPrefix(from)+"carry"), slices.Index(accumulatorNames(r.To, k), "carry")
	wraps := r.Read(accumulatorPrefix(from) + wrapsColumn)
	return func(in, out []evolve.Cell) (err error) {
		v := in[first]
		if !in[wraps].Null || (!in[carry].Null && in[carry].Int != v.Int>>63) {
			return &evolve.LossError{Reason: "a stored sum has overflowed"}
		}
		if types.LayoutOf(was) == types.Decimal {
			v = evolve.JoinDecimal(v, in[second])
		}
		out[at], err = evolve.Convert(v, was, now)
		if types.LayoutOf(now) == types.Decimal {
			out[at], out[at+1] = evolve.SplitDecimal(out[at])
		}
		if newCarry >= 0 {
			out[at+newCarry] = evolve.Int(out[at].Int >> 63)
		}
		return err
	}
}

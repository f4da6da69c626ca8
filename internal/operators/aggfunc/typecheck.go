package aggfunc

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// ResultFields type-checks aggs. It returns their result columns, the input columns that they read,
// and all errors joined.
func ResultFields(aggs []plan.Agg, rows operator.RowType) (fields []arrow.Field, reads []string, err error) {
	var bad []error
	for _, a := range aggs {
		t, err := aggregateType(a, rows)
		if err != nil {
			bad = append(bad, err)
			continue
		}
		reads = append(reads, a.Columns()...)
		fields = append(fields, arrow.Field{Name: a.Name, Type: t, Nullable: !a.Counts() || a.NullIfPartial})
	}
	return fields, reads, errors.Join(bad...)
}

// CheckUniqueNames returns an error for each duplicate name among an aggregation's output columns.
func CheckUniqueNames(fields []arrow.Field) error {
	var bad []error
	seen := map[string]bool{}
	for _, f := range fields {
		if seen[f.Name] {
			bad = append(bad, fmt.Errorf("its output has two columns %q: give the aggregate another name", f.Name))
		}
		seen[f.Name] = true
	}
	return errors.Join(bad...)
}

// aggregateType type-checks a and returns its result type.
func aggregateType(a plan.Agg, in operator.RowType) (arrow.DataType, error) {
	if a.Func.IsRanking() || a.Func.IsNavigation() {
		return nil, fmt.Errorf("%s is a window function, which returns a value for each row: "+
			"compute it with Over", a.Func)
	}
	// Check the filter first, because a row count has no column and returns early.
	if a.Filter != nil {
		t, _, err := in.TypeOf(*a.Filter)
		if err == nil && !types.IsPredicate(t) {
			err = fmt.Errorf("it has type %s, but must be boolean", types.Name(t))
		}
		if err != nil {
			return nil, fmt.Errorf("the condition of aggregate %q: %w", a.Name, err)
		}
	}
	if a.Column == "" {
		return arrow.PrimitiveTypes.Int64, nil
	}
	f, err := in.Field(a.Column)
	if err != nil {
		return nil, err
	}
	if functions[a.Func].byTime && !in.Timed {
		return nil, fmt.Errorf("%s of column %q needs an event time, but the input has none", a.Func, a.Column)
	}
	if err := checkOrder(a, in); err != nil {
		return nil, fmt.Errorf("%s: %w", a.Func, err)
	}
	if err := checkPair(a, in); err != nil {
		return nil, err
	}
	if a.Distinct || functions[a.Func].equates {
		if err := types.CheckComparable(f.Type); err != nil {
			return nil, fmt.Errorf("%s cannot find the distinct values of column %q: %w", a.Func, a.Column, err)
		}
	}
	if in.Changelog && functions[a.Func].appendOnly {
		return nil, fmt.Errorf("%s does not support retractions, but %q emits a changelog: use an exact function, such as "+
			"count(distinct), or aggregate the rows before %q", a.Func, in.From, in.From)
	}
	// ResultType knows only the built-in functions. A user-defined aggregate declares its own type.
	if custom, ok := a.Impl.(udf.AggregateFunc); ok {
		return customType(a, custom, f, in)
	}
	if t := ResultType(a, f.Type); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("%s does not support column %q of type %s", a.Func, a.Column, types.Name(f.Type))
}

// checkPair checks the second argument of a statistic of pairs.
func checkPair(a plan.Agg, in operator.RowType) error {
	if !IsPaired(a.Func) {
		return nil
	}
	switch x, err := in.Field(a.By); {
	case err != nil:
		return err
	case !types.IsNumeric(x.Type):
		return fmt.Errorf("%s does not support column %q of type %s", a.Func, a.By, types.Name(x.Type))
	case a.Distinct:
		return fmt.Errorf("%s does not support distinct: remove the duplicate pairs in an earlier operator", a.Func)
	}
	return nil
}

// checkOrder checks the columns that an aggregate sorts by.
func checkOrder(a plan.Agg, in operator.RowType) error {
	var errs []error
	if a.By != "" || functions[a.Func].compares {
		errs = append(errs, CheckOrderable(in, cmp.Or(a.By, a.Column)))
	}
	for _, o := range a.OrderBy {
		orderedSet := IsOrderedSet(a.Func)
		switch {
		case a.Func != plan.ArrayAgg && !orderedSet:
			return errors.New("order by is not supported: remove it, or use array_agg, arg_min or arg_max")
		case (a.Distinct || orderedSet) && o.Column != a.Column && !a.DerivedOrder:
			return fmt.Errorf("distinct values and percentiles can be ordered only by their argument, not by %q", o.Column)
		}
		errs = append(errs, CheckOrderable(in, o.Column))
	}
	return errors.Join(errs...)
}

// CheckOrderable returns an error unless rows can be sorted by a column.
func CheckOrderable(in operator.RowType, column string) error {
	f, err := in.Field(column)
	if err != nil {
		return err
	}
	if sameType(f.Type) == nil {
		return fmt.Errorf("cannot order rows by column %q, which has no type: cast it", column)
	}
	return operator.CheckOrderable(f)
}

// customType returns the type of a user-defined aggregate.
func customType(a plan.Agg, f udf.AggregateFunc, column arrow.Field, in operator.RowType) (arrow.DataType, error) {
	t, err := f.Result(column.Type)
	if err == nil && in.Changelog && !f.Removes() {
		err = fmt.Errorf("%q emits a changelog: set Aggregator.Remove to handle retractions", in.From)
	}
	if err != nil {
		return nil, fmt.Errorf("aggregate %q of column %q: %w", a.Name, column.Name, err)
	}
	return t, nil
}

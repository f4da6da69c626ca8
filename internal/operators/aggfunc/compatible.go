package aggfunc

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Incompatibility is operators.Incompatibility for the columns of a table of accumulators or values.
func Incompatibility(was, now *pb.Table) string {
	if now.Kind == RankedTable || now.Kind == DistinctTable || now.Kind == WindowValuesTable {
		a, b := was.Columns[0].Aggregate, now.Columns[0].Aggregate
		if !slices.EqualFunc(was.Columns, now.Columns, sameColumn) || !containsArguments(a, b) {
			return fmt.Sprintf("its values were those of %s and are those of %s", callText(a), callText(b))
		}
		return ""
	}
	stored := accumulatorsByState(was)
	described := accumulatorsByState(now)
	for _, state := range slices.Sorted(maps.Keys(described)) {
		a, b := stored[state], described[state]
		if a == nil || (slices.EqualFunc(a, b, sameColumn) && continues(a[0].Aggregate, b[0].Aggregate)) {
			continue
		}
		before, after := callText(a[0].Aggregate), callText(b[0].Aggregate)
		if before == after {
			return fmt.Sprintf("its aggregate %s was stored in another form", after)
		}
		return fmt.Sprintf("its aggregate was %s and is %s", before, after)
	}
	return ""
}

// accumulatorsByState returns the mandatory columns of each aggregate of a table.
func accumulatorsByState(t *pb.Table) map[string][]*pb.Column {
	all := map[string][]*pb.Column{}
	for _, c := range t.Columns {
		if c.Aggregate != nil {
			state, _, _ := strings.Cut(c.Name, ".")
			all[state] = append(all[state], c)
		}
	}
	return all
}

func sameColumn(a, b *pb.Column) bool {
	return a.Name == b.Name && a.Type == b.Type && a.Shape == b.Shape
}

// continues reports whether accumulators with the same columns have the same meaning for two calls.
func continues(was, now *pb.Aggregate) bool {
	if was.Function != now.Function || was.Distinct != now.Distinct || storedOrder(was) != storedOrder(now) {
		return false
	}
	switch f := plan.AggFunc(now.Function); {
	case now.Distinct:
	case f == plan.CountAgg:
		return true
	case f == plan.SumAgg || f == plan.AvgAgg || f == plan.QuantileAgg || (functions[f].rounds && f != plan.CustomAgg):
		// These keep no value of their argument, so a narrower integer will do too.
		widest := types.ArrowName(types.Int64)
		if operator.ContainsNamed(was.Type, widest) && operator.ContainsNamed(now.Type, widest) {
			return operator.ContainsNamed(was.ByType, now.ByType)
		}
	}
	return containsArguments(was, now)
}

func containsArguments(was, now *pb.Aggregate) bool {
	return operator.ContainsNamed(was.GetType(), now.GetType()) &&
		operator.ContainsNamed(was.GetByType(), now.GetByType())
}

// quotedName matches a column name in the order of pb.Aggregate.Condition.
var quotedName = regexp.MustCompile(`order by "(?:[^"\\]|\\.)*"`)

// storedOrder returns the condition of an aggregate without its filter, and without column names.
func storedOrder(a *pb.Aggregate) string {
	order := a.Condition
	if d := json.NewDecoder(strings.NewReader(order)); d.Decode(new(json.RawMessage)) == nil {
		order = order[d.InputOffset():]
	}
	return quotedName.ReplaceAllString(order, "")
}

func callText(a *pb.Aggregate) string {
	text := a.GetFunction()
	if a.GetDistinct() {
		text += " distinct"
	}
	if a.GetColumn() != "" {
		text += " of " + a.Column + " " + types.NameOfStored(a.Type)
	}
	return text
}

package verify

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// A row that is in the results of all readings of a query does not depend on a tie, so the view must have it.
//
// The remaining rows of parser.TiesFirst and parser.TiesLast bound the remaining rows of the view, but only in some
// columns. With LIMIT 1, the view has one of the rows that tie. A sum over that row, however, is in neither
// result. We do not trace columns through the query. Instead, the bounds apply to those columns in which they hold
// for the database's own result, since that is known to be right. An aggregate may equal a bound by chance, as
// max does, so in a query that aggregates the chosen rows only the columns that equal both bounds count.
//
// Likewise, the order within an aggregate explains a difference only in the rows and columns in which the results
// differ from each other. If no rows can tie, parser.Sorted and parser.Reversed serve as the bounds.

// maxOpenRows bounds the rows in memory. If more depend on ties, only the other rows are checked.
const maxOpenRows = 1_000_000

// aggregatesChoices reports whether an aggregate or a window function of a view may read the rows that a tie
// has chosen.
func aggregatesChoices(p *plan.Plan, view *plan.Node) (found bool) {
	aggregates := func(n *plan.Node) bool { return n.Kind == plan.KindAggregate || n.Kind == plan.KindOver }
	p.WalkUpstream(view, func(n *plan.Node) bool {
		if !aggregates(n) {
			return true
		}
		p.WalkUpstream(n, func(input *plan.Node) bool { // The optimizer may choose a row with an aggregate.
			found = found || (input != n && (input.Kind == plan.KindTop || aggregates(input)))
			return !found
		})
		return false
	})
	return found
}

// openRows has the rows that are not in all results.
type openRows struct {
	*rowDiff
	areAggregated bool   // see aggregatesChoices
	ignoresOrder  []bool // by column: the order within an aggregate explains a difference
	byOrigin      [][]textRow
	lost          []textRow // These are in all results, but not in the view.
}

// reportUnexplained reports whether the view has differences that no tie explains, and then replaces those of the
// result with them.
func (d *rowDiff) reportUnexplained(ctx context.Context, r *Result, areAggregated bool) (found bool, _ error) {
	o := openRows{rowDiff: d, areAggregated: areAggregated, byOrigin: make([][]textRow, 1+len(d.readings))}
	count := 0
	for _, p := range d.partitions {
		rows, err := d.read(ctx, p)
		if err != nil {
			return false, err
		}
		certain := rows[1]
		for _, other := range rows[2:] {
			var both []textRow
			subtract(certain, other, d.compareRows, func(a, _ textRow) { both = append(both, a) })
			certain = both
		}
		for origin := range rows {
			lost, rest := subtract(certain, rows[origin], d.compareRows, func(_, _ textRow) {})
			if count += len(lost) + len(rest); count <= maxOpenRows {
				o.byOrigin[origin] = append(o.byOrigin[origin], rest...)
			}
			o.lost = append(o.lost, lost[:min(len(lost), maxOpenRows-len(o.lost))]...)
		}
	}
	missing, extra := o.lost, []textRow(nil)
	if count <= maxOpenRows {
		missing, extra = o.unexplained()
	}
	if len(missing)+len(extra) == 0 {
		return false, nil
	}
	slices.SortFunc(missing, d.compareRows)
	slices.SortFunc(extra, d.compareRows)
	r.Differing, r.Differences = 0, nil
	d.noteAll(r, missing, extra)
	return true, nil
}

func (o *openRows) unexplained() (missing, extra []textRow) {
	all, view := o.table.All(), o.byOrigin[0]
	o.ignoresOrder = make([]bool, len(all))
	missing, view = o.beyond(o.lost, o.count(view, all), all), o.beyond(view, o.count(o.lost, all), all)
	results := o.byOrigin[1:]
	if len(slices.Concat(results...)) == 0 {
		return missing, view
	}
	right, bounds := results[0], results[len(results)-2:]
	if slices.Contains(o.readings, parser.Sorted) {
		right = results[1]
		for _, c := range all {
			o.ignoresOrder[c] = o.varies(results, c)
		}
	}
	hasTies := slices.Contains(o.readings, parser.TiesLast)
	// The first check finds a row that is lost among its peers, for which the second has no lower bound.
	for _, mustBeEqual := range []bool{true, false} {
		if !mustBeEqual && (o.areAggregated || !hasTies) {
			break
		}
		columns := o.boundedColumns(right, bounds, mustBeEqual)
		if columns == nil {
			continue
		}
		if few, many := o.outside(view, results, columns); len(few)+len(many) > 0 {
			return append(missing, few...), many
		}
	}
	return missing, nil
}

// varies reports whether some results have different values in a column.
func (o *openRows) varies(results [][]textRow, column int) bool {
	first := o.count(results[0], []int{column})
	for _, other := range results[1:] {
		if !maps.Equal(first, o.count(other, []int{column})) {
			return true
		}
	}
	return false
}

// boundedColumns chooses greedily the columns in which a right result lies between the bounds, or equals both.
func (o *openRows) boundedColumns(right []textRow, bounds [][]textRow, mustBeEqual bool) (columns []int) {
	candidates, distinct := o.table.All(), map[int]int{}
	for _, c := range candidates {
		distinct[c] = len(o.count(slices.Concat(bounds...), []int{c}))
	}
	slices.SortStableFunc(candidates, func(a, b int) int { return distinct[b] - distinct[a] })
	for _, c := range candidates {
		wider := append(slices.Clone(columns), c)
		holds := func(bounds ...[]textRow) bool {
			few, many := o.outside(right, bounds, wider)
			return len(few)+len(many) == 0
		}
		if holds(bounds...) && (!mustBeEqual || (holds(bounds[0]) && holds(bounds[len(bounds)-1]))) {
			columns = wider
		}
	}
	return columns
}

// outside compares some columns of the rows with those of several results. It returns the rows that all results
// have more often, and those that all have less often.
func (o *openRows) outside(rows []textRow, results [][]textRow, columns []int) (missing, extra []textRow) {
	own := o.count(rows, columns)
	missing, extra = o.beyond(results[0], own, columns), rows
	most := map[string]int{}
	for _, result := range results {
		lacking := o.beyond(result, own, columns)
		onlyHere := o.beyond(missing, o.count(lacking, columns), columns)
		missing = o.beyond(missing, o.count(onlyHere, columns), columns)
		for key, n := range o.count(result, columns) {
			most[key] = max(most[key], n)
		}
	}
	return missing, o.beyond(extra, most, columns)
}

// beyond returns the rows that exceed the counts of their keys.
func (o *openRows) beyond(rows []textRow, counts map[string]int, columns []int) (rest []textRow) {
	seen := map[string]int{}
	for _, row := range rows {
		key := o.keyOf(row, columns)
		if seen[key]++; seen[key] > counts[key] {
			rest = append(rest, row)
		}
	}
	return rest
}

func (o *openRows) count(rows []textRow, columns []int) map[string]int {
	counts := map[string]int{}
	for _, row := range rows {
		counts[o.keyOf(row, columns)]++
	}
	return counts
}

func (o *openRows) keyOf(row textRow, columns []int) string {
	var key []byte
	for _, c := range columns {
		t := o.table.Columns[c].Type
		value := []byte(canonicalText(t, row.Values[c]))
		if x, err := strconv.ParseFloat(row.Values[c], 64); err == nil && toleranceOf(t) > 0 {
			value = strconv.AppendFloat(nil, x, 'g', 4, 64) // Equal floats may differ in their last digits.
		} else if o.ignoresOrder[c] && (types.IsText(t) || types.IsJSON(t) || types.IsNested(t)) {
			slices.Sort(value) // Another order of the elements has the same bytes.
		}
		key = append(append(key, value...), 0, 0)
	}
	return string(key)
}

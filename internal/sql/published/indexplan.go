package published

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/view"
)

// indexScan is a plan to meet a demand from disjoint ranges of an index.
type indexScan struct {
	view   *view.Materialized
	index  *view.Index
	demand algebra.Demand
	ranges []indexRange
}

// indexRange has the rows whose leading columns have fixed keys, and whose next column is in a span.
type indexRange struct {
	fixed []string
	span  *span // nil: the next column may have any value

	// The rows arrive in the order of the demand as far as that depends on the sorted columns after the
	// fixed ones. If inOrder is set, it depends on no other columns.
	reverse bool
	sorted  int
	inOrder bool
}

// chooseIndex returns the scan that should read the fewest rows, or nil if no index would save any.
func chooseIndex(v *view.Materialized, d algebra.Demand, passed passedKeys) (best *indexScan) {
	if !d.UsesIndexes {
		return nil
	}
	var bestRank rank
	for _, index := range v.Indexes() {
		if !index.Ready {
			continue
		}
		s := planScan(v, index, d, passed)
		if r := s.rank(); r.compare(bestRank) > 0 {
			best, bestRank = s, r
		}
	}
	return best
}

func planScan(v *view.Materialized, index *view.Index, d algebra.Demand, passed passedKeys) *indexScan {
	p := rangePlanner{indexScan: &indexScan{view: v, index: index, demand: d}}
	p.constraint = constraintOf(plan.Expr{Op: plan.OpAnd, Args: d.Conditions}, index)
	for i, f := range index.Fields {
		if values, ok := passed[f.Name]; ok {
			var spans []span
			for _, v := range values {
				spans = append(spans, singleSpan(indexColumn{index, i}.key(v)))
			}
			p.constraint.args = append(p.constraint.args, &constraint{column: i, spans: union(spans)})
		}
	}
	p.expand(nil)
	return p.indexScan
}

// rangePlanner derives the ranges of a scan.
type rangePlanner struct {
	*indexScan
	constraint *constraint
	steps      int
}

// maxSteps bounds the work of a rangePlanner, which is the product of the lengths of the IN lists.
const maxSteps = 1 << 20

// expand adds the ranges of the rows whose leading columns have the fixed keys.
func (p *rangePlanner) expand(fixed []string) {
	var spans []span
	isLimited := false
	if len(fixed) < len(p.index.By) && p.steps < maxSteps {
		spans, isLimited = p.constraint.next(fixed, &p.steps)
	}
	if !isLimited || len(p.ranges)+len(spans) > maxKeys {
		p.add(indexRange{fixed: fixed})
		return
	}
	for _, s := range spans {
		if s.single {
			p.expand(append(slices.Clip(fixed), s.lo))
		} else {
			p.add(indexRange{fixed: fixed, span: &s})
		}
	}
}

// add adds a range, with the direction in which it has the order of the demand.
func (p *rangePlanner) add(r indexRange) {
	fixed, rest := p.index.By[:len(r.fixed)], p.index.By[len(r.fixed):]
	order := slices.DeleteFunc(slices.Clone(p.demand.Order), func(o plan.Order) bool {
		return slices.ContainsFunc(fixed, func(f plan.Order) bool { return f.Column == o.Column })
	})
	for i := 0; i < min(len(order), len(rest)) && order[i].Column == rest[i].Column; i++ {
		reverse := order[i].Descending != rest[i].Descending
		// A span has no nulls, so their place does not matter.
		placesNulls := order[i].NullsFirst == (rest[i].NullsFirst != reverse) || (i == 0 && r.span != nil)
		if i == 0 && !placesNulls { // the nulls are at the wrong end, and become a range of their own
			null := indexColumn{p.index, len(fixed)}.key(batch.Nulls(arrow.Null, 1))
			p.add(indexRange{fixed: append(slices.Clip(r.fixed), null)})
			p.add(indexRange{fixed: r.fixed, span: new(notNull)})
			return
		}
		if !placesNulls || (i > 0 && reverse != r.reverse) {
			break
		}
		r.reverse, r.sorted = reverse, i+1
	}
	r.inOrder = p.demand.Limit > 0 && r.sorted == len(order)
	p.ranges = append(p.ranges, r)
}

// stopsEarly reports whether a limit can end the scan of the range.
func (r indexRange) stopsEarly() bool { return r.sorted > 0 || r.inOrder }

// keys returns the bounds of the range.
func (r indexRange) keys() view.IndexRange {
	prefix := strings.Join(r.fixed, "")
	lo, hi := prefix, successor(prefix)
	if r.span != nil {
		lo, hi = prefix+r.span.lo, prefix+r.span.hi
	}
	return view.IndexRange{Lo: lo, Hi: hi, Reverse: r.reverse}
}

// rank says how selective a range should be. Without statistics, it counts the limits of the range,
// from the strongest evidence to the weakest. A full scan has the zero value.
type rank struct{ equalities, intervals, ordered, bounds int }

func (r rank) compare(other rank) int {
	return cmp.Or(cmp.Compare(r.equalities, other.equalities), cmp.Compare(r.intervals, other.intervals),
		cmp.Compare(r.ordered, other.ordered), cmp.Compare(r.bounds, other.bounds))
}

func (r indexRange) rank() rank {
	k := rank{equalities: len(r.fixed), ordered: r.sorted}
	if r.inOrder {
		k.ordered++
	}
	if r.span != nil && r.span.lo != firstValue {
		k.bounds++
	}
	if r.span != nil && r.span.hi != afterValues {
		k.bounds++
	}
	k.intervals = k.bounds / 2
	return k
}

// rank returns the rank of the worst range.
func (s *indexScan) rank() rank {
	worst := rank{equalities: len(s.index.By) + 1} // without ranges, nothing is read
	for _, r := range s.ranges {
		if k := r.rank(); k.compare(worst) < 0 {
			worst = k
		}
	}
	return worst
}

// estimateRows guesses how many of the rows of the view the ranges have, for the order of joins.
func (s *indexScan) estimateRows(all int64) (rows int64) {
	for _, r := range s.ranges {
		k, part := r.rank(), all
		for range k.equalities {
			part /= 100
		}
		part >>= 2 * k.bounds
		if r.stopsEarly() {
			part = min(part, int64(s.demand.Limit))
		}
		rows += 1 + part
	}
	return min(rows, all)
}

// String describes the scan for EXPLAIN.
func (s *indexScan) String() string {
	var columns []string
	for _, r := range s.ranges {
		limited := len(r.fixed) + min(1, r.rank().bounds)
		for len(columns) < limited {
			columns = append(columns, s.index.By[len(columns)].Column)
		}
	}
	text := fmt.Sprintf("reads %s of index %s", english.Plural(len(s.ranges), "range", ""), s.index.Name)
	if columns != nil {
		text += ", by " + strings.Join(columns, ", ")
	}
	if slices.ContainsFunc(s.ranges, func(r indexRange) bool { return r.reverse }) {
		text += ", backward"
	}
	if slices.ContainsFunc(s.ranges, indexRange.stopsEarly) {
		text += ", until it has " + english.Plural(s.demand.Limit, "row", "")
	}
	return text
}

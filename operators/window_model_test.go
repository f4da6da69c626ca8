package operators

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// windowModel computes windows by brute force: each window keeps its rows and computes every result
// from all of them. Column 0 is the key.
type windowModel struct {
	in   *arrow.Schema
	spec plan.WindowSpec
	low  base.Time
	wins map[modelWindow]*modelRows
}

type modelWindow struct {
	key any
	end int64
}

type modelRows struct {
	rows []plainRow
	pane int64
}

// answer is the expected output of one batch or watermark.
type answer struct{ rows, late, dead []plainRow }

func newWindowModel(in *arrow.Schema, spec plan.WindowSpec) *windowModel {
	return &windowModel{in: in, spec: spec, low: base.NoTime, wins: map[modelWindow]*modelRows{}}
}

func (m *windowModel) reached() base.Time { return m.low }

// ends returns the ends of the windows that contain a time, by trying every multiple of the slide
// around it.
func (m *windowModel) ends(t int64) (ends []int64) {
	size, slide := m.spec.Size.Microseconds(), m.spec.Slide.Microseconds()
	for start := (t/slide - size/slide - 2) * slide; start <= t+size; start += slide {
		if start <= t && t < start+size && m.spec.Kind != plan.CumulatingWindow {
			ends = append(ends, start+size)
		}
		if end := start + slide; m.spec.Kind == plan.CumulatingWindow && end > t && m.start(end) <= t {
			ends = append(ends, end)
		}
	}
	return ends
}

// start returns the start of the window with an end.
func (m *windowModel) start(end int64) int64 {
	size := m.spec.Size.Microseconds()
	if m.spec.Kind != plan.CumulatingWindow {
		return end - size
	}
	start := (end/size - 2) * size
	for start+size < end {
		start += size
	}
	return start
}

func (m *windowModel) passed(end int64) bool {
	return m.low != base.NoTime && end+m.spec.Lateness.Microseconds() <= int64(m.low)
}

func (m *windowModel) batch(rows []plainRow) (a answer) {
	changed := map[modelWindow]bool{}
	for _, r := range rows {
		var live []modelWindow
		for _, end := range m.ends(r.time) {
			if !m.passed(end) {
				live = append(live, modelWindow{r.vals[0], end})
			}
		}
		if len(live) == 0 {
			a.late = append(a.late, r)
			continue
		}
		if m.overflows(live, r) {
			a.dead = append(a.dead, r)
			continue
		}
		for _, w := range live {
			if m.wins[w] == nil {
				m.wins[w] = &modelRows{}
			}
			m.wins[w].rows = append(m.wins[w].rows, r)
			if m.low != base.NoTime && w.end <= int64(m.low) {
				changed[w] = true
			}
		}
	}
	for w := range changed {
		a.rows = append(a.rows, m.result(w))
	}
	return a
}

func (m *windowModel) watermark(low base.Time) (a answer) {
	was := m.low
	m.low = low
	for w := range m.wins {
		if w.end <= int64(low) && (was == base.NoTime || w.end > int64(was)) {
			a.rows = append(a.rows, m.result(w))
		}
		if m.passed(w.end) {
			delete(m.wins, w)
		}
	}
	return a
}

func (m *windowModel) overflows(live []modelWindow, r plainRow) bool {
	return slices.ContainsFunc(live, func(w modelWindow) bool {
		rows := []plainRow{r}
		if x := m.wins[w]; x != nil {
			rows = append(rows, x.rows...)
		}
		return m.overflow(rows)
	})
}

// overflow reports whether some sum over the rows overflows.
func (m *windowModel) overflow(rows []plainRow) bool {
	for _, a := range m.spec.Aggs {
		if a.Func == plan.SumAgg || a.Func == plan.AvgAgg {
			sum, _ := m.intSum(a.Column, counted(a, rows))
			fits := sum.IsInt64()
			if m.in.Field(m.in.FieldIndices(a.Column)[0]).Type.ID() == arrow.DECIMAL128 {
				fits = len(new(big.Int).Abs(sum).String()) <= 38
			}
			if !fits {
				return true
			}
		}
	}
	return false
}

// intSum returns the sum and the number of the integers in a column.
func (m *windowModel) intSum(column string, rows []plainRow) (*big.Int, int) {
	sum, n := new(big.Int), 0
	for _, r := range rows {
		switch v := r.vals[m.in.FieldIndices(column)[0]].(type) {
		case int64:
			sum.Add(sum, big.NewInt(v))
			n++
		case uint64:
			sum.Add(sum, new(big.Int).SetUint64(v))
			n++
		case decimal128.Num:
			sum.Add(sum, v.BigInt())
			n++
		}
	}
	return sum, n
}

// result returns the output row of a window and increments its pane.
func (m *windowModel) result(w modelWindow) plainRow {
	x := m.wins[w]
	out := plainRow{time: w.end - 1, vals: []any{w.key, m.start(w.end), w.end}}
	for _, a := range m.spec.Aggs {
		out.vals = append(out.vals, m.aggregate(a, x.rows))
	}
	if m.spec.Lateness > 0 {
		out.vals = append(out.vals, x.pane)
		x.pane++
	}
	return out
}

func (m *windowModel) aggregate(a sabot.Agg, rows []plainRow) any {
	rows = counted(a, rows)
	if a.Column == "" {
		return int64(len(rows))
	}
	col := m.in.FieldIndices(a.Column)[0]
	switch {
	case a.Func == plan.CustomAgg:
		n, xor := int64(0), int64(0)
		for _, r := range rows {
			if v, ok := r.vals[col].(int64); ok {
				n, xor = n+1, xor^v
			}
		}
		if n == 0 {
			return nil
		}
		return xor ^ n<<40
	case a.Func == plan.CollectAgg:
		return jsonList(rows, col)
	case a.Func == plan.ApproxDistinctAgg: // small numbers are exact
		return int64(len(distinctRows(rows, col)))
	case a.Distinct:
		rows = distinctRows(rows, col)
	}
	if a.Func == plan.ArgMinAgg || a.Func == plan.ArgMaxAgg {
		return argBest(rows, col, m.in.FieldIndices(a.By)[0], a.Func == plan.ArgMaxAgg)
	}
	floats, decimals := m.in.Field(col).Type.ID() == arrow.FLOAT64, m.in.Field(col).Type.ID() == arrow.DECIMAL128
	n, sum := int64(0), 0.0
	var best any
	var bestAt int64
	for _, r := range rows {
		v := r.vals[col]
		if v == nil {
			continue
		}
		n++
		if f, ok := v.(float64); ok {
			sum += f
		}
		better := n == 1
		if !better {
			order := comparePlain(v, best)
			byTime := cmp.Compare(r.time, bestAt)
			if byTime == 0 {
				byTime = order
			}
			better = a.Func == plan.MinAgg && order < 0 || a.Func == plan.MaxAgg && order > 0 ||
				a.Func == plan.FirstAgg && byTime < 0 || a.Func == plan.LastAgg && byTime > 0
		}
		if better {
			best, bestAt = v, r.time
		}
	}
	exact, _ := new(big.Int), 0
	if !floats {
		exact, _ = m.intSum(a.Column, rows)
	}
	switch {
	case a.Func == plan.CountAgg:
		return n
	case n == 0:
		return nil
	case a.Func == plan.SumAgg && floats:
		return sum
	case a.Func == plan.SumAgg && decimals:
		return decimal128.FromBigInt(exact)
	case a.Func == plan.SumAgg:
		return exact.Int64()
	case a.Func == plan.AvgAgg && floats:
		return sum / float64(n)
	case a.Func == plan.AvgAgg && decimals:
		hundred, _ := new(big.Rat).SetFrac(exact, big.NewInt(100)).Float64()
		return hundred / float64(n)
	case a.Func == plan.AvgAgg:
		return float64(exact.Int64()) / float64(n)
	}
	return best
}

// counted returns the rows that fulfil the condition of an aggregate.
func counted(a sabot.Agg, rows []plainRow) []plainRow {
	if a.Filter == nil {
		return rows
	}
	for _, f := range testFilters() {
		if f.expr != nil && reflect.DeepEqual(*f.expr, *a.Filter) {
			return slices.DeleteFunc(slices.Clone(rows), func(r plainRow) bool { yes, _ := f.holds(r); return !yes })
		}
	}
	panic("unknown condition")
}

// jsonList returns the values of a column in order of time and value, as JSON, or nil if there are none.
func jsonList(rows []plainRow, col int) any {
	rows = slices.DeleteFunc(slices.Clone(rows), func(r plainRow) bool { return r.vals[col] == nil })
	if len(rows) == 0 {
		return nil
	}
	slices.SortFunc(rows, func(a, b plainRow) int {
		return cmp.Or(cmp.Compare(a.time, b.time), comparePlain(a.vals[col], b.vals[col]))
	})
	all := make([]any, len(rows))
	for i, r := range rows {
		if f, ok := r.vals[col].(float64); !ok || !math.IsNaN(f) && !math.IsInf(f, 0) {
			all[i] = r.vals[col]
		}
	}
	text, err := json.Marshal(all)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// distinctRows returns the first row with each value of a column.
func distinctRows(rows []plainRow, col int) (out []plainRow) {
	for _, r := range rows {
		if r.vals[col] != nil && !slices.ContainsFunc(out, func(o plainRow) bool {
			return comparePlain(o.vals[col], r.vals[col]) == 0
		}) {
			out = append(out, r)
		}
	}
	return out
}

// argBest returns the value of a column in the first or last row in order of the column by.
func argBest(rows []plainRow, col, by int, last bool) (best any) {
	var at any
	for _, r := range rows {
		if r.vals[col] == nil || r.vals[by] == nil {
			continue
		}
		order := 1
		if at != nil {
			order = cmp.Or(comparePlain(r.vals[by], at), comparePlain(r.vals[col], best))
			if !last {
				order = -order
			}
		}
		if order > 0 {
			best, at = r.vals[col], r.vals[by]
		}
	}
	return best
}

// comparePlain compares two values of one type. NaN is the greatest float, and true is greater than
// false.
func comparePlain(a, b any) int {
	switch a := a.(type) {
	case int64:
		return cmp.Compare(a, b.(int64))
	case uint64:
		return cmp.Compare(a, b.(uint64))
	case float64:
		b := b.(float64)
		if math.IsNaN(a) || math.IsNaN(b) {
			return -cmp.Compare(b2i(!math.IsNaN(a)), b2i(!math.IsNaN(b)))
		}
		return cmp.Compare(a, b)
	case decimal128.Num:
		return a.Cmp(b.(decimal128.Num))
	case string:
		return strings.Compare(a, b.(string))
	case bool:
		return cmp.Compare(b2i(a), b2i(b.(bool)))
	}
	panic(fmt.Sprintf("no order of %T", a))
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

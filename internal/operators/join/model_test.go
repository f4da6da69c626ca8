package join

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// joinRow is a row of either input of the joins under test.
type joinRow struct {
	k, v, t int64 // a key of -9 stands for null
	until   int64
	note    string
}

const nullKey = -9

func (x joinRow) key() any {
	if x.k == nullKey {
		return nil
	}
	return x.k
}

// joinRig runs a join beside its definition: all pairs of the rows that are present.
type joinRig struct {
	t     testing.TB
	r     *rand.Rand
	disk  *optest.Disk
	node  *operator.Node
	feeds [2]*optest.Feed
	op    operator.Operator

	water   base.Time
	present [2][]joinRow
	total   map[string]int // rows in the output
	every   int64          // distinguishes rows of a unique key
	ignores bool           // the next operator ignores rows with v = 1 in the first input
}

// joinSchema returns the columns of the inputs. The last one has numbers or text.
func joinSchema(note arrow.DataType) *arrow.Schema {
	return arrow.NewSchema([]arrow.Field{
		{Name: "k", Type: types.Int64, Nullable: true},
		{Name: "v", Type: types.Int64},
		{Name: "t", Type: types.TimestampTZ},
		{Name: "until", Type: types.TimestampTZ},
		{Name: "note", Type: note, Nullable: true},
	}, nil)
}

// noteOf returns the value of the last column.
func (g *joinRig) noteOf(x *joinRow) any {
	switch t := g.feeds[0].Schema.Field(4).Type; {
	case t == arrow.BinaryTypes.String:
		return x.note
	case x.note == "b":
		return nil
	case t == types.Int64:
		return int64(len(x.note))
	}
	return x.note
}

func (g *joinRig) Open() {
	lane := operator.Lane{Store: g.disk.Resume(), Now: time.Now}
	g.node.Enabled = Kind{}.Features(g.node)
	if g.ignores && g.node.Enabled.Has(operator.MaterializeLate) {
		lane.Filter = optest.DropOnes{Column: 1, Rest: []int{0, 2}, T: g.t}
	}
	var err error
	if g.op, err = (Kind{}).Open(g.node, lane); err != nil {
		g.t.Fatal(err)
	}
}

func (g *joinRig) Mark() (back func()) {
	watermark, present, total, every := g.water, [2][]joinRow{slices.Clone(g.present[0]), slices.Clone(g.present[1])},
		maps.Clone(g.total), g.every
	return func() {
		g.water, g.total, g.every = watermark, maps.Clone(total), every
		g.present = [2][]joinRow{slices.Clone(present[0]), slices.Clone(present[1])}
	}
}

func (g *joinRig) CurrentWatermark() base.Time { return g.water }

const joinUnit = int64(time.Second / time.Microsecond)

func (g *joinRig) Step(name string) {
	g.t.Helper()
	switch {
	case g.water == base.EndOfTime:
	case g.r.IntN(4) == 0:
		g.water = max(g.water, 0) + base.Time(g.r.Int64N(6)*joinUnit)
		if g.r.IntN(40) == 0 {
			g.water = base.EndOfTime
		}
		if err := g.op.Watermark(g.water, g); err != nil {
			g.t.Fatal(err)
		}
	default:
		g.Batch(g.r.IntN(2))
	}
	want := map[string]int{}
	g.want(func(row string) { want[row]++ })
	if g.ignores {
		ignored := func(row string, _ int) bool {
			f := strings.Fields(row)
			return f[0] != "none" && strings.HasPrefix(f[1], "1") // the note follows
		}
		maps.DeleteFunc(want, ignored)
		maps.DeleteFunc(g.total, ignored)
	}
	for row, n := range g.total {
		if n == 0 {
			delete(g.total, row)
		}
	}
	if !maps.Equal(want, g.total) {
		g.t.Fatalf("%s: %s at %d\nthe output has %v\nand should have %v", name, g.node.Spec.Join.How, g.water, g.total, want)
	}
}

// Batch sends some rows to an input. If it is a changelog, they may retract earlier rows.
func (g *joinRig) Batch(in int) {
	var rows []joinRow
	var signs []int8
	for range g.r.IntN(12) {
		at := &g.present[in]
		if g.node.In[in].Changelog && len(*at) > 0 && g.r.IntN(3) == 0 {
			i := g.r.IntN(len(*at))
			rows, signs = append(rows, (*at)[i]), append(signs, -1) // however old it is
			*at = slices.Delete(*at, i, i+1)
			continue
		}
		x := joinRow{k: g.r.Int64N(4), v: g.r.Int64N(3), t: max(0, int64(g.water)) + g.r.Int64N(12)*joinUnit}
		if g.node.In[in].Unique != nil {
			g.every++
			if g.r.IntN(2) == 0 {
				continue // the other input has rows of this key in vain
			}
			x.k = g.every
		} else if g.node.In[1-in].Unique != nil {
			x.k = g.every + g.r.Int64N(8) - 4
		}
		if g.r.IntN(10) == 0 {
			x.k = nullKey
		}
		x.until = x.t + (g.r.Int64N(10)-1)*joinUnit
		x.note = []string{"", "a note", "b"}[g.r.IntN(3)]
		rows, signs = append(rows, x), append(signs, 1)
		*at = append(*at, x)
	}
	plain := make([]optest.Row, len(rows))
	for i, x := range rows {
		plain[i] = optest.Row{Time: x.t, Vals: []any{x.key(), x.v, x.t, x.until, g.noteOf(&x)}}
	}
	b := g.feeds[in].Batch(plain, nil)
	if slices.Contains(signs, -1) {
		b.Signs = signs
	}
	if err := g.op.Batch(in, optest.WithDictionaries(g.r, Kind{}.Features(g.node), b), g); err != nil {
		g.t.Fatal(err)
	}
}

// want calls yield for each row of the join of the rows that are present.
func (g *joinRig) want(yield func(row string)) {
	s := g.node.Spec.Join
	left, right := make([]int, len(g.present[0])), make([]int, len(g.present[1])) // matches
	exists := s.How == plan.SemiJoin || s.How == plan.AntiJoin
	side := func(x *joinRow) string {
		if x == nil {
			return "none"
		}
		return fmt.Sprint(x.key(), x.v, g.noteOf(x))
	}
	ends := func(x joinRow) []int64 {
		if s.Window == nil {
			return []int64{0}
		}
		return (&optest.WindowModel{Spec: *s.Window}).Ends(x.t)
	}
	show := func(a, b *joinRow, end, at int64) {
		bounds := ""
		if s.Window != nil {
			at, bounds = end-1, fmt.Sprint(" in ", end)
		}
		if exists {
			yield(fmt.Sprint(side(a), bounds, " at ", at))
			return
		}
		yield(fmt.Sprint(side(a), " + ", side(b), bounds, " at ", at))
	}
	type inWindow struct {
		row int
		end int64
	}
	found := [2]map[inWindow]bool{{}, {}}
	for i, a := range g.present[0] {
		for k, b := range g.present[1] {
			d := b.t - a.t
			if a.k != b.k || a.k == nullKey ||
				(s.Within != nil && (d < -s.Within.Before.Microseconds() || d > s.Within.After.Microseconds())) ||
				(s.Keep > 0 && max(d, -d) > s.Keep.Microseconds()) || (s.Where != nil && !rowsMatch(*s.Where, a, b)) {
				continue
			}
			for _, end := range ends(a) {
				if !slices.Contains(ends(b), end) {
					continue
				}
				found[0][inWindow{i, end}], found[1][inWindow{k, end}] = true, true
				left[i]++
				right[k]++
				if !exists {
					show(&a, &b, end, max(a.t, b.t))
				}
			}
		}
	}
	j, err := planJoin(g.node.Spec, g.node.In)
	if err != nil {
		g.t.Fatal(err)
	}
	for in := range 2 {
		for i, x := range g.present[in] {
			for _, end := range ends(x) {
				g.outer(j, in, x, end, found[in][inWindow{i, end}], func(at int64) {
					if in == 0 {
						show(&x, nil, end, at)
					} else {
						show(nil, &x, end, at)
					}
				})
			}
		}
	}
}

// rowsMatch computes a condition of randomJoin.
func rowsMatch(where plan.Expr, a, b joinRow) bool {
	return !slices.ContainsFunc(where.Conjuncts(), func(e plan.Expr) bool {
		switch {
		case e.Args[0].Column == "b.t" && e.Op == plan.OpGe:
			return b.t < a.t
		case e.Args[0].Column == "b.t":
			return b.t > a.until
		case e.Args[0].Column == "b.v":
			return b.v > a.v
		case e.Args[0].Column == "a.v":
			return a.v < e.Args[1].Lit.Int
		}
		return false
	})
}

// outer calls yield, with the output's event time, if the join emits x without a partner.
func (g *joinRig) outer(j *joinPlan, in int, x joinRow, end int64, found bool, yield func(at int64)) {
	if j.spec.How == plan.SemiJoin && in == 0 && found {
		yield(x.t)
	}
	if found || !j.sides[in].outer {
		return
	}
	if !j.defersOuter {
		yield(x.t)
		return
	}
	last := end
	switch e := j.sides[in].expiry; {
	case e.timed:
		last = x.t + int64(e.after) + 1
	case e.until != "":
		last = max(x.until, x.t) + 1
	}
	if last <= int64(g.water) {
		yield(last - 1)
	}
}

// Emit implements Collector.
func (g *joinRig) Emit(b *batch.Batch) error {
	defer b.Release()
	exists := g.node.Spec.Join.How == plan.SemiJoin || g.node.Spec.Join.How == plan.AntiJoin
	return operator.Each(b, func(i int32) error {
		v := make([]any, len(b.Cols))
		for c := range v {
			v[c] = optest.PlainValue(b.Cols[c], int(i))
		}
		side := func(v []any) string {
			if v[1] == nil {
				return "none"
			}
			return fmt.Sprint(v[0], v[1], v[2])
		}
		row := side(v)
		if !exists {
			row += " + " + side(v[3:])
		}
		if g.node.Spec.Join.Window != nil {
			row += fmt.Sprint(" in ", v[len(v)-1])
		}
		sign := 1
		if b.Signs != nil {
			sign = int(b.Signs[i])
		}
		g.total[fmt.Sprint(row, " at ", b.Times[i])] += sign
		return nil
	})
}

// Late implements Collector.
func (g *joinRig) Late(b *batch.Batch) error {
	g.t.Errorf("%d rows are late, but none is behind the watermark", b.Len())
	b.Release()
	return nil
}

// Dead implements Collector.
func (g *joinRig) Dead(_ *batch.Batch, i int, reason error) error {
	return fmt.Errorf("row %d is dead: %s", i, reason)
}

// DeadKey implements Collector.
func (g *joinRig) DeadKey([]byte, base.Time, error) error { return nil }

// Dropped implements Collector.
func (g *joinRig) Dropped(int) {}

// CountStale implements Collector.
func (g *joinRig) CountStale(int64) {}

func (g *joinRig) Missed(*batch.Batch, int, bool) error {
	g.t.Error("a row counts as late, but none is behind the watermark")
	return nil
}

// randomJoin returns a random join of two inputs, each with random traits.
func randomJoin(r *rand.Rand) (*plan.Node, [2]operator.RowType) {
	hows := []plan.JoinKind{plan.InnerJoin, plan.LeftJoin, plan.RightJoin, plan.FullJoin, plan.SemiJoin, plan.AntiJoin}
	s := &plan.JoinSpec{How: hows[r.IntN(len(hows))], Names: [2]string{"a", "b"}}
	in := operator.RowType{Columns: joinSchema([]arrow.DataType{types.Int64, arrow.BinaryTypes.String, arrow.BinaryTypes.Binary}[r.IntN(3)]), Timed: true, Key: []string{"k"}}
	in.All, in.Time = in.Names(), []string{"t"}
	both := [2]operator.RowType{in, in}
	switch r.IntN(6) {
	case 2:
		s.Keep = time.Duration(1+r.IntN(6)) * time.Second
	case 3:
		s.Within = &plan.Bounds{Before: -2 * time.Second, After: 6 * time.Second}
	case 0:
		s.Within = &plan.Bounds{Before: time.Duration(r.IntN(5)) * time.Second, After: time.Duration(r.IntN(9)) * time.Second}
	case 1:
		slide := time.Duration(1+r.IntN(4)) * time.Second
		s.Window = &plan.WindowSpec{Kind: plan.HoppingWindow, Size: slide * time.Duration(1+r.IntN(3)), Slide: slide}
	}
	if s.Window == nil && s.Within == nil && r.IntN(2) == 0 {
		e := plan.Col("b.t").Ge(plan.Col("a.t")).And(plan.Col("b.t").Le(plan.Col("a.until"))).And(plan.Col("b.v").Le(plan.Col("a.v")))
		switch r.IntN(4) { // left rows may fail to match regardless of the right input
		case 0:
			e = plan.Col("a.v").Ge(1)
		case 1:
			e = e.And(plan.Col("a.v").Ge(1))
		}
		if r.IntN(2) == 0 { // more than comparisons of columns, although it changes nothing
			e = e.And(plan.Col("a.v").Add(1).Gt(0))
		}
		s.Where = &e
	}
	for i := range both {
		switch r.IntN(4) {
		case 0:
			both[i].Changelog = s.Window == nil && s.Keep == 0
		case 1:
			if s.Window == nil {
				both[i].Unique = [][]string{{"k"}}
			}
		}
	}
	for _, c := range []string{"a.k", "a.v", "a.note", "b.k", "b.v", "b.note"} {
		if c[0] == 'a' || (s.How != plan.SemiJoin && s.How != plan.AntiJoin) {
			s.Select = append(s.Select, plan.Col(c).As(c))
		}
	}
	if s.Window != nil {
		s.Select = append(s.Select, plan.Col("window_end").As("window_end"))
	}
	return &plan.Node{Kind: plan.KindJoin, Name: "join", Join: s, Inputs: []int{0, 1}}, both
}

// Few random joins keep both sides forever, and these have the most variants.
func TestJoinHistoriesWithoutExpiry(t *testing.T) {
	for seed := range optest.Seeds(200) {
		r := rand.New(rand.NewPCG(seed, 9))
		spec, in := randomJoin(r)
		s := spec.Join
		if s.Window != nil {
			s.Select = s.Select[:len(s.Select)-1]
		}
		s.Window, s.Within, s.Keep = nil, nil, 0
		for i := range in {
			in[i].Changelog = in[i].Unique == nil && r.IntN(3) > 0
		}
		runJoin(t, seed, &joinRig{r: r}, spec, in)
	}
}

func TestJoinHistories(t *testing.T) {
	for seed := range optest.Seeds(60) {
		r := rand.New(rand.NewPCG(seed, 7))
		spec, in := randomJoin(r)
		runJoin(t, seed, &joinRig{r: r, ignores: r.IntN(3) == 0}, spec, in)
	}
}

func runJoin(t *testing.T, seed uint64, g *joinRig, spec *plan.Node, in [2]operator.RowType) {
	t.Helper()
	n := &operator.Node{Spec: spec, In: in[:]}
	var err error
	if n.Out, err = (Kind{}).Bind(spec, n.In); err != nil {
		t.Fatal(err)
	}
	g.t, g.node, g.water, g.total, g.disk = t, n, base.NoTime, map[string]int{}, optest.NewDisk(t, n.In[0].KeyFields())
	g.feeds = [2]*optest.Feed{optest.NewFeed(t, in[0].Columns, 0), optest.NewFeed(t, in[1].Columns, 0)}
	g.disk.Spills = seed%2 == 1
	optest.NewHistory(g.r, g.disk, g).Run(fmt.Sprintf("seed %d (%+v)", seed, *spec.Join), 60)
}

package binder

import (
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

const gapFillFunction = "gap_fill"

// gapFiller binds gap_fill. Each row looks up its predecessor with lag, and is repeated for each
// step between the two. The result therefore only grows if the rows are final and in order of time.
type gapFiller struct {
	*block
	at    *parser.TableFunction
	step  plan.Expr
	index plan.Expr // the number of steps after the predecessor; 0 for the row itself

	bounds map[string]windowBound // by input column

	// The options.
	partition, carry []string
	zone             string
}

func (b *Binder) gapFillTable(f *parser.TableFunction) parser.Expr {
	if len(f.Args) != 3 || f.Ordinality {
		b.fail(f, sqlstate.UndefinedFunction, "gap_fill takes a table, its time column and the step")
	}
	return f.Args[0]
}

func (b *Binder) gapFill(f *parser.TableFunction, in source, outer *scope) source {
	g := &gapFiller{block: b.newBlock(f, in.node, in.names.within(outer)), at: f}
	defer g.enter(clause{name: f.Name})()
	at := g.columnNamed(f.Args[1])
	g.bindOptions(at)
	shortest := g.bindStep(at)
	moving := g.timesThatMoveWith(at, in.names.columns)

	w := g.known(&window{at: f, order: []sortKey{{expr: plan.Col(at), at: f}}, frame: defaultFrame})
	for _, c := range g.partition {
		w.partition = append(w.partition, plan.Col(c))
	}
	previous := map[string]plan.Expr{}
	for _, c := range slices.Concat(moving, g.carry) {
		lag := call{at: f, agg: plan.Agg{Func: plan.LagFunc, N: 1}, args: []plan.Expr{plan.Col(c)}}
		previous[c] = g.register(&w.calls, lag)
	}
	g.addWindows()

	gap := plan.Cast(g.instant(plan.Col(at)).Sub(g.instant(previous[at])), types.Int64)
	indices := plan.Call("generate_series", 0, plan.Call("greatest", gap.Sub(1).Div(shortest), 0))
	g.index = plan.Col(b.New("index", types.Int64))
	g.node = b.unnest(g.node, []plan.Expr{indices.As(g.index.Column)}, "")
	isOriginal := g.index.Eq(0)
	g.filter(f, isOriginal.Or(g.advanced(at, previous[at]).Lt(plan.Col(at))))

	t := table{columns: slices.Clone(in.names.columns)}
	if in.names.tables != nil {
		t.name = in.names.tables[0].name
	}
	for i, c := range t.columns {
		filled := plan.Lit(nil)
		switch {
		case slices.Contains(moving, c.Column):
			filled = g.advanced(c.Column, previous[c.Column])
		case slices.Contains(g.partition, c.Column):
			continue
		case slices.Contains(g.carry, c.Column):
			filled = previous[c.Column]
		}
		own := plan.Col(c.Column)
		t.columns[i].Column = g.column(f, c.Name, g.sameType(own, plan.If(isOriginal, own, filled)))
		if slices.Contains(moving, c.Column) {
			b.windowBounds[t.columns[i].Column] = b.windowBounds[c.Column]
		}
	}
	return source{node: g.node, names: b.aliased(t, f.Alias)}
}

// timesThatMoveWith returns the time column, and if that is a bound of a window of fixed size, its other bounds.
func (g *gapFiller) timesThatMoveWith(at string, columns []Output) []string {
	g.bounds = map[string]windowBound{}
	for _, c := range columns {
		g.bounds[c.Column] = g.windowBoundOf(c)
	}
	own, moving := g.bounds[at], []string{at}
	if w := own.window; own.part == 0 || (w != nil && (w.Kind == plan.CumulatingWindow || w.Kind == plan.SessionWindow)) {
		return moving
	}
	for _, c := range columns {
		if other := g.bounds[c.Column]; other.part != 0 && other.window == own.window {
			moving = append(moving, c.Column)
		}
	}
	return unique(moving)
}

func (g *gapFiller) columnNamed(tree parser.Expr) string {
	e := g.expr(tree)
	if e.Op != plan.OpCol || !g.input.Has(e.Column) {
		g.fail(tree, sqlstate.InvalidColumnRef, "this argument of gap_fill must be a column of its table")
	}
	return e.Column
}

func (g *gapFiller) bindOptions(at string) {
	seen := map[string]bool{}
	for _, a := range g.at.Named {
		name, list := a.Alias.Normalized(), []parser.Expr{a.Expr}
		if seen[name] {
			g.fail(&a.Alias, sqlstate.SyntaxError, "the argument %q is given twice", name)
		}
		seen[name] = true
		if row, ok := a.Expr.(*parser.Operation); ok && row.Op == "row" {
			list = row.Args
		}
		switch name {
		case "partition":
			for _, tree := range list {
				g.partition = append(g.partition, g.columnNamed(tree))
				g.checkComparable(tree, g.expr(tree))
			}
		case "carry":
			for _, tree := range list {
				g.carry = append(g.carry, g.columnNamed(tree))
			}
		case "time_zone":
			v, null := g.constant(a.Expr, "a time zone", types.String)
			if null || !types.HasZone(g.Type(at)) {
				g.fail(a.Expr, sqlstate.InvalidParameter, "time_zone needs a zone, and a time of type timestamptz")
			}
			g.zone = v.Bytes
			g.checkWindows(a.Expr, plan.WindowSpec{Kind: plan.TumblingWindow, SizeMonths: 1, TimeZone: g.zone})
		default:
			g.fail(&a.Alias, sqlstate.UndefinedFunction, "gap_fill cannot take the argument %q", a.Alias.Name)
		}
	}
}

// bindStep returns a lower bound for the length of a step, in microseconds.
func (g *gapFiller) bindStep(at string) int64 {
	tree, t := g.at.Args[2], g.Type(at)
	if t.ID() != arrow.TIMESTAMP && t.ID() != arrow.DATE32 {
		g.fail(g.at.Args[1], sqlstate.DatatypeMismatch, "the time of gap_fill must be a timestamp or a date, not %s",
			types.Name(t))
	}
	months, fixed := g.windowLength(tree)
	if t.ID() == arrow.DATE32 && fixed.Microseconds()%calendar.Day != 0 {
		g.fail(tree, sqlstate.InvalidParameter, "the step between dates must be a whole number of days")
	}
	g.step = g.cast(tree, g.expr(tree), types.Interval)
	shortest := int64(months)*27*calendar.Day + fixed.Microseconds()
	if g.zone != "" { // a change of the clock shortens a day
		shortest -= shortest / 4
	}
	return shortest
}

func (g *gapFiller) instant(t plan.Expr) plan.Expr {
	if g.MustTypeOf(t).ID() == arrow.DATE32 {
		return plan.Cast(t, types.Timestamp)
	}
	return t
}

// advanced returns the time of a new row. Like windows, it ignores the time zone of the session.
func (g *gapFiller) advanced(column string, previous plan.Expr) plan.Expr {
	from, distance := g.instant(previous), g.step.Mul(g.index)
	// Months differ in length, so the last millisecond of a window must follow its end.
	followsEnd := g.bounds[column].part == lastMillisecond
	if followsEnd {
		from = from.Add(time.Millisecond)
	}
	later := from.Add(distance)
	if g.zone != "" {
		later = plan.Call("date_add", from, distance, g.zone)
	}
	if followsEnd {
		later = later.Sub(time.Millisecond)
	}
	g.typeOf(g.at, later)
	return g.Convert(later, g.MustTypeOf(previous))
}

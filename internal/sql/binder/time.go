package binder

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// timeWindow describes a function that assigns rows to windows.
type timeWindow struct {
	kind    plan.WindowKind
	lengths []string // the names of its intervals, which follow the table and the time column
}

var timeWindows = map[string]timeWindow{
	"tumble":   {plan.TumblingWindow, []string{"size"}},
	"hop":      {plan.HoppingWindow, []string{"slide", "size"}},
	"cumulate": {plan.CumulatingWindow, []string{"step", "size"}},
	"session":  {plan.SessionWindow, []string{"gap"}},
}

// maxOverlap is the largest number of windows that a row may be in.
const maxOverlap = 10_000

// windowedTable returns the columns of a table with the bounds of its windows, which hide older bounds.
func windowedTable(of *scope, w *algebra.TimeWindow) (t table) {
	if of.tables != nil {
		t.name = of.tables[0].name
	}
	hadWindows := slices.ContainsFunc(of.columns, func(c Output) bool { return c.Name == "window_end" })
	t.columns = slices.DeleteFunc(slices.Clone(of.columns), func(c Output) bool {
		isOlderTime := c.Name == "window_time" && (hadWindows || c.Column == w.Time)
		return c.Name == "window_start" || c.Name == "window_end" || isOlderTime
	})
	t.columns = append(t.columns,
		Output{Name: "window_start", Column: w.Start}, Output{Name: "window_end", Column: w.End})
	return t
}

// windowArguments returns the table, the time column or nil, and the intervals.
func (b *Binder) windowArguments(f *parser.TableFunction) (args, partition []parser.Expr) {
	names := append([]string{"data", "timecol"}, timeWindows[f.Name].lengths...)
	args = slices.Clone(f.Args)
	if len(args) > 1 && len(args) < len(names) {
		if _, isColumn := args[1].(*parser.Name); !isColumn {
			args = slices.Insert(args, 1, nil)
		}
	}
	args = append(args, make([]parser.Expr, max(0, len(names)-len(args)))...)
	for _, a := range f.Named {
		i := slices.Index(names, a.Alias.Normalized())
		switch row, isRow := a.Expr.(*parser.Operation); {
		case i >= 0 && args[i] == nil:
			args[i] = a.Expr
		case slices.Contains(windowOptions, a.Alias.Normalized()):
			// See applyWindowOptions.
		case a.Alias.Normalized() != "partition" || f.Name != "session":
			b.fail(&a.Alias, sqlstate.UndefinedFunction, "%s cannot take the argument %q", f.Name, a.Alias.Name)
		case isRow && row.Op == "row":
			partition = row.Args
		default:
			partition = []parser.Expr{a.Expr}
		}
	}
	if len(args) != len(names) || args[0] == nil || slices.Contains(args[2:], nil) || f.Ordinality {
		b.fail(f, sqlstate.UndefinedFunction, "%s takes a table, optionally its time column, and the %s", f.Name,
			strings.Join(names[2:], " and the "))
	}
	return args, partition
}

// eventTime finds the time column of a window function that names none.
func (k *block) eventTime(f *parser.TableFunction) parser.Expr {
	var times []Output
	for _, c := range k.scope.columns {
		if k.eventTimes[c.Column] {
			return &bound{f.Span, plan.Col(c.Column)}
		}
		if k.Type(c.Column).ID() == arrow.TIMESTAMP {
			times = append(times, c)
		}
	}
	if len(times) != 1 {
		k.fail(f, sqlstate.UndefinedColumn, "the table has no WATERMARK: name its time column, as in %s(t, at, ...)",
			f.Name)
	}
	return &bound{f.Span, plan.Col(times[0].Column)}
}

// assignWindows adds the bounds of windows to node. args has the time and the intervals.
func (k *block) assignWindows(at node, function string, args []parser.Expr, partition []plan.Expr) *algebra.TimeWindow {
	t := k.expr(args[0])
	if id := k.MustTypeOf(t).ID(); id == arrow.DATE32 {
		t = plan.Cast(t, types.Timestamp)
	} else if id != arrow.TIMESTAMP {
		k.fail(args[0], sqlstate.DatatypeMismatch, "the time of %s must be a timestamp, not %s",
			function, types.Name(k.MustTypeOf(t)))
	}
	w := &algebra.TimeWindow{WindowSpec: k.windowLengths(function, args[1:]), Time: k.column(at, "time", t)}
	k.alignToZone(w)
	w.Start, w.End = k.New("start", k.Type(w.Time)), k.New("end", k.Type(w.Time))
	k.windowBounds[w.Start], k.windowBounds[w.End] = windowBound{windowStart, w}, windowBound{windowEnd, w}
	n := &algebra.Node{Op: algebra.TimeWindowOp, Window: w}
	for _, e := range partition {
		n.Keys = append(n.Keys, k.column(at, "partition", e))
	}
	n.Keys, n.Inputs, k.node = unique(n.Keys), []*algebra.Node{k.node}, n
	return w
}

// groupWindow handles Flink's GROUP BY TUMBLE(t, size), HOP or SESSION. It returns GROUP BY with the bounds
// of the window in place of the call.
func (k *block) groupWindow(groupBy []parser.Expr) []parser.Expr {
	i := slices.IndexFunc(groupBy, func(e parser.Expr) bool {
		c, ok := e.(*parser.Call)
		return ok && timeWindows[c.Name].kind != ""
	})
	if i < 0 {
		return groupBy
	}
	defer k.enter(clause{name: "GROUP BY"})()
	c, others := groupBy[i].(*parser.Call), slices.Delete(slices.Clone(groupBy), i, i+1)
	if lengths := timeWindows[c.Name].lengths; len(c.Args) != 1+len(lengths) {
		k.fail(c, sqlstate.UndefinedFunction, "%s takes a time and the %s", c.Name, strings.Join(lengths, " and the "))
	}
	var partition []plan.Expr
	if c.Name == "session" {
		partition = k.exprs(others)
	}
	w := k.assignWindows(c, c.Name, c.Args, partition)
	k.checkZone(c, w)
	k.groupedBy = groupWindow{c.Name, k.exprs(c.Args), w}
	return append(others, &bound{c.Span, plan.Col(w.Start)}, &bound{c.Span, plan.Col(w.End)})
}

// windowBound binds a function such as tumble_start, or returns false for any other.
func (k *block) windowBound(c *parser.Call) (e plan.Expr, ok bool) {
	function, which, _ := strings.Cut(c.Name, "_")
	if timeWindows[function].kind == "" || !slices.Contains([]string{"start", "end", "rowtime", "proctime"}, which) {
		return e, false
	}
	g := k.groupedBy
	if g.function != function || !slices.EqualFunc(g.args, k.exprs(c.Args), algebra.Equal) {
		k.fail(c, sqlstate.GroupingError, "%s needs %s with the same arguments in GROUP BY", c.Name, function)
	}
	switch which {
	case "rowtime":
		return windowTime(g.End), true
	case "proctime":
		return k.procTime(), true
	}
	return plan.Col(map[string]string{"start": g.Start, "end": g.End}[which]), true
}

// timeJoin binds ASOF JOIN, and a join with a table FOR SYSTEM_TIME AS OF a time. It returns nil if that
// is an ordinary join with the current rows.
func (b *Binder) timeJoin(j *parser.Join, left, right *algebra.Node, on parser.Expr, s *scope) *algebra.Node {
	ref, _ := j.Right.(*parser.TableRef)
	if !j.AsOf && (ref == nil || ref.AsOf == nil || b.readsPast(ref)) {
		return nil
	}
	if (j.Kind != "inner" && j.Kind != "left") || on == nil {
		b.unsupported(j, "an as-of join that is not an inner or left join with a condition")
	}
	k := b.newBlock(j, left, s)
	conditions := algebra.Conjuncts(k.condition(clause{name: "ON"}, on))
	if len(k.deferred) > 0 || correlated(left) || correlated(right) {
		b.unsupported(j, "an as-of join with a subquery in its condition, or with columns of an outer query")
	}
	switch {
	case j.AsOf && j.Using != nil: // the last column is the time
		conditions[len(conditions)-1].Op = plan.OpGe
	case !j.AsOf:
		at := k.in(clause{name: "FOR SYSTEM_TIME AS OF"}, ref.AsOf)
		call, _ := ref.AsOf.(*parser.Call) // in a query that runs once, proctime() is bound to a constant
		if (call != nil && call.Name == "proctime") || at.Column == algebra.ProcTime || b.procTimes[at.Column] {
			if runsOnce := !b.env.Now.IsZero(); runsOnce && !right.HasConnectorLookups() {
				return nil
			}
			if slices.Contains(algebra.ColumnsOf(conditions...), algebra.Now) {
				b.fail(on, sqlstate.Unsupported, "a lookup joins each row once, so its condition cannot follow "+
					"the clock: compare with the time of the event, or use the clock in WHERE")
			}
			return algebra.Lookup(left, right, conditions, j.Kind == "left")
		}
		if v, ok := b.versionsOf(ref, right); ok {
			return b.joinVersions(j, left, at, v, conditions)
		}
		i := slices.IndexFunc(right.Columns(), func(c string) bool { return b.eventTimes[c] })
		if i < 0 {
			b.fail(ref.AsOf, sqlstate.Unsupported, "FOR SYSTEM_TIME AS OF needs proctime(), or a table with a WATERMARK")
		}
		conditions = append(conditions, at.Ge(plan.Col(right.Columns()[i])))
	}
	return b.asOf(on, [2]*algebra.Node{left, right}, conditions, j.Kind == "left")
}

func correlated(n *algebra.Node) bool {
	return slices.ContainsFunc(sortedKeys(n.Free()), func(c string) bool {
		return c != algebra.Now && c != algebra.ProcTime
	})
}

// asOf computes the operands of the conditions as columns of one type.
func (b *Binder) asOf(at node, inputs [2]*algebra.Node, conditions []plan.Expr, keepUnmatched bool) *algebra.Node {
	mirrored := map[plan.ExprOp]plan.ExprOp{
		plan.OpEq: plan.OpEq, plan.OpLt: plan.OpGt, plan.OpLe: plan.OpGe, plan.OpGt: plan.OpLt, plan.OpGe: plan.OpLe,
	}
	var keys [2][]string
	var compare []plan.Expr
	for _, e := range conditions {
		if mirrored[e.Op] != "" && !inputs[0].Has(e.Args[0].Columns()...) {
			e = plan.Expr{Op: mirrored[e.Op], Args: []plan.Expr{e.Args[1], e.Args[0]}}
		}
		if mirrored[e.Op] == "" || !inputs[0].Has(e.Args[0].Columns()...) || !inputs[1].Has(e.Args[1].Columns()...) {
			compare = nil
			break
		}
		t, operands := b.commonType(at, "ASOF JOIN", e.Args), make([]plan.Expr, 2)
		for i := range inputs {
			if operands[i] = b.cast(at, e.Args[i], t); operands[i].Op != plan.OpCol {
				column := b.define("key", operands[i])
				inputs[i], operands[i] = inputs[i].Extend(column), plan.Col(column.Name)
			}
			if e.Op == plan.OpEq {
				keys[i] = append(keys[i], operands[i].Column)
			}
		}
		e.Args = operands
		if e.Op != plan.OpEq {
			compare = append(compare, e)
		}
	}
	if len(compare) != 1 {
		b.fail(at, sqlstate.Unsupported, "the condition of an as-of join must have one inequality between its inputs, "+
			"and otherwise only equalities between them")
	}
	return algebra.AsOf(inputs[0], inputs[1], keys, compare[0], keepUnmatched)
}

package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
)

// The functions in this file find out where a query asks for event time. They look only at its text. Whether its rows
// have an event time, and when they are final, are traits of the typed plan, which package lower consults.

// Timing holds an operator's requirements for the time of its input.
type Timing struct {
	// Final asks for each row once, when it can no longer change, instead of the rows of open windows.
	Final bool
	// UsesTime permits operators that drop late rows, and asks them to keep the event time.
	UsesTime bool
}

// TimingOf returns the timing of a statement with or without emit = 'final' and state_ttl.
func TimingOf(isFinal, hasTTL bool) Timing {
	return Timing{Final: isFinal, UsesTime: isFinal || hasTTL}
}

// OfInput returns the timing of an input of n, given the timing of n.
func (t Timing) OfInput(n *Node, input int) Timing {
	switch n.Op {
	case LookupOp:
		if input == 1 { // a row is joined with whatever the table has
			return Timing{}
		}
	case TimeWindowOp: // a retraction could split a session
		return Timing{Final: t.Final || n.Window.Kind == plan.SessionWindow, UsesTime: true}
	case AsOfOp, MatchOp, SortOp, ProcessOp: // these process rows in the order of their event times
		return Timing{Final: true, UsesTime: true}
	}
	return t
}

// timingsOf returns the combined requirements of each node's parents. nodes must be in postorder.
func timingsOf(nodes []*Node, root Timing) map[*Node]Timing {
	timings := map[*Node]Timing{nodes[len(nodes)-1]: root}
	for _, n := range slices.Backward(nodes) {
		for i, in := range n.Inputs {
			was, asked := timings[in], timings[n].OfInput(n, i)
			timings[in] = Timing{Final: was.Final || asked.Final, UsesTime: was.UsesTime || asked.UsesTime}
		}
	}
	return timings
}

// timeColumns returns the columns of a table that bound the event time of its rows.
func (t *Table) timeColumns() []string {
	if t.EventTime != "" && !t.Changing {
		return append(slices.Clip(t.TimeColumns), t.EventTime)
	}
	return t.TimeColumns
}

// hasEventTime reports whether n reads a table whose rows the watermark makes final.
func hasEventTime(n *Node) bool {
	return slices.ContainsFunc(Scans(n), func(scan *Node) bool { return scan.Table.timeColumns() != nil })
}

// timeValues is the set of the event times of a plan, and of the columns that are computed from them.
type timeValues map[string]bool

// timeValuesOf needs the nodes of a plan in postorder.
func timeValuesOf(nodes []*Node) timeValues {
	times := timeValues{}
	for _, n := range nodes {
		for _, e := range n.Exprs {
			isScanned := n.Op == ScanOp && slices.Contains(n.Table.timeColumns(), e.Column)
			if isScanned || (n.Op == ProjectOp && times.hasAny(e.Columns())) {
				times[e.Name] = true
			}
		}
		if n.Op == ProcessOp && n.Process.ResultTime.Name != "" && times[n.Process.Time.Column] {
			times[n.Process.ResultTime.Name] = true
		}
		if n.Op == TimeWindowOp && times[n.Window.Time] {
			times[n.Window.Start], times[n.Window.End] = true, true
		}
	}
	return times
}

func (times timeValues) hasAny(columns []string) bool {
	return slices.ContainsFunc(columns, func(column string) bool { return times[column] })
}

// areCompared reports whether n is a join whose condition may bound the event time of an input.
func (times timeValues) areCompared(n *Node) bool {
	if n.Op != JoinOp || !hasEventTime(n.Inputs[0]) || !hasEventTime(n.Inputs[1]) {
		return false
	}
	return times.hasAny(ColumnsOf(eventtime.Comparisons(n.Exprs...)...))
}

// needEventTime returns the streams whose event time some operator may use, and the joins that may use it. nodes must
// be in postorder.
func needEventTime(nodes []*Node, root Timing) map[*Node]bool {
	times, timings := timeValuesOf(nodes), timingsOf(nodes, root)
	isStream := map[*Node]bool{}
	for _, n := range nodes {
		isStream[n] = n.Op == ScanOp && n.Table.timeColumns() != nil
		for _, in := range n.Inputs {
			isStream[n] = isStream[n] || isStream[in]
		}
	}
	needs := map[*Node]bool{}
	for _, n := range slices.Backward(nodes) {
		needs[n] = isStream[n] && (needs[n] || timings[n].UsesTime || times.areCompared(n))
		for _, in := range n.Inputs {
			needs[in] = needs[in] || needs[n]
		}
	}
	return needs
}

// UsesEventTime reports whether an operator of an optimized plan may depend on the event times of its rows.
func UsesEventTime(root *Node, timing Timing) bool {
	nodes := Postorder(root)
	times := timeValuesOf(nodes)
	for _, n := range nodes {
		switch n.Op {
		case TimeWindowOp, AsOfOp, MatchOp, SortOp:
			return true
		case ProcessOp:
			if n.Process.Time.Name != "" {
				return true
			}
		case AggregateOp, TopOp, WindowOp:
			isOrderedByTime := len(n.Order) > 0 && times[n.Order[0].Column]
			if timing.UsesTime && (times.hasAny(n.Keys) || isOrderedByTime) {
				return true
			}
		case JoinOp:
			if times.areCompared(n) {
				return true
			}
		}
	}
	return false
}

// UsesArrival reports whether an operator of an optimized plan may depend on the order in which its rows arrive.
func UsesArrival(root *Node) bool {
	nodes := Postorder(root)
	times := timeValuesOf(nodes)
	for _, n := range nodes {
		switch n.Op {
		case ProcessOp:
			return true
		case TopOp, WindowOp, MatchOp:
			if len(n.Order) > 0 && (times[n.Order[len(n.Order)-1].Column] || Contains(n, ArrivalOp)) {
				return true
			}
		case AggregateOp:
			if slices.ContainsFunc(n.Aggs, func(a plan.Agg) bool { return a.IsByEventTime }) {
				return true
			}
		}
	}
	return false
}

// LooksAhead reports whether the window functions of n wait for later rows, however long these take to arrive.
func (n *Node) LooksAhead() bool {
	countsRows := !n.Frame.Range && n.Frame.End.Number != "" && n.Frame.End.Number[0] != '-'
	return countsRows || slices.ContainsFunc(n.Aggs, func(a plan.Agg) bool { return a.Func == plan.LeadFunc })
}

// LooksBack reports whether the window functions of n need no later rows.
func (n *Node) LooksBack() bool {
	measuresValues := n.Frame.Range && (n.Frame.Start.Number != "" || n.Frame.Start.SortColumn > 0)
	endsAtCurrentRow := n.Frame.End == plan.FrameBound{} && !measuresValues
	return endsAtCurrentRow && !n.LooksAhead() && !n.ReadsWholePartition()
}

// ReadsWholePartition reports whether the window functions of n may need all later rows.
func (n *Node) ReadsWholePartition() bool {
	countsAllRows := func(a plan.Agg) bool {
		return a.Func == plan.NtileFunc || a.Func == plan.PercentRankFunc || a.Func == plan.CumeDistFunc
	}
	return n.Frame.End.Unbounded || slices.ContainsFunc(n.Aggs, countsAllRows)
}

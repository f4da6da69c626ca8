package match

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// measures computes the result columns of matches from their labels.
type measures struct {
	*table
	lists []*aggfunc.List // by result; nil unless it is an aggregate

	// The rows that the current column reads.
	entries   []uint32
	variables []int    // anyVariable for a row outside of its match
	owners    []uint32 // of an aggregate: the index of each row's match
	positions []int    // of an aggregate
	all       operator.Selection
}

func newMeasures(t *table) (m *measures, err error) {
	m = &measures{table: t, lists: make([]*aggfunc.List, len(t.results))}
	for i, v := range t.results {
		if v.navigates() || v.Func == plan.MatchNumberFunc {
			continue
		}
		// As in a frame, an aggregate without ORDER BY follows the order of the rows.
		m.lists[i], err = aggfunc.NewList([]plan.Agg{v.Agg}, v.argSchema, aggfunc.Context{InWindow: true, InFrames: true})
		if err != nil {
			return nil, err
		}
	}
	return m, nil
}

// compute returns one row for each outcome, or with AllRows for each of its rows. It sets the errors of
// the outcomes for which a measure fails. The caller must release the columns.
func (m *measures) compute(outcomes []outcome, out operator.Collector) (cols []arrow.Array, err error) {
	cols = make([]arrow.Array, len(m.results))
	for i, list := range m.lists {
		m.entries, m.variables, m.owners, m.positions = m.entries[:0], m.variables[:0], m.owners[:0], m.positions[:0]
		v := &m.results[i]
		switch {
		case v.Func == plan.MatchNumberFunc:
			cols[i] = columnOf(v.typ, len(outcomes), func(i int) (types.Value, bool) {
				return types.Value{Int: outcomes[i].number}, true
			})
		case list != nil:
			if cols[i], err = m.aggregate(v, list, outcomes, out); err != nil {
				release(cols)
				return nil, err
			}
		case m.isRunning(v):
			cols[i] = m.navigateRunning(v, outcomes)
		default:
			cols[i] = m.navigate(v, outcomes)
		}
		if m.AllRows && !m.isRunning(v) {
			cols[i] = repeatForRows(cols[i], outcomes)
		}
	}
	return cols, nil
}

func (m *measures) navigate(v *value, outcomes []outcome) arrow.Array {
	for _, o := range outcomes {
		position := o.nth(v.variable, v.N, v.Func == plan.FirstValueFunc)
		if v.field != classifierField {
			m.entries = append(m.entries, o.search.entry(position, v.Prev))
			continue
		}
		variable := anyVariable
		for l := o.labels; l != nil && variable == anyVariable; l = l.previous {
			if l.from <= position-v.Prev {
				variable = l.variable
			}
		}
		m.variables = append(m.variables, variable)
	}
	return m.column(v.field)
}

func (m *measures) column(field int) arrow.Array {
	if field != classifierField {
		return m.take(field, m.entries)
	}
	return columnOf(types.String, len(m.variables), func(i int) (types.Value, bool) {
		if m.variables[i] == anyVariable {
			return types.Value{}, false
		}
		return types.Value{Bytes: m.Variables[m.variables[i]]}, true
	})
}

func (m *measures) aggregate(v *value, list *aggfunc.List, outcomes []outcome,
	out operator.Collector) (arrow.Array, error) {
	m.listRows(v.variable, outcomes)
	accumulators := rowstore.NewBuffer(list.Schema)
	accumulators.Extend(len(outcomes))
	if len(m.entries) > 0 {
		args, err := m.arguments(v, outcomes)
		if err != nil {
			return nil, err
		}
		b, err := list.Bind(batch.New(v.argSchema, args, len(m.entries), nil), out)
		defer b.Release()
		if err != nil {
			return nil, err
		}
	}
	result, added := builderOf(v.typ), 0
	for i := range outcomes {
		o, slot := &outcomes[i], uint32(i)
		last := o.end - 1
		if m.isRunning(v) {
			last = o.start
		}
		for ; last < o.end; last++ {
			from := added
			for added < len(m.owners) && m.owners[added] == slot && m.positions[added] <= last {
				added++
			}
			if from < added { // the aggregates of frames update one slot at a time
				list.UpdateUnchecked(accumulators.Cols, m.all.First(added)[from:], m.owners[from:added])
			}
			list.EmitOne(accumulators.Cols, slot, result, []int{0})
			if reason := list.Failure(accumulators.Cols, slot); reason != "" && o.err == nil {
				o.err = sqlstate.OutOfRange.Errorf("%s", reason)
			}
		}
	}
	return result.Build()[0], nil
}

// listRows lists the rows of a variable in all outcomes, in order.
func (m *measures) listRows(variable int, outcomes []outcome) {
	for i, o := range outcomes {
		first := len(m.entries)
		o.runs(variable, func(l *label, end int) {
			for position := end - 1; position >= l.from; position-- {
				m.entries, m.positions = append(m.entries, o.search.row(position).entry), append(m.positions, position)
				m.variables, m.owners = append(m.variables, l.variable), append(m.owners, uint32(i))
			}
		})
		slices.Reverse(m.entries[first:])
		slices.Reverse(m.variables[first:])
		slices.Reverse(m.positions[first:])
	}
}

// arguments evaluates the arguments of an aggregate for the listed rows. The caller must release them.
func (m *measures) arguments(v *value, outcomes []outcome) (args []arrow.Array, err error) {
	classifier := m.in.Columns.NumFields()
	cols := make([]arrow.Array, classifier+1)
	for _, e := range v.args {
		for _, field := range e.reads {
			if field == classifier {
				cols[field] = m.column(classifierField)
			} else {
				cols[field] = m.column(field)
			}
		}
		arg, err := e.Eval(cols, len(m.entries))
		release(cols)
		args = append(args, arg)
		err = eachFailure(err, func(i int32, reason error) {
			if o := &outcomes[m.owners[i]]; o.err == nil {
				o.err = fmt.Errorf("the argument of %s: %w", v.Func, reason)
			}
		})
		if err != nil {
			release(args)
			return nil, err
		}
	}
	return args, nil
}

package join

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// pairChoice leaves out the pairs that the next operator ignores, so that a join copies only their few columns by
// which that operator recognizes them. A top-1 behind a join, for example, ignores most of its rows.
type pairChoice struct {
	next    operator.RuntimeFilter // nil: all pairs are needed
	columns pairColumns
	at      []int // of columns, in the output
	out     *arrow.Schema
	spreads [2]bool // by input: see canSpread
	chosen  []int32
}

// Ask implements Asker.
func (j *join) Ask(next operator.RuntimeFilter) {
	at, ok := next.FilterColumns()
	e := j.emitter
	// A row for which an expression fails does not reach the next operator, which would have left out others in
	// its favour.
	if !ok || e.project != nil {
		return
	}
	c := pairChoice{next: next, at: at, out: e.out}
	c.columns.dictionarySide = -1
	var fields []arrow.Field
	for _, i := range at {
		fields, c.columns.from = append(fields, e.out.Field(i)), append(c.columns.from, e.columns.from[i])
	}
	c.columns.schema = arrow.NewSchema(fields, nil)
	c.spreads = [2]bool{c.columns.canSpread(0), c.columns.canSpread(1)}
	e.chosen = c
}

// of returns the pairs that the next operator needs, in the memory of pairs.
func (c *pairChoice) of(j *join, pairs []pair) []pair {
	if c.next == nil || len(pairs) == 0 {
		return pairs
	}
	b, cols := &batch.Batch{Schema: c.out, Cols: make([]arrow.Array, c.out.NumFields())}, []arrow.Array(nil)
	along := c.spreads[j.in] && j.along(pairs)
	if along {
		cols, b.N = c.columns.spread(j, pairs), j.b.N
		b.Rows, b.Sel = j.rowsAlong(pairs)
	} else {
		cols, b.N = c.columns.gather(j, pairs), len(pairs)
		b.Rows = j.rowsOf(pairs)
	}
	for k, i := range c.at {
		b.Cols[i] = cols[k]
	}
	c.chosen = c.next.Prefilter(b, c.chosen[:0])
	at := 0
	for k, row := range c.chosen {
		if !along {
			at = int(row)
		}
		for along && pairs[at].row < row {
			at++
		}
		pairs[k] = pairs[at]
	}
	for _, col := range cols {
		col.Release()
	}
	return pairs[:len(c.chosen)]
}

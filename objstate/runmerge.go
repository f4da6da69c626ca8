package objstate

import (
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// mergers lends the buffers of merges, so that idle tables hold none.
var mergers = sync.Pool{New: func() any { return new(segment.Merger) }}

func borrowMerger() *segment.Merger { return mergers.Get().(*segment.Merger) }

func returnMerger(m *segment.Merger) {
	m.Reset()
	mergers.Put(m)
}

// timeColumn repeats the time in the suffix of each row, so that a merge need not parse the keys.
var timeColumn = arrow.Field{Name: ":expiry", Type: arrow.PrimitiveTypes.Int64}

// blockSchema returns the columns of a table's runs in memory.
func (s Spec) blockSchema() segment.Schema {
	if s.PeriodWidth == 0 {
		return s.Columns()
	}
	return append(slices.Clip(s.Columns()), timeColumn)
}

// mergeRules determine the output of a merge.
type mergeRules struct {
	schema  segment.Schema // see Spec.blockSchema
	isTimed bool
	expired base.Time // if the table is timed, the rows up to this time are dropped
	bottom  bool      // no older rows exist, so tombstones are dropped
}

// result returns the rows of a merge that have not expired.
func (x *mergeRules) result(m *segment.Merger) []segment.Position {
	positions := m.Result(x.bottom)
	if !x.isTimed {
		return positions
	}
	times := len(x.schema) - 1
	return slices.DeleteFunc(positions, func(p segment.Position) bool {
		return base.Time(m.Block(p).Cols[times].Ints[p.Row]) <= x.expired
	})
}

// appendResult copies the result of a merge to new blocks at the end of a run. The rows have about
// rowBytes each.
func (x *mergeRules) appendResult(out *run, m *segment.Merger, rowBytes int64) {
	positions := x.result(m)
	most := int(max(1, min(blockRows, blockBytes/max(1, rowBytes))))
	for blocks := (len(positions) + most - 1) / most; blocks > 0; blocks-- {
		n := (len(positions) + blocks - 1) / blocks
		rows := segment.New(x.schema)
		m.Gather(rows, positions[:n])
		out.append(newBlock(rows, x.isTimed))
		positions = positions[n:]
	}
}

// merge is a run that may still be incomplete. Each step moves the first rows of the inputs to the
// end of the output, so the output and the rest of the inputs are valid runs at any time. A large
// merge therefore needs neither a long pause nor twice the memory.
type merge struct {
	out    run
	inputs []run // oldest first; nil once the merge has finished
}

func (g *merge) rows() int {
	n := g.out.rows
	for i := range g.inputs {
		n += g.inputs[i].rows
	}
	return n
}

// step merges up to two blocks of each input, and returns the number of rows that it has read.
func (g *merge) step(x *mergeRules) (read int) {
	var last []byte
	rows, bytes := 0, int64(0)
	for i := range g.inputs {
		in := &g.inputs[i]
		rows, bytes = rows+in.rows, bytes+in.bytes
		if len(in.blocks) <= 2 {
			continue
		}
		second := in.blocks[1].rows
		if key := second.Key(second.Len() - 1); last == nil || string(key) < string(last) {
			last = key
		}
	}
	m := borrowMerger()
	defer returnMerger(m)
	read = rows
	for i := range slices.Backward(g.inputs) {
		g.inputs[i].moveUpTo(last, m)
		m.EndInput()
		read -= g.inputs[i].rows
	}
	// The overhead of tiny blocks must not make their rows seem wide.
	x.appendResult(&g.out, m, bytes/int64(max(rows, blockRows/16)))
	if last == nil {
		g.inputs = nil
	}
	return read
}

// spine is a list of runs, oldest first, in which each is larger than all newer runs together. It
// thus has a logarithmic number of runs, and each row is copied a logarithmic number of times. This
// is the logarithmic method of Bentley and Saxe (1980), under the name that Differential Dataflow
// gives it.
type spine []merge

// push adds the newest run. Its merges are left to work.
func (s *spine) push(r run) {
	if r.rows > 0 {
		*s = append(*s, merge{out: r})
		s.plan()
	}
}

// plan starts the merge that restores the order of sizes among the runs after the last unfinished merge.
func (s *spine) plan() {
	first, newer := len(*s), 0
	for i := len(*s) - 1; i >= 0 && (*s)[i].inputs == nil; i-- {
		if (*s)[i].out.rows <= newer {
			first = i
		}
		newer += (*s)[i].out.rows
	}
	s.mergeFrom(first)
}

// extend appends r to the newest run if all of its hashes are greater, and reports whether it has. The
// pieces of a step in hash order thus become one run without a copy. Tiny blocks are left to a merge.
func (s spine) extend(r run) bool {
	if len(s) == 0 || r.rows < blockRows/8 {
		return false
	}
	newest := &s[len(s)-1]
	blocks := newest.out.blocks
	if newest.inputs != nil || len(blocks) == 0 || blocks[len(blocks)-1].last >= r.blocks[0].first {
		return false
	}
	for _, b := range r.blocks {
		newest.out.append(b)
	}
	return true
}

// mergeFrom starts a merge of all runs from an index on, unless there are fewer than two.
func (s *spine) mergeFrom(first int) {
	if first >= len(*s)-1 {
		return
	}
	inputs := (*s)[first:].runs()
	clear((*s)[first:])
	*s = append((*s)[:first], merge{inputs: inputs})
}

// runs returns all runs, oldest first. They share their lists of blocks with s.
func (s spine) runs() (all []run) {
	for r := range s.newestFirst {
		all = append(all, *r)
	}
	slices.Reverse(all)
	return all
}

// newestFirst yields the runs that have rows.
func (s spine) newestFirst(yield func(*run) bool) {
	for i := len(s) - 1; i >= 0; i-- {
		g := &s[i]
		for k := len(g.inputs) - 1; k >= 0; k-- {
			if g.inputs[k].rows > 0 && !yield(&g.inputs[k]) {
				return
			}
		}
		if g.out.rows > 0 && !yield(&g.out) {
			return
		}
	}
}

// work advances each unfinished merge by about the given number of rows. The rules are those for the
// oldest run.
func (s *spine) work(x mergeRules, rows int) {
	finished := false
	for i := range *s {
		g := &(*s)[i]
		for left := rows; g.inputs != nil && left > 0; {
			left -= g.step(&x)
			finished = finished || g.inputs == nil
		}
		x.bottom = false
	}
	if finished {
		*s = slices.DeleteFunc(*s, func(g merge) bool { return g.rows() == 0 })
		s.plan()
	}
}

// dropExpired removes the runs whose rows have all expired by a time.
func (s *spine) dropExpired(until base.Time) {
	*s = slices.DeleteFunc(*s, func(g merge) bool { return g.inputs == nil && g.out.latest <= until })
}

// size returns the number of rows in all runs, and their memory.
func (s spine) size() (rows int, bytes int64) {
	for r := range s.newestFirst {
		rows, bytes = rows+r.rows, bytes+r.bytes
	}
	return rows, bytes
}

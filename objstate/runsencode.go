package objstate

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// frozenRuns is the runs that a table has gained between two barriers. The encoding goroutine merges
// them, and writes the result.
type frozenRuns struct {
	inputs  []run // oldest first
	rules   mergeRules
	packing *segment.Packing
	// merged receives the result, so that the table need not merge the same runs again. It is nil if the
	// table will drop them anyway.
	merged *atomic.Pointer[run]
}

// eachBlock yields the blocks of the merged run.
func (x *frozenRuns) eachBlock(yield func(*block) error) error {
	g := merge{inputs: x.inputs}
	if len(x.inputs) == 1 && !x.rules.isTimed {
		g = merge{out: x.inputs[0]}
	}
	for done := 0; ; g.step(&x.rules) {
		for ; done < len(g.out.blocks); done++ {
			if err := yield(&g.out.blocks[done]); err != nil {
				return err
			}
			if x.merged == nil {
				g.out.blocks[done].rows, g.out.blocks[done].hashes = nil, nil
			}
		}
		if g.inputs == nil {
			break
		}
	}
	if x.merged != nil {
		x.merged.Store(&g.out)
	}
	return nil
}

// runWriter writes the blocks of a run to one segment for each period.
type runWriter struct {
	f        *Frozen
	p        *part
	expiry   base.Time
	keyWidth int
	earliest base.Time // of all rows
	bytes    int64     // of all rows
	in       int       // index of the hash range that the rows have reached
	outputs  []*runOutput
}

// runOutput is the segment of one period.
type runOutput struct {
	*segment.Writer
	Meta
}

// encodeRuns is encodePart for a table of runs.
func (f *Frozen) encodeRuns(p *part, expiry base.Time, x *frozenRuns, add addSegment) error {
	first := &x.inputs[0].blocks[0]
	w := runWriter{f: f, p: p, expiry: expiry, keyWidth: first.keyWidth, earliest: first.earliest}
	for _, in := range x.inputs {
		for i := range in.blocks {
			w.bytes += in.blocks[i].rows.Bytes()
			w.earliest = min(w.earliest, in.blocks[i].earliest)
			if in.blocks[i].keyWidth != w.keyWidth {
				w.keyWidth = 0
			}
		}
	}
	err := x.eachBlock(func(b *block) error {
		rows := *b.rows
		rows.Cols, rows.Packing = rows.Cols[:len(p.Columns())], x.packing
		return w.write(b, &rows)
	})
	if err != nil {
		return err
	}
	slices.SortFunc(w.outputs, func(a, b *runOutput) int { return cmp.Compare(a.Period.Lo, b.Period.Lo) })
	for _, out := range w.outputs {
		seg, info, err := out.Finish()
		if err != nil {
			return err
		}
		out.Info = info
		if err := add(seg, out.Meta); err != nil {
			return err
		}
	}
	return nil
}

// write appends a block, whose stored columns are in rows.
func (w *runWriter) write(b *block, rows *segment.Rows) error {
	for from := b.from; from < len(b.hashes); {
		for uint64(b.hashes[from]) >= w.f.s.o.Ranges[w.in].Hi {
			w.in++
		}
		partition, to := w.f.s.o.Ranges[w.in], from+1
		period, isLive := Period{}, true
		var times []int64
		if w.p.PeriodWidth > 0 {
			times = b.rows.Cols[len(b.rows.Cols)-1].Ints
			earliest := func() base.Time { return w.earliest }
			period, isLive = w.f.period(w.p, w.in, w.expiry, base.Time(times[from]), rows.Ops[from], earliest)
		}
		for to < len(b.hashes) && partition.Contains(b.hashes[to]) &&
			(times == nil || period.Contains(base.Time(times[to]))) {
			to++
		}
		if isLive {
			out, err := w.output(period, partition)
			if err == nil {
				err = out.AppendRows(rows, from, to)
			}
			if err != nil {
				return err
			}
		}
		from = to
	}
	return nil
}

// output returns the segment for the next rows of a period, which belong to the given partition.
func (w *runWriter) output(period Period, partition rowkey.Range) (*runOutput, error) {
	for _, out := range w.outputs {
		if out.Period != period {
			continue
		}
		if out.Ranges[len(out.Ranges)-1] == partition {
			return out, nil
		}
		out.Ranges = append(out.Ranges, partition)
		if w.bytes <= minSplitBytes { // see Frozen.encode
			return out, nil
		}
		return out, out.EndBlock()
	}
	writer, err := segment.NewWriter(nil, w.p.Schema, w.keyWidth, snapshotOptions)
	if err != nil {
		return nil, err
	}
	if w.p.PeriodWidth == 0 && w.bytes > minSplitBytes {
		writer.Reserve(int(w.bytes + w.bytes/8))
	}
	out := &runOutput{writer, Meta{Table: w.p.Name, Period: period, Ranges: []rowkey.Range{partition}}}
	w.outputs = append(w.outputs, out)
	return out, nil
}

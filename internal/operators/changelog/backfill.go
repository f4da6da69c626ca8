package changelog

import (
	"slices"
	"sort"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// BackfillKind connects new operators to an operator.Replayer that already has rows. It replays
// these in hash order while the table keeps changing, and passes a change on only if its key has been
// replayed. The replay of any other key will include the change. RisingWave adds views in the same way.
//
// Its only state is the set of hashes that are left, which is in the manifest, and independent of the
// partitions. Once that is empty, all changes pass.
type BackfillKind struct{ operator.Stateless }

// Bind implements Kind. The rows have no event time, because they are replayed in no order. They are not
// partitioned either, so that new operators get stages of their own, with their own watermarks. The stage of a
// delta join is new already.
func (BackfillKind) Bind(_ *plan.Node, in []operator.RowType) (operator.RowType, error) {
	traits := operator.Traits{Changelog: in[0].Changelog, Unique: in[0].Unique, UpsertKey: in[0].UpsertKey,
		Firings: in[0].Firings}
	if in[0].BeginsStage {
		traits.Partitioning = in[0].Partitioning
	}
	return operator.RowType{Columns: in[0].Columns, Traits: traits, Passes: true}, nil
}

// Open implements Kind.
func (BackfillKind) Open(_ *operator.Node, lane operator.Lane) (operator.Operator, error) {
	return &backfill{left: slices.Clone(lane.Unreplayed)}, nil
}

// backfill is the operator of BackfillKind.
type backfill struct {
	operator.Forward
	left, replayed []rowkey.Range // ascending
	sel            []int32
}

// Batch implements Operator.
func (x *backfill) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	rows := b.Sel
	if x.Unfinished() {
		x.sel = operator.Selected(b, x.sel)
		rows = slices.DeleteFunc(slices.Clone(x.sel), func(row int32) bool { return x.awaits(b.Hashes[row]) })
		if len(rows) == 0 {
			b.Release()
			return nil
		}
	}
	return out.Emit(untimed(b, rows))
}

// untimed selects rows of b, without their event times. It consumes b.
func untimed(b *batch.Batch, rows []int32) *batch.Batch {
	invalid := b.Invalid
	b = batch.Select(b, rows)
	b.Times, b.Invalid = nil, invalid
	return b
}

// awaits reports whether a key has yet to be replayed.
func (x *backfill) awaits(hash uint64) bool {
	h := rowkey.Hash32(hash)
	i := sort.Search(len(x.left), func(i int) bool { return x.left[i].Hi > uint64(h) })
	return i < len(x.left) && x.left[i].Contains(h)
}

// Unfinished implements operator.Backfiller.
func (x *backfill) Unfinished() bool { return len(x.left) > 0 }

// Replayed implements operator.Backfiller.
func (x *backfill) Replayed() []rowkey.Range { return slices.Clone(x.replayed) }

// Step implements operator.Backfiller.
func (x *backfill) Step(from operator.Replayer, out operator.Collector) error {
	next := &x.left[0]
	end, err := from.Replay(next.Lo, next.Hi, withoutTimes{out})
	if err != nil {
		return err
	}
	if last := len(x.replayed) - 1; last >= 0 && x.replayed[last].Hi == next.Lo {
		x.replayed[last].Hi = end
	} else {
		x.replayed = append(x.replayed, rowkey.Range{Lo: next.Lo, Hi: end})
	}
	next.Lo = end
	if next.Empty() {
		x.left = x.left[1:]
	}
	return nil
}

// withoutTimes is a Collector that removes the event times of the batches that pass it.
type withoutTimes struct{ operator.Collector }

// Emit implements Collector.
func (w withoutTimes) Emit(b *batch.Batch) error { return w.Collector.Emit(untimed(b, b.Sel)) }

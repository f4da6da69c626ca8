package view

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

var errUnknownChanges = errors.New("the changes between the two checkpoints cannot be found cheaply")

// ChangesSince passes the changes since an earlier checkpoint of the same view to yield, with all
// columns. signs is as in Step. If the view has no history, they are the old and the new rows of each
// key that may have changed, so some of them may cancel out.
//
// It fails if it would have to read much more than maxRows rows, if the view has been replaced, or
// if the job has deleted data of either checkpoint.
func (m *Materialized) ChangesSince(ctx context.Context, old *Materialized, maxRows int64,
	yield func(rows arrow.RecordBatch, signs []int8)) error {
	from, _, errOld := old.LastChange()
	to, _, errNew := m.LastChange()
	switch {
	case errOld != nil, errNew != nil, from.Log != to.Log, old.snap.defined != m.snap.defined:
		return errUnknownChanges
	case from.Checkpoint == to.Checkpoint:
		return nil
	case m.History() > 0:
		return m.loggedChanges(ctx, from, maxRows, yield)
	}
	keys, err := m.keysWrittenSince(ctx, old, maxRows)
	if err != nil {
		return err
	}
	lookUp := func(r *rowReader, partitions []*pb.Partition) error { return r.lookup(ctx, partitions, keys) }
	for sign, version := range map[int8]*Materialized{-1: old, 1: m} {
		for rows, err := range version.read(ctx, operator.RowType{Columns: m.Schema}.Names(), lookUp) {
			if err != nil {
				return err
			}
			yield(rows, slices.Repeat([]int8{sign}, int(rows.NumRows())))
		}
	}
	return nil
}

func (m *Materialized) loggedChanges(ctx context.Context, from Cursor, maxRows int64,
	yield func(arrow.RecordBatch, []int8)) error {
	f := NewFollower(m.view, []Followed{{Name: m.Name, Columns: m.Schema.Fields(), From: from}}, batchRows)
	defer f.Close()
	for maxRows >= 0 {
		step, err := f.step(ctx)
		switch {
		case step == nil, err != nil:
			return err
		case step.Gap != NoGap:
			return errUnknownChanges
		case step.Rows != nil:
			maxRows -= step.Rows.NumRows()
			yield(step.Rows, step.Signs)
		}
	}
	return errUnknownChanges
}

// keysWrittenSince returns the keys in the segments that only one of two checkpoints has. The new
// segments alone would miss a deleted key whose tombstone a compaction has already dropped.
func (m *Materialized) keysWrittenSince(ctx context.Context, old *Materialized, maxRows int64) (
	[]objstate.LookupKey, error) {
	type part struct {
		object string
		offset int64
		bounds rowkey.Range
	}
	differing := map[part]objstate.Ref{}
	for _, version := range []*Materialized{old, m} {
		partitions, err := version.partitions()
		if err != nil {
			return nil, err
		}
		for _, r := range slices.Concat(version.snap.inputsFrom(0, version.table, partitions)...) {
			id := part{r.Object, r.Offset, r.Bounds}
			if _, isInBoth := differing[id]; isInBoth {
				delete(differing, id)
			} else {
				differing[id] = r
			}
		}
	}
	refs := slices.Collect(maps.Values(differing))
	for _, r := range refs {
		maxRows -= r.Rows
	}
	if _, bytes := objstate.StoredSegments(refs); maxRows < 0 || bytes > maxFoundBytes {
		return nil, errUnknownChanges
	}
	keys := map[string]objstate.LookupKey{}
	err := objstate.EachKey(m.view.cachedReads().In(ctx), refs, m.table.Key, func(key []byte) {
		keys[string(key)] = objstate.LookupKey{Hash: rowkey.HashOf(key), Key: slices.Clone(key)}
	})
	return slices.Collect(maps.Values(keys)), err
}

package mysql

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
	"github.com/sabot-stream/sabot/internal/base"
)

// The log has only the name of a dropped partition, and the catalog no longer has its bounds. So the reader's
// state has the bounds of the partitions as of its position. They are taken from the catalog when the log has
// caught up with that. In between, DDL only removes some, and a partition without bounds costs a copy.

// boundsKey is the key of the bounds in the state. The ledger does not use it.
var boundsKey = []byte("p")

// recordBounds stores the partitions of the catalog, which must be those at the position.
func (f *feed) recordBounds(ctx context.Context, t *table) error {
	p := t.partitioning()
	if p == nil {
		return nil
	}
	known, err := t.loadBounds(ctx)
	if err == nil && !reflect.DeepEqual(known, p.Partitions) { // an idle job must have nothing to commit
		f.storeBounds(t, p.Partitions)
	}
	return err
}

func (f *feed) storeBounds(t *table, partitions []server.Partition) {
	t.State.Put(boundsKey, nil, []byte(toJSON(partitions)))
	f.moved = true
}

func (t *table) loadBounds(ctx context.Context) (partitions []server.Partition, err error) {
	pages, err := t.State.Find(ctx, []connectors.StateRange{{Key: boundsKey}})
	if err != nil || len(pages[0].Entries) == 0 {
		return nil, err
	}
	if err := json.Unmarshal(pages[0].Entries[0].Value, &partitions); err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode the partitions of table %s: %w", t.name, err))
	}
	return partitions, nil
}

// alterPartitions follows a statement that drops, empties or reorganizes partitions. It describes a change that
// it cannot follow.
func (f *feed) alterPartitions(ctx context.Context, t *table, c statement.Change) (why string, err error) {
	const unknown = "a partition was dropped or truncated, and its bounds are not known"
	removesRows := c.Effect == statement.RemovesRows
	if t.partitioning() == nil {
		if removesRows {
			return unknown, nil
		}
		return "", nil
	}
	known, err := t.loadBounds(ctx)
	if err != nil {
		return "", err
	}
	var named, kept []server.Partition
	for _, p := range known {
		if overlap([]string{p.Name}, c.Partitions) {
			named = append(named, p)
		} else {
			kept = append(kept, p)
		}
	}
	switch {
	case !removesRows:
		f.storeBounds(t, kept)
		return "", nil
	case len(named) < len(c.Partitions):
		return unknown, nil
	}
	function, at := t.partitioning().Function, t.writer(t.partitioning().Column)
	t.commitTime = f.last.Time.UnixMicro()
	err = t.ledger.DeleteWhere(ctx, func(row ledger.Row) bool {
		value, isNull := t.writers[at].PartitionValue(function, row[at])
		return slices.ContainsFunc(named, func(p server.Partition) bool { return p.Has(value, isNull) })
	})
	t.commitTime = 0
	if err == nil && c.DropsPartitions {
		f.storeBounds(t, extendRanges(kept, named))
	}
	return "", err
}

// extendRanges gives the values of dropped ranges to the next higher range, as the server does.
func extendRanges(kept, dropped []server.Partition) []server.Partition {
	for _, gone := range slices.Backward(dropped) {
		for i := range kept {
			if next := &kept[i]; next.Follows(gone) {
				next.Ranges[0][0], next.Null = gone.Ranges[0][0], gone.Null
			}
		}
	}
	return kept
}

package view

import (
	"bytes"
	"context"
	"errors"

	"github.com/apache/arrow-go/v18/arrow/array"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Get returns the rows of a key, or no rows if the key has no state. A table of values has at most
// one row per key. Other tables return their rows ordered by Table.More.
//
// The key has one value for each column of Table.Key. An optional extra value filters on
// Table.More: a map key, a window end or a timer's time. Depending on the column type, a value is
// nil, a bool, an integer, a float, a string, []byte, time.Time or decimal128.Num.
//
// An unknown table or malformed key is an error of kind Invalid. ErrStale means that the checkpoint
// is no longer retained.
func (v *View) Get(ctx context.Context, table string, key ...any) ([]Row, error) {
	rows, err := v.GetAll(ctx, table, key)
	if err != nil {
		return nil, err
	}
	return rows[0], nil
}

// GetAll is Get for several keys. It reads all partitions concurrently, and reads a block only once
// if several keys need it.
func (v *View) GetAll(ctx context.Context, table string, keys ...[]any) ([][]Row, error) {
	rows, err := v.getAll(ctx, table, keys)
	if errors.Is(err, ErrStale) && v.follow {
		if err := v.Refresh(ctx); err != nil {
			return nil, err
		}
		rows, err = v.getAll(ctx, table, keys)
	}
	return rows, err
}

func (v *View) getAll(ctx context.Context, name string, keys [][]any) ([][]Row, error) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	t, err := v.snap.table(name)
	if err != nil {
		return nil, err
	}
	wants, err := t.wantsOf(keys)
	if err != nil {
		return nil, err
	}
	g := &multiGet{table: t, snap: v.snap, wants: wants, out: make([][]Row, len(wants))}
	lookups := g.lookups()
	all, ctx2 := errgroup.WithContext(ctx)
	for _, s := range lookups {
		all.Go(func() error {
			p, err := v.snap.readerOf(t, []*pb.Partition{s.meta}, v.segments, v.cachedReads().In(ctx2))
			if err != nil {
				return err
			}
			p.found.begin(t.stored)
			return g.read(p, s)
		})
	}
	if err := all.Wait(); err != nil {
		return nil, v.readError(ctx, v.snap, name, err)
	}
	return g.out, nil
}

// multiGet is the state of one GetAll call.
type multiGet struct {
	*table
	snap  *version
	wants []objstate.LookupKey
	out   [][]Row
}

// partitionLookup lists the keys of a multiGet that fall in one partition.
type partitionLookup struct {
	meta  *pb.Partition
	wants []int // indices into multiGet.wants
}

// lookups groups the requested keys by partition.
func (g *multiGet) lookups() (out []*partitionLookup) {
	parts := g.snap.partitions(g.table)
	by := make([]*partitionLookup, len(parts))
	for n, w := range g.wants {
		i := partitionOf(parts, w)
		if by[i] == nil {
			by[i] = &partitionLookup{meta: parts[i]}
			out = append(out, by[i])
		}
		by[i].wants = append(by[i].wants, n)
	}
	return out
}

// read looks up the keys of one partition and builds their rows.
func (g *multiGet) read(p *partitionReader, s *partitionLookup) error {
	wants := make([]objstate.LookupKey, len(s.wants))
	for i, n := range s.wants {
		wants[i] = g.wants[n]
	}
	if err := p.lookup(wants); err != nil { // lookup reorders wants, hence the copy
		return err
	}
	// Build one record batch per partition. Each key's rows must be contiguous for RecordOf.
	b, at, total := batch.NewBuilder(g.schema), g.snap.instant(g.table, s.meta), 0
	counts := make([]int, len(s.wants))
	for i, n := range s.wants {
		w := &g.wants[n]
		for _, r := range p.found.of(w.Key) {
			key := p.found.rows.Key(r)[4:]
			if suffix := key[len(w.Key):]; bytes.HasPrefix(suffix, w.Suffix) {
				shown, err := g.show(b, key[:len(w.Key)], suffix, p.found.rows, r, at)
				if err != nil {
					return err
				}
				counts[i] += shown
			}
		}
		total += counts[i]
	}
	rec := array.NewRecordBatch(g.schema, b.Build(), int64(total))
	next := 0
	for i, n := range s.wants {
		for range counts[i] {
			g.out[n] = append(g.out[n], Row{rec, next})
			next++
		}
	}
	return nil
}

// show appends a stored row unless it is deleted or expired, and returns the number of output rows.
func (t *table) show(b *batch.Builder, key, suffix []byte, rows *segment.Rows, i int,
	at operator.Instant) (int, error) {
	if rows.Ops[i] == segment.Delete || !t.rows.Live(suffix, rows, i, at) {
		return 0, nil
	}
	n := 1
	if list, ok := t.rows.(operator.ListView); ok {
		n = list.Len(rows, i)
	}
	for range n {
		if err := t.decoder.AppendTo(key, b); err != nil {
			return 0, err
		}
	}
	return n, t.rows.Show(b, len(t.Key), suffix, rows, i, at)
}

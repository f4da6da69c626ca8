package view

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// scanStored visits the stored rows in the order of their keys, from the hash with which a key
// begins. The key may be empty. Rows without copies are left out.
func (r *rowReader) scanStored(ctx context.Context, partitions []*pb.Partition, from []byte, read objstate.Download,
	visit func(rows *segment.Rows, i int, copies int64) error) error {
	hash := uint64(0)
	if len(from) >= 4 {
		hash = uint64(binary.BigEndian.Uint32(from))
	}
	// A copy may pause for as long as its consumer does, so it holds less than a query.
	const readSize = scanReadSize / 4
	inputs := r.snap.inputsFrom(hash, r.narrow, partitions)
	merges := objstate.NewMerges(r.view.fetcher.WithReadAhead(ctx), read, inputs, readSize)
	defer merges.Close()
	for p := range partitions {
		err := merges.Scan(p, r.narrow.spec(), r.narrow.Key, func(_, _ []byte, rows *segment.Rows, i int) error {
			switch copies := r.stored.Copies(rows, i); {
			case copies < 0:
				return base.WithKind(base.Corrupt, fmt.Errorf("view %q has a row with %d copies", r.Name, copies))
			case copies > 0:
				return visit(rows, i, copies)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// copied is a batch of a copy, and the place at which the copy continues, as in Cursor.
type copied struct {
	rows   arrow.RecordBatch
	key    []byte
	copies int64
}

// copier reads the rows of a view that follow a cursor, one batch at a time.
type copier struct {
	view   *Materialized
	cancel context.CancelFunc // ends the reads
	held   heldSegments
	next   func() (copied, error, bool)
	stop   func()
}

func newCopier(ctx context.Context, m *Materialized, columns []string, from Cursor,
	maxRows func() int) (*copier, error) {
	partitions, err := m.partitions()
	if err != nil {
		return nil, err
	}
	c := &copier{view: m}
	// Without a log, a copy must start over if a compaction deletes a segment before it has been
	// read.
	if m.History() == 0 {
		if c.held, err = holdSegments(ctx, m, partitions); err != nil {
			return nil, err
		}
	}
	// The reads run ahead of the calls, so they cannot use the context of any one call.
	ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	c.next, c.stop = iter.Pull2(func(yield func(copied, error) bool) {
		defer c.cancel()
		err := c.run(ctx, partitions, columns, from, maxRows, yield)
		if err != nil && !errors.Is(err, errStopped) {
			yield(copied{}, err)
		}
	})
	return c, nil
}

// read returns the next batch, and reports whether there was one. After an error, the copier can only be
// stopped.
func (c *copier) read(ctx context.Context) (_ copied, ok bool, _ error) {
	detach := context.AfterFunc(ctx, c.cancel)
	batch, err, ok := c.next()
	if !detach() {
		return copied{}, true, ctx.Err()
	}
	return batch, ok, err
}

func (c *copier) run(ctx context.Context, partitions []*pb.Partition, columns []string, from Cursor,
	maxRows func() int, yield func(copied, error) bool) error {
	var last copied
	r, err := c.view.newRowReader(c.view.table, columns, func(rows arrow.RecordBatch, _ error) bool {
		return yield(copied{rows, slices.Clone(last.key), last.copies}, nil)
	})
	if err != nil {
		return err
	}
	read := func(ctx context.Context, spans []objstate.Span) ([][]byte, error) {
		return c.held.fetch(spans, download(r.view.fetcher.Scan).In(ctx))
	}
	err = r.scanStored(ctx, partitions, from.Key, read, func(rows *segment.Rows, i int, copies int64) error {
		done := int64(0)
		switch order := slices.Compare(rows.Key(i), from.Key); {
		case order < 0, order == 0 && from.Copies == 0:
			return nil
		case order == 0:
			done = from.Copies
		}
		last.key = append(last.key[:0], rows.Key(i)...)
		for done < copies {
			if err := r.stored.Append(r.builder, 0, rows, i); err != nil {
				return err
			}
			r.pending++
			done++
			last.copies = done % copies
			if r.pending < maxRows() && !operator.BatchFull(r.pending, r.builder.StringBytes()) {
				continue
			}
			if err := r.flush(); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.flush()
}

// maxHeldBytes limits the segments that a copy reads in advance.
const maxHeldBytes = 32 << 20

// heldSegments has whole segments in memory, by the key of their object.
type heldSegments map[string][]heldSegment

type heldSegment struct {
	offset int64
	bytes  []byte
}

// holdSegments reads the smallest segments of a view, which are the ones that compaction replaces
// soonest.
func holdSegments(ctx context.Context, m *Materialized, partitions []*pb.Partition) (heldSegments, error) {
	var spans []objstate.Span
	for _, p := range partitions {
		for _, r := range m.snap.refs(p, m.table) {
			if r.Inline == nil { // otherwise the manifest holds it already
				spans = append(spans, objstate.Span{Object: r.Object, Off: r.Offset, N: r.Length, Size: r.Size})
			}
		}
	}
	slices.SortFunc(spans, func(a, b objstate.Span) int {
		return cmp.Or(cmp.Compare(a.N, b.N), cmp.Compare(a.Object, b.Object), cmp.Compare(a.Off, b.Off))
	})
	spans = slices.Compact(spans) // partitions share segments
	count := 0
	for bytes := int64(0); count < len(spans) && bytes+spans[count].N <= maxHeldBytes; count++ {
		bytes += spans[count].N
	}
	bodies, err := download(m.view.fetcher.Scan)(ctx, spans[:count])
	if err != nil {
		return nil, err
	}
	held := heldSegments{}
	for i, s := range spans[:count] {
		// A clone frees the bytes between the segments, which the fetcher may have read along with
		// them.
		held[s.Object] = append(held[s.Object], heldSegment{s.Off, slices.Clone(bodies[i])})
	}
	return held, nil
}

// fetch implements objstate.Fetch. It calls read for the spans that it does not hold.
func (h heldSegments) fetch(spans []objstate.Span, read objstate.Fetch) ([][]byte, error) {
	bodies := make([][]byte, len(spans))
	var missing []objstate.Span
	for i, s := range spans {
		for _, held := range h[s.Object] {
			if at := s.Off - held.offset; at >= 0 && at+s.N <= int64(len(held.bytes)) {
				bodies[i] = held.bytes[at : at+s.N]
			}
		}
		if bodies[i] == nil {
			missing = append(missing, s)
		}
	}
	if missing == nil {
		return bodies, nil
	}
	rest, err := read(missing)
	if err != nil {
		return nil, err
	}
	for i := range bodies {
		if bodies[i] == nil {
			bodies[i], rest = rest[0], rest[1:]
		}
	}
	return bodies, nil
}

package view

import (
	"context"
	"crypto/sha256"
	"fmt"
	"iter"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
)

// SmallRows is the value of Materialized.Rows up to which the readers of a Cache share the decoded
// rows of a view, until a commit changes that view.
const SmallRows = 100_000

// decodedRows has some columns of all rows of a view.
type decodedRows struct {
	digest     [sha256.Size]byte // see digestOfRows
	batches    []arrow.RecordBatch
	isTooLarge bool // as for wide or repeated rows; there are no batches
}

// digestOfRows identifies everything from which the rows are decoded.
func (m *Materialized) digestOfRows() [sha256.Size]byte {
	partitions, err := m.partitions()
	manifest := m.snap.manifest
	b := fmt.Appendln(nil, manifest.Run, m.snap.defined.digest, m.ID, len(m.table.labels), err != nil)
	for _, refs := range m.snap.inputsFrom(0, m.table, partitions) {
		for _, r := range refs {
			b = fmt.Appendln(b, r.Object, r.Offset, r.CRC, r.Bounds.Lo, r.Bounds.Hi)
		}
	}
	return sha256.Sum256(b)
}

// scanDecoded is Scan through the cache of decoded rows.
func (m *Materialized) scanDecoded(ctx context.Context, columns []string) iter.Seq2[arrow.RecordBatch, error] {
	return func(yield func(arrow.RecordBatch, error) bool) {
		rows, err := m.decoded(ctx, columns)
		if err != nil {
			yield(nil, err)
			return
		}
		if rows.isTooLarge {
			m.scanSegments(ctx, columns)(yield)
			return
		}
		for _, b := range rows.batches {
			if !yield(b.NewSlice(0, b.NumRows()), nil) { // The caller may release the slice.
				return
			}
		}
	}
}

func (m *Materialized) decoded(ctx context.Context, columns []string) (*decodedRows, error) {
	m.view.hot.note(m.table)
	cache, job, name := m.view.segments, m.snap.manifest.Job, m.Name+"\x00"+strings.Join(columns, "\x00")
	cached := func() *decodedRows {
		if rows, ok := cache.Decoded(job, name).(*decodedRows); ok && rows.digest == m.digest() {
			return rows
		}
		return nil
	}
	if rows := cached(); rows != nil {
		return rows, nil
	}
	// All readers miss the cache at the same commit, and one of them is enough to decode it.
	select {
	case m.decoding <- struct{}{}:
		defer func() { <-m.decoding }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if rows := cached(); rows != nil {
		return rows, nil
	}
	rows, bytes := &decodedRows{digest: m.digest()}, int64(0)
	for b, err := range m.scanSegments(ctx, columns) {
		if err != nil {
			return nil, err
		}
		const arrayBytes = 512 // apart from its values
		rows.batches = append(rows.batches, b)
		if bytes += batch.Bytes(b.Columns()) + arrayBytes*b.NumCols() + b.NumRows(); bytes > m.view.smallBytes() {
			rows, bytes = &decodedRows{digest: rows.digest, isTooLarge: true}, 0
			break
		}
	}
	cache.SetDecoded(job, name, rows, bytes)
	return rows, nil
}

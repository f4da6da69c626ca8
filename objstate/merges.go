package objstate

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/storage/readahead"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/objstore"
)

// Merges reads the inputs of a sequence of merges, such as a batch of compactions or the partitions of a
// scan, ahead of their use. The merges must run in order, each at most once, on one goroutine.
//
// A segment is opened from its head: all of it if it is small, and else its index. Consecutive merges
// form a wave, whose heads are requested in one call, because the segments of many partitions lie next to
// each other in the same packs. The blocks of the wave's large segments follow in the order of their keys,
// and then the heads of the next wave.
type Merges struct {
	ahead    *readahead.Reader
	download Download
	fetch    Fetch // for reads that were not foreseen
	readSize int64
	merges   []plannedMerge
	waves    []*wave // not opened yet
	finished int     // number of merges whose requests have been dropped
}

type plannedMerge struct {
	inputs []Ref

	// These are set when the merge's wave is opened.
	segments []*segment.Reader
	large    []*aheadInput // by input; nil for a segment that is in memory
	err      error
}

type wave struct {
	from, to int // indexes of the merges
	spans    []Span
	bytes    int64
	read     *readahead.Read
	heads    [][]byte // valid once read has been taken
}

// readsPerWave is the size of a wave's heads, as a multiple of the read size.
const readsPerWave = 8

// NewMerges begins to read the inputs of merges, each of which lists its segments from oldest to newest.
// A segment of up to readSize bytes is read at once, and a larger one in requests of at least half that
// size. The reads end with ctx, and are charged to its readahead.Budget. The caller must close the result.
func NewMerges(ctx context.Context, download Download, inputs [][]Ref, readSize int64) *Merges {
	m := &Merges{ahead: readahead.New(ctx), download: download, fetch: download.In(ctx).withInline(), readSize: readSize}
	var last *wave
	for i, refs := range inputs {
		m.merges = append(m.merges, plannedMerge{inputs: refs})
		if last == nil || last.bytes >= readsPerWave*readSize {
			last = &wave{from: i}
			m.waves = append(m.waves, last)
		}
		for _, span := range m.headsOf(refs) {
			last.spans = append(last.spans, span)
			last.bytes += span.N
		}
		last.to = i + 1
	}
	m.planHeads()
	return m
}

// Close cancels the reads that are under way.
func (m *Merges) Close() { m.ahead.Close() }

func (m *Merges) isSmall(r Ref) bool { return r.Length <= m.readSize }

func (m *Merges) headsOf(refs []Ref) []Span {
	spans := make([]Span, len(refs))
	for i, r := range refs {
		n := r.tail()
		if m.isSmall(r) {
			n = r.Length
		}
		spans[i] = r.span(r.Length-n, n)
	}
	return spans
}

// planHeads plans the read of the next wave's heads.
func (m *Merges) planHeads() {
	if len(m.waves) == 0 {
		return
	}
	w := m.waves[0]
	w.read = m.ahead.Plan(w.bytes, func(ctx context.Context) (_ []byte, err error) {
		w.heads, err = m.download.In(ctx).withInline()(w.spans)
		return nil, err
	})
}

// openWave opens the segments of the next wave, and plans their blocks.
func (m *Merges) openWave() {
	w := m.waves[0]
	m.waves[0] = nil
	m.waves = m.waves[1:]
	_, err := w.read.Take()
	opened := map[Ref]*segment.Reader{}
	for i := w.from; i < w.to; i++ {
		merge := &m.merges[i]
		var heads [][]byte
		switch {
		case err == nil:
			heads, w.heads = w.heads[:len(merge.inputs)], w.heads[len(merge.inputs):]
		case w.to-w.from > 1 && !objstore.IsTransient(err):
			// A lost object must fail only the merges that read it.
			heads, merge.err = m.fetch(m.headsOf(merge.inputs))
		default:
			merge.err = err
		}
		if merge.err == nil {
			merge.err = m.openMerge(merge, heads, opened)
		}
	}
	m.planHeads()
}

// openMerge opens the inputs of a merge. The partitions of a lane share its segments, so opened has the
// small segments that the wave has opened so far, by their references without bounds.
func (m *Merges) openMerge(merge *plannedMerge, heads [][]byte, opened map[Ref]*segment.Reader) (err error) {
	merge.segments = make([]*segment.Reader, len(merge.inputs))
	merge.large = make([]*aheadInput, len(merge.inputs))
	requestSize := m.requestSize(merge.inputs)
	for i, r := range merge.inputs {
		whole := r
		whole.Bounds = rowkey.Range{}
		switch {
		case opened[whole] != nil:
			merge.segments[i] = opened[whole]
		case m.isSmall(r):
			merge.segments[i], err = r.open(heads[i])
		default:
			merge.segments[i], err = r.openTail(heads[i], m.fetch)
		}
		if err != nil {
			return fmt.Errorf("segment at offset %d of %s: %w", r.Offset, r.Object, err)
		}
		if m.isSmall(r) {
			opened[whole] = merge.segments[i]
		} else {
			l := level{r, &openSegment{Reader: merge.segments[i]}}
			merge.large[i] = newAheadInput(l, m.ahead, m.download, requestSize)
		}
	}
	planInKeyOrder(merge.large)
	return nil
}

// readsPerMerge is the size of the requests that the cursors of a merge share, as a multiple of the read size.
const readsPerMerge = 16

// requestSize returns the size in bytes of the requests for the large inputs of a merge. A cursor holds one request,
// and only inputs with overlapping bounds are read at the same time. Small requests are costly even with a disk
// cache, which reads the pages at both ends as a whole.
func (m *Merges) requestSize(inputs []Ref) int64 {
	depth := int64(1)
	for _, r := range inputs {
		overlapping := int64(0)
		for _, other := range inputs {
			if other.Bounds.Contains(uint32(r.Bounds.Lo)) {
				overlapping++
			}
		}
		depth = max(depth, overlapping)
	}
	return max(m.readSize/2, min(readsPerMerge*m.readSize/depth, CompactReadSize/2))
}

// planInKeyOrder plans all requests of a merge, in about the order in which it needs them.
func planInKeyOrder(inputs []*aheadInput) {
	for {
		var next *aheadInput
		for _, in := range inputs {
			if in == nil || in.requests.Done() {
				continue
			}
			if next == nil || bytes.Compare(in.requests.First(), next.requests.First()) < 0 {
				next = in
			}
		}
		if next == nil {
			return
		}
		next.planNext()
	}
}

// begin returns merge i with its segments open, and frees all earlier merges.
func (m *Merges) begin(i int) (*plannedMerge, error) {
	for len(m.waves) > 0 && m.waves[0].from <= i {
		m.finishBefore(m.waves[0].from)
		m.openWave()
	}
	m.finishBefore(i)
	return &m.merges[i], m.merges[i].err
}

func (m *Merges) finishBefore(i int) {
	for ; m.finished < i; m.finished++ {
		for _, in := range m.merges[m.finished].large {
			if in != nil {
				in.drop()
			}
		}
		m.merges[m.finished] = plannedMerge{}
	}
}

// cursors returns the cursors of the merge, whose rows have the given schema.
func (p *plannedMerge) cursors(want segment.Schema) []*segment.Cursor {
	cursors := make([]*segment.Cursor, len(p.inputs))
	for i, r := range p.inputs {
		if p.large[i] != nil {
			cursors[i] = p.large[i].cursor(want)
		} else {
			cursors[i] = p.segments[i].Cursor(want, r.Bounds.Lo, r.Bounds.Hi, r.Length)
		}
		cursors[i].SetLazy()
	}
	return cursors
}

// Scan runs merge i over a table with the given key. It yields the newest version of each live row in hash
// order; the arguments are valid only during the call. It returns the first error of yield, or a
// *StorageError.
func (m *Merges) Scan(i int, table Spec, keyFields []arrow.Field,
	yield func(key, suffix []byte, rows *segment.Rows, i int) error) error {
	decoder, err := rowkey.NewDecoder(keyFields)
	if err != nil {
		return err
	}
	var stopped error
	merge, err := m.begin(i)
	if err == nil {
		err = segment.Merge(merge.cursors(table.Schema), func(rows *segment.Rows, i int) error {
			if rows.Ops[i] == segment.Delete {
				return nil
			}
			k := rows.Key(i)[4:]
			n, err := decoder.Len(k)
			if err != nil {
				return err
			}
			stopped = yield(k[:n], k[n:], rows, i)
			return stopped
		})
	}
	switch {
	case err == nil || stopped != nil:
		return stopped
	case errors.Is(err, objstore.ErrNotFound):
		err = base.Damaged(err)
	}
	return &StorageError{table.Name, err}
}

// EachKey yields the stream key of each row in some small segments, including tombstones. The
// argument of yield is valid only during the call.
func EachKey(fetch Fetch, refs []Ref, keyFields []arrow.Field, yield func(key []byte)) error {
	decoder, err := rowkey.NewDecoder(keyFields)
	if err != nil {
		return err
	}
	var spans []Span
	index := map[segmentID]int{}
	for _, r := range refs {
		if _, ok := index[segmentID{r.Object, r.Offset}]; !ok {
			index[segmentID{r.Object, r.Offset}] = len(spans)
			spans = append(spans, r.span(0, r.Length))
		}
	}
	bodies, err := fetch.withInline()(spans)
	if err != nil {
		return err
	}
	segments := make([]*segment.Reader, len(spans))
	for _, r := range refs {
		at := index[segmentID{r.Object, r.Offset}]
		if segments[at] == nil {
			if segments[at], err = r.open(bodies[at]); err != nil {
				return err
			}
		}
		cursor := segments[at].Cursor(segments[at].Schema(), r.Bounds.Lo, r.Bounds.Hi, r.Length)
		err := segment.Merge([]*segment.Cursor{cursor}, func(rows *segment.Rows, i int) error {
			key := rows.Key(i)[4:]
			n, err := decoder.Len(key)
			if err == nil {
				yield(key[:n])
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

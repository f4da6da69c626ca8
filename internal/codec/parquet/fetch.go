package parquet

import (
	"slices"

	"github.com/apache/arrow-go/v18/parquet/metadata"

	"github.com/sabot-stream/sabot/internal/storage/remotefile"
)

const (
	// Small row groups are fetched together, until they reach one of these limits.
	stripeBytes  = 1 << 20
	stripeGroups = 64
	// maxPlannedStripes is how far a scan plans. The budget decides how much of that is requested.
	maxPlannedStripes = 32
	// chunkPadding is read after each column chunk, because parquet-mr 1.2.8 understated their
	// sizes.
	chunkPadding = 100
)

// fetcher requests the column chunks of a remote file before a scan needs them. A nil fetcher does
// nothing.
//
// The chunks of late columns are needed only where the filter selects a row. They are planned when
// the first of them is opened, and further ahead the more stripes in a row have needed them.
type fetcher struct {
	meta        *metadata.FileMetaData
	pieceBytes  int64
	ends        []int // for each stripe, the row group that follows it
	first       int   // the first row group of the first stripe
	current     int   // index of the stripe that is being decoded
	early, late columnPlans
	lateStreak  int  // the number of stripes just before the current one that needed late columns
	neededLate  bool // in the current stripe
}

// columnPlans has the plans for some columns, from the current stripe on.
type columnPlans struct {
	leaves []int
	queue  *remotefile.Queue
	plans  []*remotefile.Plan
}

// newFetcher returns the fetcher for the row groups that a scan has yet to read.
func newFetcher(s *Scanner) *fetcher {
	f := &fetcher{meta: s.file.raw.MetaData(), pieceBytes: s.bufferBytes(), first: s.index}
	f.early.queue, f.late.queue = s.opts.Remote.NewQueue(), s.opts.Remote.NewQueue()
	for i, c := range s.columns {
		if s.isLate(i) && c.IsLeaf() { // nested columns are opened eagerly
			f.late.leaves = append(f.late.leaves, c.Leaves()...)
		} else {
			f.early.leaves = append(f.early.leaves, c.Leaves()...)
		}
	}
	groups, begin, bytes := s.endGroup(), s.index, int64(0)
	for end := begin + 1; end <= groups; end++ {
		for _, span := range f.spans(end-1, s.leaves) {
			bytes += span.Length
		}
		if bytes >= stripeBytes || end-begin == stripeGroups || end == groups {
			f.ends = append(f.ends, end)
			begin, bytes = end, 0
		}
	}
	return f
}

// spans returns the padded column chunks of a row group.
func (f *fetcher) spans(group int, leaves []int) (spans []remotefile.Span) {
	meta := f.meta.RowGroup(group)
	for _, leaf := range leaves {
		if c, err := meta.ColumnChunk(leaf); err == nil { // opening the row group reports the error
			length := c.TotalCompressedSize() + chunkPadding
			spans = append(spans, remotefile.Span{Offset: chunkOffset(c), Length: length})
		}
	}
	return spans
}

// chunkOffset returns the offset of the first page of a column chunk.
func chunkOffset(c *metadata.ColumnChunkMetaData) int64 {
	at := c.DataPageOffset()
	if d := c.DictionaryPageOffset(); c.HasDictionaryPage() && d > 0 && (d < at || at == 0) {
		return d
	}
	return at
}

// enter must be called before a row group is opened, in ascending order.
func (f *fetcher) enter(group int) {
	if f == nil {
		return
	}
	for ; f.ends[f.current] <= group; f.current++ {
		f.early.releaseFirst()
		f.late.releaseFirst()
		if f.neededLate {
			f.lateStreak++
		} else {
			f.lateStreak = 0
		}
		f.neededLate = false
	}
	f.plan(&f.early, maxPlannedStripes)
}

// need must be called before a column chunk of the current row group is read.
func (f *fetcher) need(leaf int) {
	if f != nil && !f.neededLate && slices.Contains(f.late.leaves, leaf) {
		f.neededLate = true
		f.plan(&f.late, min(maxPlannedStripes, 1+4*f.lateStreak))
	}
}

// plan extends the plans for some columns to the given number of stripes.
func (f *fetcher) plan(c *columnPlans, stripes int) {
	for i := f.current + len(c.plans); i < min(f.current+stripes, len(f.ends)); i++ {
		begin := f.first
		if i > 0 {
			begin = f.ends[i-1]
		}
		var spans []remotefile.Span
		for group := begin; group < f.ends[i]; group++ {
			spans = append(spans, f.spans(group, c.leaves)...)
		}
		c.plans = append(c.plans, c.queue.Add(spans, f.pieceBytes))
	}
}

func (c *columnPlans) releaseFirst() {
	if len(c.plans) > 0 {
		c.plans[0].Release()
		c.plans = c.plans[1:]
	}
}

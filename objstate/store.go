package objstate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/objstore"
)

// Ref is a reference to a segment. Only rows within its clip are part of the state.
type Ref struct {
	Object         string
	Size           int64 // size of the object; 0: unknown
	Offset, Length int64
	CRC            uint32
	Period         Period
	Bounds         rowkey.Range
	Rows           int64
	Tail           int64 // bytes at the segment's end with its filter, index and footer; 0: unknown
}

// tail returns how many bytes to read from the segment's end for its filter, index and footer.
func (r Ref) tail() int64 { return cmp.Or(r.Tail, segment.TailBytes(r.Length)) }

// StorageError reports that state could not be read. It unwinds the operator's call as a panic. The
// lane recovers it, and the group restarts.
type StorageError struct {
	Table string
	Err   error
}

func (e *StorageError) Error() string {
	return fmt.Sprintf("read state of table %q: %v", e.Table, e.Err)
}

// Unwrap returns the cause.
func (e *StorageError) Unwrap() error { return e.Err }

// Options configures a lane's Store.
type Options struct {
	Ranges    []rowkey.Range // hash ranges of the lane's partitions, ascending
	Watermark base.Time      // committed watermark; NoTime: none
	KeyFields []arrow.Field  // columns of the stage's key
	Refs      func() Version // returns the committed references; called whenever segments are read
	Committed func() uint64  // returns the last committed snapshot; nil: Freeze commits all earlier ones
	Fetch     Fetch
	// Open opens an object for small reads. It is nil if small reads are expensive; blocks are then
	// fetched many at a time.
	Open   func(object string) (objstore.ObjectReader, error)
	Memory *Memory // nil: no limit
	// Reserve fails if the process has no memory for so many more bytes, which may be 0. May be nil.
	Reserve func(bytes int64) error
}

// Version is the state's references in one manifest.
type Version struct {
	ID any                      // identifies the manifest; snapshots with equal versions are equal
	Of func(table string) []Ref // returns a table's references, oldest first in each partition
}

// Part keeps keyed state in a Store. Its methods are called by the lane's goroutine.
type Part interface {
	// Freeze appends the rows that have changed since the last call.
	Freeze(*Frame)
	// Load applies row i of a segment. Rows of one key come oldest first. Suffix is the rest of the
	// row's key after the stream's key. All arguments are valid during the call only.
	Load(hash uint64, key, suffix []byte, rows *segment.Rows, i int)
}

// Spec describes a part's table.
type Spec struct {
	Name   string // unique in the job
	Schema segment.Schema
	// Packed is the number of the first column that memory holds in one string with those after it; 0: none. The last
	// of the table's Cols has these strings, see segment.Packing. It suits wide rows that are read as a whole.
	Packed      int
	PeriodWidth int64 // width of the narrowest period in microseconds; 0: no periods
	// ExpiredBefore returns the time up to which periods have expired at watermark w. It is nil if
	// the table does not expire by event time.
	ExpiredBefore func(w base.Time) (dead base.Time)
	// Earliest returns, at a barrier, a time before which the part has no live row, or NoTime if it
	// does not know. Periods that end at or before it have expired. It is for tables that
	// expire by another clock than event time; if it is nil, Before decides.
	Earliest func() base.Time
	// Time returns the time of the row with this suffix, for tables with periods.
	Time func(suffix []byte) (t base.Time)
	// SingleRow states that each key has a single row without a suffix, and the table has no
	// periods. The newest row of a key is then all there is to read.
	SingleRow bool
	// TTLs of the columns. Compaction drops rows in which everything has expired.
	TTLs []TTL
}

// Store holds the state of one operator in one lane. Only the lane's goroutine may use it.
type Store struct {
	o       Options
	decoder *rowkey.Decoder
	parts   []*part
	managed []managed
	keys    []*Keys
	numbers []int32 // 0, 1, 2 and so on
	share   usage   // as last added to the counters of Options.Memory
	query   query
	spare   spareFrames
	before  []func() // called by Freeze
	files   int      // number of open files
	stats   Stats
	pressure
}

// Stats counts a store's reads from segments.
type Stats struct {
	Lookups int64 // keys that were not in memory, counted for each part
	Blocks  int64 // blocks read for lookups
	Evicted int64 // slots evicted from memory
	Spills  int64 // times that changes were written ahead of a barrier
	Peak    int64 // most bytes measured under a memory limit
}

// Stats returns the counts since the store was created.
func (s *Store) Stats() Stats { return s.stats }

// part is a registered Part and its segments.
type part struct {
	Spec
	Part
	lazy    bool       // its rows are not read together with their key
	touched bool       // in use: changes are frozen
	live    [][]Period // live periods by range; owned by the encoding goroutine
	version any        // manifest that levels are of
	levels  []level
	indexes int64 // bytes of the segments' indexes and filters
	block   segment.Decoder
}

// NewStore returns a lane's state. It reads nothing from the bucket.
func NewStore(o Options) (*Store, error) {
	d, err := rowkey.NewDecoder(o.KeyFields)
	if err != nil {
		return nil, err
	}
	return &Store{o: o, decoder: d}, nil
}

// ordinals returns the numbers below n, which select all rows of a batch.
func (s *Store) ordinals(n int) []int32 {
	for i := len(s.numbers); i < n; i++ {
		s.numbers = append(s.numbers, int32(i))
	}
	return s.numbers[:n]
}

// Watermark returns the committed watermark with which the store was opened.
func (s *Store) Watermark() base.Time { return s.o.Watermark }

// Add registers a part that is not one of this package's tables, and is in use from now on.
func (s *Store) Add(spec Spec, p Part) { s.register(spec, p).touch() }

// BeforeFreeze has f called at each barrier, before the changes are copied. An operator that holds rows
// outside of its tables adds them there.
func (s *Store) BeforeFreeze(f func()) { s.before = append(s.before, f) }

// handle gives a part access to its segments.
type handle struct {
	s *Store
	p *part
}

// register adds a part. Nothing is read for it before touch.
func (s *Store) register(spec Spec, p Part) handle {
	x := &part{Spec: spec, Part: p, live: make([][]Period, len(s.o.Ranges))}
	s.parts = append(s.parts, x)
	return handle{s, x}
}

// InUse reports whether an operator has added any state to the store.
func (s *Store) InUse() bool { return len(s.parts)+len(s.keys) > 0 }

// Owns reports whether the key with this hash belongs to one of the store's partitions.
func (s *Store) Owns(hash uint64) bool {
	return slices.ContainsFunc(s.o.Ranges, func(r rowkey.Range) bool { return r.Contains(rowkey.Hash32(hash)) })
}

// HasSegments reports whether any table has committed segments. It reads nothing from the bucket.
func (s *Store) HasSegments() bool {
	return slices.ContainsFunc(s.parts, func(p *part) bool { return len(s.o.Refs().Of(p.Name)) > 0 })
}

// Specs returns the specs of all parts.
func (s *Store) Specs() []Spec {
	out := make([]Spec, len(s.parts))
	for i, p := range s.parts {
		out[i] = p.Spec
	}
	return out
}

// touch declares that the part is in use, so that its changes are frozen from now on. It returns
// false if the part was in use already.
func (h handle) touch() bool {
	if h.p.touched {
		return false
	}
	h.p.touched = true
	// New rows must go to the periods that already exist, since periods of a partition must
	// not overlap.
	if h.p.PeriodWidth > 0 {
		for _, r := range h.s.o.Refs().Of(h.p.Name) {
			for k, rng := range h.s.o.Ranges {
				if !r.Bounds.Intersect(rng).Empty() && !slices.Contains(h.p.live[k], r.Period) {
					h.p.live[k] = append(h.p.live[k], r.Period)
				}
			}
		}
	}
	return true
}

// dead returns the time up to which periods and rows had expired when the store was opened.
func (h handle) dead() base.Time {
	if h.p.ExpiredBefore == nil || h.s.o.Watermark == base.NoTime {
		return base.NoTime
	}
	return h.p.ExpiredBefore(h.s.o.Watermark)
}

// periods returns the part's periods that have not expired, in ascending order.
func (h handle) periods() []Period {
	var out []Period
	dead := h.dead()
	for _, r := range h.s.o.Refs().Of(h.p.Name) {
		if r.Period.Hi > dead && !slices.Contains(out, r.Period) {
			out = append(out, r.Period)
		}
	}
	slices.SortFunc(out, func(a, b Period) int { return cmp.Compare(a.Lo, b.Lo) })
	return out
}

// stored returns the size in bytes of a period's segments, or of all the part's segments if b
// is zero.
func (h handle) stored(b Period) (n int64) {
	seen := map[segmentAt]bool{}
	for _, r := range h.s.o.Refs().Of(h.p.Name) {
		if at := (segmentAt{r.Object, r.Offset}); (b == Period{} || r.Period == b) && !seen[at] {
			seen[at] = true
			n += r.Length
		}
	}
	return n
}

// storedRows returns the number of rows in a period's segments, or in all if b is zero.
func (h handle) storedRows(b Period) (n int64) {
	seen := map[segmentAt]bool{}
	for _, r := range h.s.o.Refs().Of(h.p.Name) {
		if at := (segmentAt{r.Object, r.Offset}); (b == Period{} || r.Period == b) && !seen[at] {
			seen[at] = true
			n += r.Rows
		}
	}
	return n
}

// load reads the given periods, or the whole part if there are none, and passes every row to
// the part's load. Periods that overlap must be loaded together, since a key may have rows in
// several of them: see clusters. load panics with a *StorageError if segments cannot be read.
func (h handle) load(periods ...Period) {
	dead := h.dead()
	h.readOnce(func() error {
		refs := slices.DeleteFunc(slices.Clone(h.s.o.Refs().Of(h.p.Name)), func(r Ref) bool {
			return len(periods) > 0 && !slices.Contains(periods, r.Period) || h.p.PeriodWidth > 0 && r.Period.Hi <= dead
		})
		return h.s.load(h.p, refs, dead)
	})
}

// loadBytes limits the segments that are in memory at a time while they are read whole.
const loadBytes = 32 << 20

// load reads whole segments, oldest first in each partition.
func (s *Store) load(p *part, refs []Ref, dead base.Time) error {
	for len(refs) > 0 {
		var spans []Span
		total := int64(0)
		for _, r := range refs {
			if total += r.Length; total > loadBytes && len(spans) > 0 {
				break
			}
			spans = append(spans, r.span(0, r.Length))
		}
		data, err := s.o.Fetch(spans)
		if err != nil {
			return err
		}
		for i, b := range data {
			if err := s.loadRef(p, refs[i], b, dead); err != nil {
				return fmt.Errorf("segment at offset %d of %s: %w", refs[i].Offset, refs[i].Object, err)
			}
		}
		refs = refs[len(spans):]
	}
	return nil
}

func (s *Store) loadRef(p *part, r Ref, b []byte, dead base.Time) error {
	if got := segment.Checksum(b); got != r.CRC {
		return base.WithKind(base.Corrupt, fmt.Errorf("the checksum is %08x, want %08x", got, r.CRC))
	}
	seg, err := segment.OpenBytes(b)
	if err != nil {
		return err
	}
	for _, rng := range s.o.Ranges {
		clip := r.Bounds.Intersect(rng)
		if clip.Empty() {
			continue
		}
		err := seg.Scan(clip.Lo, clip.Hi, func(rows *segment.Rows) error {
			rows, err := project(rows, seg.Schema(), p.Schema)
			if err != nil {
				return err
			}
			return s.apply(p, rows, dead)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) apply(p *part, rows *segment.Rows, dead base.Time) error {
	for i := range rows.Len() {
		k := rows.Key(i)[4:]
		n, err := s.decoder.Len(k)
		if err != nil {
			return err
		}
		if p.PeriodWidth > 0 && p.Time(k[n:]) < dead {
			continue
		}
		p.Load(rowkey.HashOf(k[:n]), k[:n], k[n:], rows, i)
	}
	return s.check()
}

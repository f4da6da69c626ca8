package micro

import (
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/objstore"
)

// Lane is a state table backed by a bucket, with 16-byte keys and 32-byte values.
type Lane struct {
	*objstate.Keys
	Found int   // number of rows found by Find
	Sum   int64 // sum of the first values of these rows

	ctx      context.Context // context for requests, because objstate.Fetch has none
	bucket   objstore.Bucket
	fetcher  *fetch.Fetcher
	store    *objstate.Store
	reader   *objstate.Reader
	refs     []objstate.Ref
	snapshot uint64
	slots    []uint32
}

// Values is the number of integers in a row of a Lane.
const Values = 4

var laneKey = []arrow.Field{{Name: "a", Type: int64Type}, {Name: "b", Type: int64Type}}

// NewLane returns a lane without state.
func NewLane(ctx context.Context, bucket objstore.Bucket) (*Lane, error) {
	return newLane(ctx, bucket, fetch.New(bucket, fetch.Options{}), nil)
}

// Resume returns a cold lane over l's segments. It shares l's fetcher, so close it with CloseStore.
func (l *Lane) Resume() (*Lane, error) { return newLane(l.ctx, l.bucket, l.fetcher, l.refs) }

func newLane(ctx context.Context, bucket objstore.Bucket, fetcher *fetch.Fetcher, refs []objstate.Ref) (*Lane, error) {
	schema := make(segment.Schema, Values)
	for i := range schema {
		schema[i] = arrow.Field{Name: fmt.Sprint("v", i), Type: int64Type}
	}
	l := &Lane{ctx: ctx, bucket: bucket, fetcher: fetcher, refs: refs}
	o := objstate.Options{
		Ranges:    rowkey.Even(1),
		Watermark: base.NoTime,
		KeyFields: laneKey,
		Fetch:     l.fetch,
		Refs: func() objstate.Version {
			return objstate.Version{ID: len(l.refs), Of: func(string) []objstate.Ref { return l.refs }}
		},
	}
	if opener := objstore.OpenerOf(bucket); opener != nil { // as a worker does for a local bucket
		o.Open = func(object string) (objstore.ObjectReader, error) { return opener.OpenObject(ctx, object) }
	}
	var err error
	l.store, err = objstate.NewStore(o)
	if err != nil {
		return nil, err
	}
	l.Keys = l.store.Keys()
	l.Values(objstate.Spec{Name: "t", Schema: schema})
	l.reader = l.store.Reader(objstate.Spec{Name: "t", Schema: schema, SingleRow: true})
	return l, nil
}

func (l *Lane) fetch(spans []objstate.Span) ([][]byte, error) {
	ranges := make([]fetch.Range, len(spans))
	for i, s := range spans {
		ranges[i] = fetch.Range{Object: s.Object, Off: s.Off, N: s.N, Size: s.Size}
	}
	return l.fetcher.Fetch(l.ctx, ranges)
}

// Key returns the key of row n: two integers that do not sort by n.
func Key(n int64) (a, b int64) { return n * 0x1e3779b97f4a7c15, n }

// AppendKey appends the encoded key of row n.
func AppendKey(dst []byte, n int64) []byte {
	a, b := Key(n)
	return rowkey.AppendInt64(rowkey.AppendInt64(dst, a), b)
}

// Keys returns the encoded keys of rows and their hashes, as a batch has them after an exchange.
func Keys(of []int64) (rowkey.Column, []uint64) {
	c := rowkey.Column{Offsets: make([]int32, 1, len(of)+1)}
	for _, n := range of {
		c.Bytes = AppendKey(c.Bytes, n)
		c.Offsets = append(c.Offsets, int32(len(c.Bytes)))
	}
	return c, rowkey.Hash(c, make([]uint64, 0, len(of)))
}

// Put sets all values of a batch's rows to value.
func (l *Lane) Put(hashes []uint64, keys rowkey.Column, value int64) {
	l.slots = l.Slots(hashes, keys, nil, l.slots)
	for c := range l.Cols {
		values := l.Cols[c].Ints
		for _, slot := range l.slots {
			values[slot] = value
		}
	}
	l.Touch(l.slots...)
}

// Find looks up keys in the segments, and counts the rows found.
func (l *Lane) Find(wants []objstate.LookupKey) error {
	return l.reader.Find(wants, func(_, _ []byte, rows *segment.Rows, i int) {
		l.Found++
		l.Sum += rows.Cols[0].Ints[i]
	})
}

// ReadWhole reads all rows from the segments into a map of their first values.
func (l *Lane) ReadWhole() (map[string]int64, error) {
	all := map[string]int64{}
	return all, l.reader.Scan(func(key, _ []byte, rows *segment.Rows, i int) error {
		all[string(key)] = rows.Cols[0].Ints[i]
		return nil
	})
}

// Barrier freezes the changes since the last barrier.
func (l *Lane) Barrier() *objstate.Frozen {
	l.snapshot++
	return l.store.Freeze(base.NoTime, l.snapshot)
}

// Write encodes the changes that Barrier has returned, and writes them to the bucket.
func (l *Lane) Write(f *objstate.Frozen) error {
	return f.Encode(func(seg []byte, m objstate.Meta) error { return l.put(seg, m.Info) })
}

func (l *Lane) put(seg []byte, info segment.Info) error {
	name := fmt.Sprintf("segment-%d-%08x", len(l.refs), info.CRC)
	if err := l.bucket.Put(l.ctx, name, seg); err != nil {
		return err
	}
	l.refs = append(l.refs, objstate.Ref{
		Object: name,
		Size:   info.Length,
		Length: info.Length,
		CRC:    info.CRC,
		Bounds: rowkey.Range{Hi: rowkey.Space},
		Rows:   int64(info.Rows),
	})
	return nil
}

// Compact merges all segments into one, and returns the number of bytes read.
func (l *Lane) Compact() (bytes int64, err error) {
	for _, r := range l.refs {
		bytes += r.Length
	}
	seg, info, err := objstate.Compact(l.fetch, l.refs, true)
	if err != nil {
		return 0, err
	}
	l.refs = nil
	return bytes, l.put(seg, info)
}

// Close closes the lane and its fetcher, but not the bucket.
func (l *Lane) Close() {
	l.CloseStore()
	l.fetcher.Close()
}

// CloseStore closes the lane but not its shared fetcher.
func (l *Lane) CloseStore() { l.store.Close() }

// Fill writes n rows to the table, in batches of the given size.
func (l *Lane) Fill(n, size int64) { l.fill(0, n, size) }

func (l *Lane) fill(from, n, size int64) {
	numbers := make([]int64, size)
	for end := from + n; from < end; from += size {
		k := min(size, end-from)
		for i := range k {
			numbers[i] = from + i
		}
		keys, hashes := Keys(numbers[:k])
		l.Put(hashes, keys, from)
	}
}

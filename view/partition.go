package view

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/objstore/fetch"
)

// filterBytes is the memory budget for one table's segment filters, across all partitions.
const filterBytes = 64 << 20

// readerCache caches partition readers, and with them the indexes of their segments.
type readerCache struct {
	mu sync.Mutex
	of map[readerKey]*partitionReader
}

type readerKey struct {
	table  string
	lo, hi uint64
}

// partitionReader reads one partition of a table. It survives Refresh, so that segments shared by
// both checkpoints are not reopened.
type partitionReader struct {
	mu     sync.Mutex
	snap   *version
	meta   *pb.Partition
	reader *objstate.Reader
	fetch  objstate.Fetch // of the current call
	found  lookupResult
}

func (p *readerCache) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.of)
}

// retain evicts the readers whose table or partition is not in s.
func (p *readerCache) retain(s *version) {
	p.mu.Lock()
	defer p.mu.Unlock()
	found := map[readerKey]bool{}
	for _, t := range s.tables {
		for _, m := range s.partitions(t) {
			found[readerKey{t.Name, m.Lo, m.Hi}] = true
		}
	}
	maps.DeleteFunc(p.of, func(k readerKey, _ *partitionReader) bool { return !found[k] })
}

// get returns the reader for a partition, creating it if necessary.
func (p *readerCache) get(t *table, m *pb.Partition, partitions int) (*partitionReader, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	k := readerKey{t.Name, m.Lo, m.Hi}
	if x := p.of[k]; x != nil {
		return x, nil
	}
	x, err := newPartitionReader(t, m, partitions)
	if err == nil {
		p.of[k] = x
	}
	return x, err
}

func newPartitionReader(t *table, m *pb.Partition, partitions int) (*partitionReader, error) {
	x := &partitionReader{}
	store, err := objstate.NewStore(objstate.Options{
		Ranges:    []rowkey.Range{{Lo: m.Lo, Hi: m.Hi}},
		KeyFields: t.Key,
		Memory:    objstate.NewMemory(16 * filterBytes / int64(partitions)), // filters may use a sixteenth of it
		Refs: func() objstate.Version {
			return objstate.Version{ID: x.snap, Of: func(string) []objstate.Ref { return x.snap.refs(x.meta, t) }}
		},
		Fetch: func(spans []objstate.Span) ([][]byte, error) { return x.fetch(spans) },
	})
	if err != nil {
		return nil, err
	}
	x.reader = store.Reader(objstate.Spec{Name: t.Name, Schema: t.stored})
	return x, nil
}

// use sets the checkpoint and fetch function for the next call.
func (p *partitionReader) use(s *version, m *pb.Partition, f objstate.Fetch) {
	p.snap, p.meta, p.fetch = s, m, f
}

// lookup reads the newest rows of the wanted keys, including deletes, into p.found.
func (p *partitionReader) lookup(wants []objstate.LookupKey) error {
	return p.reader.Find(wants, p.found.add)
}

// fetchFunc adapts a fetcher's method to objstate.Fetch.
func fetchFunc(ctx context.Context, read func(context.Context, []fetch.Range) ([][]byte, error)) objstate.Fetch {
	return func(spans []objstate.Span) ([][]byte, error) {
		ranges := make([]fetch.Range, len(spans))
		for i, s := range spans {
			ranges[i] = fetch.Range{Object: s.Object, Off: s.Off, N: s.N, Size: s.Size}
		}
		return read(ctx, ranges)
	}
}

// lookupResult collects the newest version of each row. A full key consists of the hash, the
// stream's key and the suffix.
type lookupResult struct {
	rows      *segment.Rows
	newest    []int            // the newest row of each full key
	byFullKey map[string]int   // index of each full key in newest
	keys      map[string][]int // indices of the full keys of each stream key
}

func (f *lookupResult) begin(schema segment.Schema) {
	*f = lookupResult{rows: segment.New(schema), byFullKey: map[string]int{}, keys: map[string][]int{}}
}

// add adds a row. Segments are read from old to new, so the last row of a full key is its newest.
func (f *lookupResult) add(key, _ []byte, rows *segment.Rows, i int) {
	row := f.rows.Len()
	f.rows.Append(rows, i)
	whole := rows.Key(i)
	n, ok := f.byFullKey[string(whole)]
	if ok {
		f.newest[n] = row
		return
	}
	n = len(f.newest)
	f.newest = append(f.newest, row)
	f.byFullKey[string(whole)] = n
	f.keys[string(key)] = append(f.keys[string(key)], n)
}

// of returns the newest rows of a stream key, ordered by their suffixes.
func (f *lookupResult) of(key []byte) []int {
	var rows []int
	for _, n := range f.keys[string(key)] {
		rows = append(rows, f.newest[n])
	}
	slices.SortFunc(rows, func(a, b int) int { return bytes.Compare(f.rows.Key(a), f.rows.Key(b)) })
	return rows
}

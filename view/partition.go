package view

import (
	"bytes"
	"context"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// filterBytes is the memory budget for the segment filters of one partition of a table.
const filterBytes = 64 << 20

// newIndexCache returns the cache of a view that no Cache has made. It holds only the indexes and
// filters of one checkpoint, so it rarely reaches its limit.
func newIndexCache() *objstate.Cache { return &objstate.Cache{Limit: 1 << 30, IndexesOnly: true} }

// partitionReader reads some partitions of a table. It is not safe for concurrent use.
type partitionReader struct {
	reader *objstate.Reader
	found  lookupResult
}

// readerOf returns a reader of at least one partition. Scans pass no cache, so they evict nothing.
func (s *version) readerOf(t *table, partitions []*pb.Partition, cache *objstate.Cache,
	fetch objstate.Fetch) (*partitionReader, error) {
	hashes := rowkey.Range{Lo: partitions[0].Lo}
	for _, p := range partitions {
		hashes.Lo, hashes.Hi = min(hashes.Lo, p.Lo), max(hashes.Hi, p.Hi)
	}
	refs := slices.Concat(s.inputsFrom(0, t, partitions)...)
	store, err := objstate.NewStore(objstate.Options{
		Ranges:    []rowkey.Range{hashes},
		KeyFields: t.Key,
		Cache:     cache,
		Memory:    objstate.NewMemory(16 * filterBytes), // filters may use a sixteenth of it
		Refs: func() objstate.Version {
			return objstate.Version{ID: s, Of: func(string) []objstate.Ref { return refs }}
		},
		Fetch: fetch,
	})
	if err != nil {
		return nil, err
	}
	return &partitionReader{reader: store.Reader(t.spec())}, nil
}

// lookup reads the newest rows of the wanted keys, including deletes, into p.found.
func (p *partitionReader) lookup(wants []objstate.LookupKey) error {
	return p.reader.Find(wants, p.found.add)
}

// download adapts a fetcher's method to objstate.
func download(read func(context.Context, []fetch.Range) ([][]byte, error)) objstate.Download {
	return func(ctx context.Context, spans []objstate.Span) ([][]byte, error) {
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
		if rows.Ops[i] == segment.Add {
			older := f.newest[n]
			f.rows.Fold(row, f.rows.Ops[older], f.rows.Cols[0].Ints[older])
		}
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

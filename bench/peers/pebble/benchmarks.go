package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/sabot-stream/sabot/bench/parts/micro"
	"github.com/sabot-stream/sabot/objstate"
)

const (
	stateRows = 2_000_000
	updated   = 16 // batches in a round
	readRows  = 4096
	// Pebble block cache sizes that hold all of the state, and almost none of it.
	largeCache, smallCache = 1 << 30, 8 << 20
)

// count returns the number of rows.
func count(quick bool) int64 {
	if quick {
		return stateRows / 20
	}
	return stateRows
}

// stores holds populated stores by Pebble cache size. Benchmarks share them, so reads must run
// before writes.
type stores map[int64]*full

func (s stores) benchmarks() []micro.Benchmark {
	benchmark := func(name, unit string, open func(quick bool) (*micro.Comparison, error)) micro.Benchmark {
		return micro.Benchmark{Name: name, Units: []micro.Unit{{Name: unit}}, Open: open}
	}
	return []micro.Benchmark{
		benchmark("load", "ns/row", loads),
		benchmark("read.memory.random", "ns/key", s.on(largeCache, memoryReads(false))),
		benchmark("read.memory.sorted", "ns/key", s.on(largeCache, memoryReads(true))),
		benchmark("update", "ns/row", s.on(largeCache, updates)),
		benchmark("checkpoint", "ms", s.on(largeCache, checkpoints)),
		benchmark("read.folder.random", "ns/key", s.on(smallCache, folderReads(false))),
		benchmark("read.folder.sorted", "ns/key", s.on(smallCache, folderReads(true))),
		benchmark("restore", "ms", s.on(smallCache, restores)),
	}
}

// close closes all stores and removes their files.
func (s stores) close() (err error) {
	for _, f := range s {
		err = errors.Join(err, f.folder.close())
	}
	return err
}

// loads writes all rows to empty stores in batches, and flushes them to the folder.
func loads(quick bool) (*micro.Comparison, error) {
	n := count(quick)
	fresh := func(fill func(context.Context, *folder) error) micro.Side {
		return func(ctx context.Context) ([]float64, error) {
			f, err := newFolder()
			if err != nil {
				return nil, err
			}
			v, err := micro.WallTime(int(n), func() error { return fill(ctx, f) })(ctx)
			return v, errors.Join(err, f.close())
		}
	}
	return &micro.Comparison{
		Sabot: fresh(func(ctx context.Context, f *folder) error {
			if err := f.openLane(ctx); err != nil {
				return err
			}
			err := inBatches(n, func(rows []int64) error { f.putLane(rows, rows[0]); return nil })
			return errors.Join(err, f.lane.Write(f.lane.Barrier()))
		}),
		Baseline: fresh(func(_ context.Context, f *folder) error {
			if err := f.openDB(largeCache); err != nil {
				return err
			}
			err := inBatches(n, func(rows []int64) error { return f.putDB(rows, rows[0]) })
			return errors.Join(err, f.db.Flush())
		}),
	}, nil
}

// full is a pair of stores that hold all rows, with a random generator that selects rows.
type full struct {
	*folder
	n int64
	r *rand.Rand
}

// on adapts a benchmark to the stores with the given cache size, populating them on first use.
func (s stores) on(cache int64, open func(*full) (*micro.Comparison, error)) func(bool) (*micro.Comparison, error) {
	return func(quick bool) (*micro.Comparison, error) {
		if s[cache] == nil {
			f, err := newFolder()
			if err != nil {
				return nil, err
			}
			s[cache] = &full{folder: f, n: count(quick), r: rand.New(rand.NewPCG(1, 8))}
			if err := f.load(context.Background(), s[cache].n, cache); err != nil {
				return nil, err
			}
		}
		return open(s[cache])
	}
}

// random returns random rows.
func (f *full) random(n int) []int64 {
	rows := make([]int64, n)
	for i := range rows {
		rows[i] = f.r.Int64N(f.n)
	}
	return rows
}

// distinct returns different random rows. One lookup yields a repeated key only once, so the two sides would
// otherwise do different work.
func (f *full) distinct(n int) (rows []int64) {
	for drawn := map[int64]bool{}; len(rows) < n; {
		if row := f.r.Int64N(f.n); !drawn[row] {
			drawn[row], rows = true, append(rows, row)
		}
	}
	return rows
}

// updates overwrites random rows in batches. Pebble's CPU time includes its background flushes and
// compactions.
func updates(f *full) (*micro.Comparison, error) {
	side := func(each func(int, func() error) micro.Side, put func(rows []int64) error) micro.Side {
		return func(ctx context.Context) ([]float64, error) {
			rows := f.random(updated * batchRows)
			return each(len(rows), func() error {
				for b := range slices.Chunk(rows, batchRows) {
					if err := put(b); err != nil {
						return err
					}
				}
				return nil
			})(ctx)
		}
	}
	return &micro.Comparison{
		Sabot:    side(micro.ThreadTime, func(rows []int64) error { f.putLane(rows, rows[0]); return nil }),
		Baseline: side(micro.ProcessTime, func(rows []int64) error { return f.putDB(rows, rows[0]) }),
	}, nil
}

// reads returns a side that looks up random rows.
func (f *full) reads(find func(rows []int64) (found int, err error)) micro.Side {
	return func(ctx context.Context) ([]float64, error) {
		rows := f.distinct(readRows)
		return micro.ProcessTime(readRows, func() error { return all(find(rows)) })(ctx)
	}
}

// all returns an error unless all rows were found.
func all(found int, err error) error {
	if err == nil && found != readRows {
		err = fmt.Errorf("found %d rows, want %d", found, readRows)
	}
	return err
}

// memoryReads reads from the lane's table and from Pebble's block cache. If sorted is set, Pebble
// uses one iterator per batch instead of point lookups.
func memoryReads(sorted bool) func(*full) (*micro.Comparison, error) {
	return func(f *full) (*micro.Comparison, error) {
		return &micro.Comparison{Sabot: f.reads(func(rows []int64) (found int, err error) {
			sum := int64(0)
			keys, hashes := micro.Keys(rows)
			f.slots = f.lane.Slots(hashes, keys, nil, f.slots)
			for _, slot := range f.slots {
				if f.lane.Stored(slot) {
					sum += f.lane.Cols[0].Ints[slot]
					found++
				}
			}
			return found, positive(sum)
		}), Baseline: f.reads(func(rows []int64) (int, error) { return read(f.db, rows, sorted) })}, nil
	}
}

// folderReads reads from segments and sstables in the page cache.
func folderReads(sorted bool) func(*full) (*micro.Comparison, error) {
	return func(f *full) (*micro.Comparison, error) {
		l, err := f.lane.Resume()
		if err != nil {
			return nil, err
		}
		batchSize := 1
		if sorted {
			batchSize = readRows
		}
		return &micro.Comparison{Sabot: f.reads(func(rows []int64) (int, error) {
			l.Found, l.Sum = 0, 0
			for w := range slices.Chunk(lookupKeys(rows), batchSize) {
				if err := l.Find(w); err != nil {
					return 0, err
				}
			}
			return l.Found, positive(l.Sum)
		}), Baseline: f.reads(func(rows []int64) (int, error) { return read(f.db, rows, sorted) })}, nil
	}
}

func positive(sum int64) error {
	if sum <= 0 {
		return fmt.Errorf("unexpected sum of the values read: %d", sum)
	}
	return nil
}

func lookupKeys(rows []int64) []objstate.LookupKey {
	keys, hashes := micro.Keys(rows)
	out := make([]objstate.LookupKey, len(rows))
	for i := range out {
		out[i] = objstate.LookupKey{Hash: hashes[i], Key: keys.At(i)}
	}
	return out
}

// read looks up rows with Get or, if sorted is set, with one iterator in key order.
func read(db *pebble.DB, rows []int64, sorted bool) (found int, err error) {
	keys := make([][]byte, len(rows))
	for i, n := range rows {
		keys[i] = appendKey(make([]byte, 0, 16), n)
	}
	sum := int64(0)
	if !sorted {
		for _, k := range keys {
			v, closer, err := db.Get(k)
			if err != nil {
				return found, err
			}
			sum += int64(binary.LittleEndian.Uint64(v))
			found++
			if err := closer.Close(); err != nil {
				return found, err
			}
		}
		return found, positive(sum)
	}
	slices.SortFunc(keys, bytes.Compare)
	it, err := db.NewIter(nil)
	if err != nil {
		return 0, err
	}
	for _, k := range keys {
		if it.SeekGE(k) && bytes.Equal(it.Key(), k) {
			sum += int64(binary.LittleEndian.Uint64(it.Value()))
			found++
		}
	}
	return found, errors.Join(it.Close(), positive(sum))
}

// checkpoints makes a tenth of the rows durable after they have changed. Sabot writes a segment;
// Pebble flushes and makes a checkpoint.
func checkpoints(f *full) (*micro.Comparison, error) {
	side := func(put func(rows []int64) error, check func() error) micro.Side {
		return func(ctx context.Context) ([]float64, error) {
			for range f.n / 10 / batchRows {
				if err := put(f.random(batchRows)); err != nil {
					return nil, err
				}
			}
			return micro.Milliseconds(check)(ctx)
		}
	}
	return &micro.Comparison{
		Sabot: side(func(rows []int64) error { f.putLane(rows, rows[0]); return nil },
			func() error { return f.lane.Write(f.lane.Barrier()) }),
		Baseline: side(func(rows []int64) error { return f.putDB(rows, rows[0]) }, func() error {
			_, err := f.checkpoint()
			return err
		}),
	}, nil
}

// restores measures opening a checkpoint and looking up the first batch of keys.
func restores(f *full) (*micro.Comparison, error) {
	dir, err := f.checkpoint()
	if err != nil {
		return nil, err
	}
	side := func(find func(rows []int64) (int, error)) micro.Side {
		return func(ctx context.Context) ([]float64, error) {
			rows := f.distinct(readRows)
			return micro.Milliseconds(func() error { return all(find(rows)) })(ctx)
		}
	}
	return &micro.Comparison{
		Sabot: side(func(rows []int64) (int, error) {
			l, err := f.lane.Resume()
			if err != nil {
				return 0, err
			}
			defer l.CloseStore()
			err = l.Find(lookupKeys(rows))
			return l.Found, err
		}),
		Baseline: side(func(rows []int64) (int, error) {
			opt := options(smallCache)
			opt.ReadOnly = true
			db, err := pebble.Open(dir, opt)
			if err != nil {
				return 0, err
			}
			found, err := read(db, rows, true)
			return found, errors.Join(err, db.Close())
		}),
	}, nil
}

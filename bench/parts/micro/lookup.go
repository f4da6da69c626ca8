package micro

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/file"
	"github.com/sabot-stream/sabot/objstore/mem"
)

const (
	storedRows      = 2_000_000
	storedQuickRows = 100_000
	lookupRows      = 4096
)

// lookupBenchmarks compares batched segment lookups with single-key lookups. The segments are
// compacted, and are in memory or in the page cache.
func lookupBenchmarks() []Benchmark {
	return []Benchmark{
		nsPer("state.multiget.memory", "key", func(quick bool) (*Comparison, error) {
			return benchMultiGet(quick, mem.New(), nil)
		}),
		nsPer("state.multiget.folder", "key", func(quick bool) (*Comparison, error) {
			bucket, remove, err := folder()
			if err != nil {
				return nil, err
			}
			return benchMultiGet(quick, bucket, remove)
		}),
	}
}

func benchMultiGet(quick bool, bucket objstore.Bucket, remove func() error) (*Comparison, error) {
	n := int64(storedRows)
	if quick {
		n = storedQuickRows
	}
	full, err := stored(context.Background(), bucket, n)
	if err != nil {
		return nil, err
	}
	l, err := full.Resume()
	if err != nil {
		return nil, err
	}
	r := rand.New(rand.NewPCG(1, 5))
	lookup := func(batchSize int) Side {
		return func(ctx context.Context) ([]float64, error) {
			wants := randomKeys(r, n, lookupRows)
			l.Found = 0
			return ProcessTime(lookupRows, func() error {
				for i := 0; i < len(wants); i += batchSize {
					if err := l.Find(wants[i : i+batchSize]); err != nil {
						return err
					}
				}
				return expect("keys found", l.Found, lookupRows)
			})(ctx)
		}
	}
	return &Comparison{Sabot: lookup(lookupRows), Baseline: lookup(1), Close: func() error {
		l.CloseStore()
		full.Close()
		if remove == nil {
			return nil
		}
		return remove()
	}}, nil
}

// randomKeys returns the keys of count random rows below n.
func randomKeys(r *rand.Rand, n int64, count int) []objstate.LookupKey {
	wants, drawn := make([]objstate.LookupKey, 0, count), map[int64]bool{}
	for len(wants) < count {
		// One lookup yields a repeated key only once, so the two sides would do different work.
		if i := r.Int64N(n); !drawn[i] {
			drawn[i] = true
			key := AppendKey(nil, i)
			wants = append(wants, objstate.LookupKey{Hash: rowkey.HashOf(key), Key: key})
		}
	}
	return wants
}

// stored returns a lane with n rows in one compacted segment.
func stored(ctx context.Context, bucket objstore.Bucket, n int64) (*Lane, error) {
	l, err := NewLane(ctx, bucket)
	if err != nil {
		return nil, err
	}
	l.Fill(n, batchRows)
	if err := l.Write(l.Barrier()); err != nil {
		return nil, err
	}
	_, err = l.Compact()
	return l, err
}

// folder returns a bucket in a new temporary folder, and a function that removes it.
func folder() (objstore.Bucket, func() error, error) {
	dir, err := os.MkdirTemp("", "sabot-bench")
	if err != nil {
		return nil, nil, err
	}
	b, err := file.Open(dir, file.Options{})
	if err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(dir))
	}
	return b, func() error { return errors.Join(b.Close(), os.RemoveAll(dir)) }, nil
}

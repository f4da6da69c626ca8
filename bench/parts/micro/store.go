package micro

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstore/mem"
)

func storeBenchmarks() []Benchmark {
	return []Benchmark{
		{
			Name:  "cut.1M",
			Units: []Unit{{Suffix: ".stall", Name: "ms"}, {Suffix: ".total", Name: "ms"}},
			Open:  benchSnapshot,
		},
		{Name: "compaction", Units: []Unit{{Name: "MB/s", HigherIsBetter: true}}, Open: benchCompaction},
		{Name: "resume.first-lookup", Units: []Unit{{Name: "ms"}}, Open: benchResume},
	}
}

// values holds the values of a row in a Go map.
type values [Values]int64

type pair struct{ a, b int64 }

const dirtyKeys = 1_000_000

// benchSnapshot benchSnapshot a million dirty rows. The stall is the synchronous phase; the total adds
// sorting and encoding. The baseline clones, sorts and serializes a Go map.
func benchSnapshot(bool) (*Comparison, error) {
	l, err := NewLane(context.Background(), mem.New())
	if err != nil {
		return nil, err
	}
	plain := map[pair]values{}
	for n := range int64(dirtyKeys) {
		a, b := Key(n)
		plain[pair{a, b}] = values{}
	}
	l.Fill(dirtyKeys, batchRows)
	if err := l.Write(l.Barrier()); err != nil {
		return nil, err
	}
	return &Comparison{
		Close: func() error { l.Close(); return nil },
		Sabot: func(context.Context) ([]float64, error) {
			for slot := range uint32(dirtyKeys) {
				l.Touch(slot)
			}
			var f *objstate.Frozen
			stall, _ := threadCPU(func() error { f = l.Barrier(); return nil })
			rows := 0
			rest, err := threadCPU(func() error {
				return f.Encode(func(_ []byte, m objstate.Meta) error { rows += m.Info.Rows; return nil })
			})
			return []float64{stall.Seconds() * 1e3, (stall + rest).Seconds() * 1e3},
				errors.Join(err, expect("rows", rows, dirtyKeys))
		},
		Baseline: func(context.Context) ([]float64, error) {
			var clone map[pair]values
			stall, _ := threadCPU(func() error { clone = maps.Clone(plain); return nil })
			rows := 0
			rest, err := threadCPU(func() error { rows = len(flatten(clone)) / rowBytes; return nil })
			return []float64{stall.Seconds() * 1e3, (stall + rest).Seconds() * 1e3},
				errors.Join(err, expect("rows", rows, dirtyKeys))
		},
	}, nil
}

const rowBytes = 16 + 8*Values

// flatten encodes a map in the order of its keys.
func flatten(m map[pair]values) []byte {
	keys := make([]pair, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(x, y pair) int { return cmp.Or(cmp.Compare(x.a, y.a), cmp.Compare(x.b, y.b)) })
	dst := make([]byte, 0, len(m)*rowBytes)
	for _, k := range keys {
		dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(k.a)), uint64(k.b))
		for _, v := range m[k] {
			dst = binary.LittleEndian.AppendUint64(dst, uint64(v))
		}
	}
	return dst
}

const (
	mergedRows      = 250_000 // rows of each segment
	mergedQuickRows = 25_000
	merged          = 4
)

// benchCompaction merges four segments, each sharing half its keys with the next. Throughput counts
// unencoded input bytes. The baseline merges through a Go map.
func benchCompaction(quick bool) (*Comparison, error) {
	n := int64(mergedRows)
	if quick {
		n = mergedQuickRows
	}
	l, err := NewLane(context.Background(), mem.New())
	if err != nil {
		return nil, err
	}
	var flat [][]byte
	for i := range int64(merged) {
		from := i * n / 2
		l.fill(from, n, batchRows)
		if err := l.Write(l.Barrier()); err != nil {
			return nil, err
		}
		rows := map[pair]values{}
		for k := from; k < from+n; k++ {
			a, b := Key(k)
			rows[pair{a, b}] = values{i}
		}
		flat = append(flat, flatten(rows))
	}
	left := int(n*merged+n) / 2
	rate := func(f func() error) Side {
		return func(context.Context) ([]float64, error) {
			d, err := processCPU(f)
			return []float64{float64(n*merged*rowBytes) / 1e6 / d.Seconds()}, err
		}
	}
	return &Comparison{
		Close: func() error { l.Close(); return nil },
		Sabot: rate(func() error {
			_, info, err := objstate.Compact(l.fetch, l.refs, true)
			return errors.Join(err, expect("rows", info.Rows, left))
		}),
		Baseline: rate(func() error {
			m := map[pair]values{}
			for _, f := range flat {
				for ; len(f) > 0; f = f[rowBytes:] {
					m[pair{int64(binary.BigEndian.Uint64(f)), int64(binary.BigEndian.Uint64(f[8:]))}] = valuesOf(f[16:])
				}
			}
			return expect("rows", len(flatten(m))/rowBytes, left)
		}),
	}, nil
}

func valuesOf(b []byte) (v values) {
	for i := range v {
		v[i] = int64(binary.LittleEndian.Uint64(b[8*i:]))
	}
	return v
}

const (
	resumedRows      = 5_000_000
	resumedQuickRows = 200_000
)

// benchResume measures the first batch of lookups after a cold start from a local bucket. The
// baseline loads the whole state first.
func benchResume(quick bool) (*Comparison, error) {
	n := int64(resumedRows)
	if quick {
		n = resumedQuickRows
	}
	bucket, remove, err := folder()
	if err != nil {
		return nil, err
	}
	full, err := stored(context.Background(), bucket, n)
	if err != nil {
		return nil, errors.Join(err, remove())
	}
	r := rand.New(rand.NewPCG(1, 6))
	begin := func(find func(*Lane, []objstate.LookupKey) (int, error)) Side {
		return func(ctx context.Context) ([]float64, error) {
			wants := randomKeys(r, n, lookupRows)
			return Milliseconds(func() error {
				l, err := full.Resume()
				if err != nil {
					return err
				}
				defer l.CloseStore()
				found, err := find(l, wants)
				return errors.Join(err, expect("keys found", found, lookupRows))
			})(ctx)
		}
	}
	return &Comparison{
		Close: func() error { full.Close(); return remove() },
		Sabot: begin(func(l *Lane, wants []objstate.LookupKey) (int, error) {
			err := l.Find(wants)
			return l.Found, err
		}),
		Baseline: begin(func(l *Lane, wants []objstate.LookupKey) (found int, err error) {
			all, err := l.ReadWhole()
			for _, w := range wants {
				if _, ok := all[string(w.Key)]; ok {
					found++
				}
			}
			return found, err
		}),
	}, nil
}

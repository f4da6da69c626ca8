package exchange

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

const (
	// maxCounters bounds the error of a key's share to 1/maxCounters.
	maxCounters = 256
	// The stride adapts so that a sampler takes about this many samples between two reports.
	samplesPerReport = 1024
	// sampleDecay is the weight that earlier samples keep at each report.
	sampleDecay = 0.9

	minSamples    = 200 // fewer say too little
	minShare      = 0.01
	maxHotKeys    = 3
	maxValueRunes = 64
)

// sampler finds the most frequent keys that a group sends to a stage, with the Misra-Gries
// algorithm on a sample of the rows. It is safe for concurrent use.
type sampler struct {
	mu       sync.Mutex
	counters map[uint64]counter // by hash
	samples  float64            // decayed, like the counters
	rows     float64            // decayed
	stride   int                // mean distance between samples
	next     int                // rows until the next sample
	taken    int                // samples since the last report or change of stride
	random   uint64
}

type counter struct {
	samples float64
	key     string // set from the second sample on, so that rare keys are never copied
}

func newSampler() *sampler { return &sampler{counters: map[uint64]counter{}, stride: 1} }

// add samples a compact batch with keys.
func (s *sampler) add(b *batch.Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.next < b.N {
		s.count(b.Hashes[s.next], b.Keys.At(s.next))
		if s.taken++; s.taken == samplesPerReport {
			s.stride, s.taken = 2*s.stride, samplesPerReport/2
		}
		// A fixed distance would see only some keys of a periodic input.
		s.random = s.random*6364136223846793005 + 1442695040888963407
		s.next += 1 + int(s.random>>33)%(2*s.stride-1)
	}
	s.next -= b.N
	s.rows += float64(b.N)
}

func (s *sampler) count(hash uint64, key []byte) {
	s.samples++
	c, ok := s.counters[hash]
	if !ok && len(s.counters) == maxCounters {
		s.reduce(func(n float64) float64 { return n - 1 })
		return
	}
	c.samples++
	if ok && c.key == "" {
		c.key = string(key)
	}
	s.counters[hash] = c
}

// reduce applies f to each counter, and evicts any counter that falls below half a sample.
func (s *sampler) reduce(f func(float64) float64) {
	for hash, c := range s.counters {
		if c.samples = f(c.samples); c.samples < 0.5 {
			delete(s.counters, hash)
		} else {
			s.counters[hash] = c
		}
	}
}

// report returns the most frequent keys, and lowers the weight of the samples taken so far.
func (s *sampler) report(stage int, fields []arrow.Field) *pb.KeySample {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := &pb.KeySample{Stage: uint32(stage), Rows: s.rows}
	hashes := slices.SortedFunc(maps.Keys(s.counters), func(a, b uint64) int {
		return cmp.Compare(s.counters[b].samples, s.counters[a].samples)
	})
	for _, hash := range hashes[:min(len(hashes), maxHotKeys)] {
		if c := s.counters[hash]; s.samples >= minSamples && c.samples >= minShare*s.samples {
			out.Keys = append(out.Keys,
				&pb.KeyShare{Hash: hash, Text: keyText(fields, c.key), Share: c.samples / s.samples})
		}
	}
	s.reduce(func(n float64) float64 { return n * sampleDecay })
	s.samples, s.rows = s.samples*sampleDecay, s.rows*sampleDecay
	if s.taken < samplesPerReport/4 {
		s.stride = max(1, s.stride/4)
		s.next = min(s.next, s.stride)
	}
	s.taken = 0
	return out
}

// keyText formats an encoded key, such as user="ann". It returns "" if the key cannot be decoded.
func keyText(fields []arrow.Field, key string) string {
	b := batch.NewBuilder(arrow.NewSchema(fields, nil))
	if d, err := rowkey.NewDecoder(fields); err != nil || d.AppendTo([]byte(key), b) != nil {
		return ""
	}
	cols := b.Build()
	defer pack.Release(cols)
	var parts []string
	for i, c := range cols {
		format := "%s=%.*s"
		if c.DataType().ID() == arrow.STRING && c.IsValid(0) {
			format = "%s=%.*q"
		}
		parts = append(parts, fmt.Sprintf(format, fields[i].Name, maxValueRunes, c.ValueStr(0)))
	}
	return strings.Join(parts, ", ")
}

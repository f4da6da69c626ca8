package over

import (
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// The leading columns of the keys table.
const (
	receivedCounter = iota // rows that the key has had
	emittedCounter         // partition.next
	droppedCounter         // partition.first
	frameEndCounter        // partition.hi
	rankCounter
	denseRankCounter
	dueCounter         // time of the key's next timer, or base.EndOfTime
	keptFromCounter    // a time before which only the rows in partition.head are left
	waitingFromCounter // the rows before this time are in the partition, and the others wait
)

var counterNames = [...]string{
	"received", "emitted", "dropped", "frame_end", "rank", "dense_rank", "due", "kept_from", "waiting_from",
}

func counterFields() (fields []arrow.Field) {
	for _, name := range counterNames {
		fields = append(fields, arrow.Field{Name: name, Type: types.Int64})
	}
	return fields
}

func (s *streaming) counter(slot uint32, column int) *int64 { return &s.counters[column].Ints[slot] }

// streamingKey is the derived state of a key.
type streamingKey struct {
	partition       // the rows that the watermark has passed
	rowBytes  int   // of partition.rows, which are held in memory
	bytes     int64 // its share of streaming.bytes

	// The results of readPassed.
	watermark   base.Time // trails that of the operator if more rows are due
	nextWaiting base.Time // the time of the first waiting row, or base.EndOfTime
}

func (k *streamingKey) passed(t base.Time) bool {
	return t < k.watermark || k.watermark == base.EndOfTime
}

func (s *streaming) cached(slot uint32) bool { return s.keys.Cached(slot) && s.cache[slot] != nil }

// firstKept returns a time before which a key has no rows. Starting there skips the tombstones.
func (s *streaming) firstKept(slot uint32) base.Time {
	if s.head > 0 {
		return base.NoTime
	}
	return base.Time(*s.counter(slot, keptFromCounter))
}

// restore rebuilds the derived state of a key, and reads its partition.
func (s *streaming) restore(slot uint32, out operator.Collector) {
	s.Forget(slot)
	get := func(column int) int { return int(*s.counter(slot, column)) }
	key := &streamingKey{}
	key.offset, key.next = get(droppedCounter), get(emittedCounter)
	key.rank, key.dense = get(rankCounter), get(denseRankCounter)
	// A sliding frame starts out empty, so its next move aggregates it from the stored rows.
	key.lo, key.hi = key.offset, key.offset
	if s.running {
		key.lo, key.hi = 0, get(frameEndCounter)
	}
	if from, to := s.firstKept(slot), base.Time(*s.counter(slot, waitingFromCounter)); from < to {
		head := min(s.head, key.offset)
		for c := s.stored.Scan(slot, s.suffixAt(from)); c.Valid() && c.Time() < to; {
			s.take(key, &c)
			for len(key.head) < head && len(key.rows) > 0 {
				key.rowBytes -= s.rowBytes(key.rows[0])
				key.head, key.rows = append(key.head, key.rows[0]), key.rows[1:]
			}
			s.pageOut(slot, key, out)
		}
	}
	s.cache[slot] = key
	s.keys.MarkCached(slot)
}

// save stores the cursors of a key, without a timer, and updates its memory usage.
func (s *streaming) save(slot uint32) {
	key := s.cache[slot]
	*s.counter(slot, emittedCounter) = int64(key.next)
	*s.counter(slot, droppedCounter) = int64(key.first())
	*s.counter(slot, frameEndCounter) = int64(key.hi)
	*s.counter(slot, rankCounter) = int64(key.rank)
	*s.counter(slot, denseRankCounter) = int64(key.dense)
	*s.counter(slot, dueCounter) = int64(base.EndOfTime)
	*s.counter(slot, keptFromCounter) = *s.counter(slot, waitingFromCounter)
	if key.pages != nil {
		*s.counter(slot, keptFromCounter) = int64(objstate.SuffixTime(key.pages.all[0].start.suffix))
	} else if len(key.rows) > 0 {
		*s.counter(slot, keptFromCounter) = int64(objstate.SuffixTime(s.stored.Suffix(key.rows[0])))
	}

	bytes := int(unsafe.Sizeof(*key)) + 4*cap(key.rows)
	for _, g := range s.aggregates {
		bytes += g.cachedBytes(slot)
	}
	s.bytes += int64(bytes) - key.bytes
	key.bytes = int64(bytes)
}

// Bytes implements objstate.Sidecar.
func (s *streaming) Bytes() int64 { return s.bytes }

// Forget implements objstate.Sidecar.
func (s *streaming) Forget(slot uint32) {
	if key := *operator.Element(&s.cache, slot); key != nil {
		s.bytes, s.cache[slot] = s.bytes-key.bytes, nil
		if key.pages != nil {
			key.pages.releaseAll()
		}
		for _, entries := range [...][]uint32{key.head, key.rows} {
			for _, entry := range entries {
				s.stored.Release(entry)
			}
		}
	}
	for _, g := range s.aggregates {
		if g.caches(slot) {
			g.clear(slot)
		}
	}
}

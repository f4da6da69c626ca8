package over

import (
	"slices"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
)

// The leading columns of the keys table.
const (
	receivedCounter = iota // rows that the key has had
	emittedCounter         // partition.next
	droppedCounter         // partition.offset
	frameEndCounter        // partition.hi
	rankCounter
	denseRankCounter
	dueCounter // time of the key's next timer, or base.EndOfTime
)

var counterNames = [...]string{"received", "emitted", "dropped", "frame_end", "rank", "dense_rank", "due"}

func counterFields() (fields []arrow.Field) {
	for _, name := range counterNames {
		fields = append(fields, arrow.Field{Name: name, Type: types.Int64})
	}
	return fields
}

func (s *streaming) counter(slot uint32, column int) *int64 { return &s.counters[column].Ints[slot] }

// streamingKey is the derived state of a key.
type streamingKey struct {
	partition // the rows that the watermark has passed
	waiting   waitingRows
	bytes     int64 // its share of streaming.bytes
}

func (s *streaming) cached(slot uint32) bool { return s.keys.Cached(slot) && s.cache[slot] != nil }

// restore rebuilds the derived state of a key whose rows are loaded.
func (s *streaming) restore(slot uint32) {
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
	all := slices.SortedFunc(s.stored.Of(slot), s.compare)
	head := min(s.head, key.offset)
	emitted := head + key.next - key.offset
	key.head, key.rows = append(key.head, all[:head]...), all[head:emitted]
	for _, entry := range all[emitted:] {
		key.waiting.push(waitingRow{s.time(entry), entry})
	}
	s.cache[slot] = key
	s.keys.MarkCached(slot)
}

// save stores the cursors of a key, without a timer, and updates its memory usage.
func (s *streaming) save(slot uint32) {
	key := s.cache[slot]
	*s.counter(slot, emittedCounter) = int64(key.next)
	*s.counter(slot, droppedCounter) = int64(key.offset)
	*s.counter(slot, frameEndCounter) = int64(key.hi)
	*s.counter(slot, rankCounter) = int64(key.rank)
	*s.counter(slot, denseRankCounter) = int64(key.dense)
	*s.counter(slot, dueCounter) = int64(base.EndOfTime)

	bytes := int(unsafe.Sizeof(*key)) + 4*cap(key.rows) + int(unsafe.Sizeof(waitingRow{}))*cap(key.waiting)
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
	if key := *element(&s.cache, slot); key != nil {
		s.bytes, s.cache[slot] = s.bytes-key.bytes, nil
	}
	for _, g := range s.aggregates {
		if g.caches(slot) {
			g.clear(slot)
		}
	}
}

type waitingRow struct {
	at    base.Time
	entry uint32
}

// waitingRows is a binary min-heap by time. Unlike container/heap, it does not allocate per row.
type waitingRows []waitingRow

func (w *waitingRows) push(row waitingRow) {
	h := append(*w, row)
	for i := len(h) - 1; i > 0 && h[i].at < h[(i-1)/2].at; i = (i - 1) / 2 {
		h[i], h[(i-1)/2] = h[(i-1)/2], h[i]
	}
	*w = h
}

func (w *waitingRows) pop() waitingRow {
	h, n := *w, len(*w)-1
	h[0], h[n] = h[n], h[0]
	for i, child := 0, 1; child < n; i, child = child, 2*child+1 {
		if child+1 < n && h[child+1].at < h[child].at {
			child++
		}
		if h[i].at <= h[child].at {
			break
		}
		h[i], h[child] = h[child], h[i]
	}
	*w = h[:n]
	return h[n]
}

package aggfunc

import (
	"container/heap"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
)

// heapExtreme is ranked for a frame that rows leave in any order. Its accumulator is a keyHeap.
type heapExtreme struct{ *ranked }

// decode returns an empty heap, because the accumulators of such frames are never stored.
func (a heapExtreme) decode(string) accumulator {
	return &keyHeap{of: a.ranked, counts: map[string]int64{}}
}

func (a heapExtreme) add(to accumulator, row int32, sign int64) {
	if key := a.Of(row); key != nil {
		to.(*keyHeap).add(string(key), sign)
	}
}

func (a heapExtreme) result(of accumulator, out *batch.Builder, col int) {
	if key, ok := of.(*keyHeap).best(); ok {
		a.emitKey(key, out, col)
	} else {
		out.AppendNull(col)
	}
}

// keyHeap is a multiset of keys in a binary heap with lazy deletion. A key whose count has fallen to
// 0 is dead. It stays until it reaches the top, or until most keys are dead.
type keyHeap struct {
	of     *ranked
	keys   []string         // best first, without duplicates
	counts map[string]int64 // has exactly these keys
	live   int
	size   int
}

func (h *keyHeap) add(key string, sign int64) {
	was, known := h.counts[key]
	h.counts[key] = was + sign
	if !known {
		heap.Push(h, key)
	}
	if was == 0 || was+sign == 0 {
		h.live += int(sign)
	}
	if len(h.keys) > 2*h.live+8 {
		h.dropDead()
	}
}

func (h *keyHeap) dropDead() {
	maps.DeleteFunc(h.counts, func(_ string, n int64) bool { return n == 0 })
	h.keys, h.size = slices.Collect(maps.Keys(h.counts)), 0
	for _, key := range h.keys {
		h.size += len(key)
	}
	heap.Init(h)
}

func (h *keyHeap) best() (key string, ok bool) {
	for len(h.keys) > 0 {
		if h.counts[h.keys[0]] > 0 {
			return h.keys[0], true
		}
		delete(h.counts, heap.Pop(h).(string))
	}
	return "", false
}

// Len implements heap.Interface.
func (h *keyHeap) Len() int { return len(h.keys) }

// Less implements heap.Interface.
func (h *keyHeap) Less(i, j int) bool {
	if h.of.greatest {
		i, j = j, i
	}
	return h.of.Compare(h.keys[i], h.keys[j]) < 0
}

// Swap implements heap.Interface.
func (h *keyHeap) Swap(i, j int) { h.keys[i], h.keys[j] = h.keys[j], h.keys[i] }

// Push implements heap.Interface.
func (h *keyHeap) Push(key any) {
	h.keys = append(h.keys, key.(string))
	h.size += len(key.(string))
}

// Pop implements heap.Interface.
func (h *keyHeap) Pop() any {
	key := h.keys[len(h.keys)-1]
	h.keys, h.size = h.keys[:len(h.keys)-1], h.size-len(key)
	return key
}

func (h *keyHeap) merge(accumulator) { panic("aggfunc: frames are never merged") }

// Append implements objstate.Object.
func (h *keyHeap) Append([]byte) []byte { panic("aggfunc: frames that lose rows are never stored") }

// Size implements objstate.Object.
func (h *keyHeap) Size() int { return 256 + h.size + 64*len(h.keys) }

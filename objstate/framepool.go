package objstate

import "sync"

// framePool keeps one frame per part for reuse by the next snapshot, because page faults on fresh
// memory cost more than copying the rows. The lane gets frames, and the encoding goroutine puts
// them back.
type framePool struct {
	mu     sync.Mutex
	frames map[*part]*Frame
	held   int64 // bytes of all frames
}

const (
	// maxPooledBytes is the capacity of the largest frame that is pooled.
	maxPooledBytes = 128 << 20
	// maxPooledRatio limits the ratio of capacity to content, so that one large snapshot does not
	// retain its memory forever.
	maxPooledRatio = 4
)

// get returns an empty frame for a part.
func (s *framePool) get(p *part) *Frame {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.frames[p]
	if f == nil {
		return newFrame(p)
	}
	delete(s.frames, p)
	s.held -= f.capacity()
	return f
}

// put returns a frame to the pool.
func (s *framePool) put(p *part, f *Frame) {
	used := f.rows.Bytes()
	f.reset()
	held := f.capacity()
	if held > maxPooledBytes || held > maxPooledRatio*used {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.frames == nil {
		s.frames = map[*part]*Frame{}
	}
	s.frames[p] = f
	s.held += held
}

func (s *framePool) bytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held
}

// drop releases all pooled frames.
func (s *framePool) drop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.frames, s.held = nil, 0
}

// capacity returns the bytes allocated by the frame.
func (f *Frame) capacity() int64 {
	r := &f.rows
	n := cap(r.KeyBytes) + 4*cap(r.KeyOffsets) + cap(r.Ops) + 8*cap(f.times)
	for i := range r.Cols {
		n += int(r.Cols[i].SlotBytes())
	}
	return int64(n)
}

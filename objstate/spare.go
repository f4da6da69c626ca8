package objstate

import "sync"

// spareFrames keeps the frames of a store's last snapshot, one for each part, for reuse by the next snapshot.
// Touching fresh memory would take longer than the copy for which the lane is stopped. The lane
// takes frames, and the goroutine that encodes them gives them back.
type spareFrames struct {
	mu     sync.Mutex
	frames map[*part]*Frame
	held   int64 // bytes of all frames
}

const (
	// maxSpareBytes is the size of the largest frame that is kept.
	maxSpareBytes = 128 << 20
	// maxSpareRatio is the largest ratio of a frame's size to its content for which the frame is
	// kept. Otherwise one large snapshot would hold its memory for good.
	maxSpareRatio = 4
)

// take returns an empty frame for a part.
func (s *spareFrames) take(p *part) *Frame {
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

// give returns a frame whose rows are no longer needed.
func (s *spareFrames) give(p *part, f *Frame) {
	used := f.rows.Bytes()
	f.reset()
	held := f.capacity()
	if held > maxSpareBytes || held > maxSpareRatio*used {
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

// bytes returns the memory taken by spare frames.
func (s *spareFrames) bytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held
}

// drop releases all spare frames.
func (s *spareFrames) drop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.frames, s.held = nil, 0
}

// capacity returns the memory that the frame takes, in bytes.
func (f *Frame) capacity() int64 {
	r := &f.rows
	n := cap(r.KeyBytes) + 4*cap(r.KeyOffsets) + cap(r.Ops) + 8*cap(f.times)
	for i := range r.Cols {
		c := &r.Cols[i]
		n += 8*(cap(c.Ints)+cap(c.Floats)) + cap(c.Bools) + 16*cap(c.Strings) + cap(c.Valid)
	}
	return int64(n)
}

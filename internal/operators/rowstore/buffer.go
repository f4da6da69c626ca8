package rowstore

import (
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Buffer is an append-only table without keys. Operators use it to hold the old versions of rows
// until they have emitted the retractions.
type Buffer struct {
	Cols []objstate.Column
	N    int // number of rows
}

// NewBuffer returns an empty buffer.
func NewBuffer(schema segment.Schema) *Buffer { return &Buffer{Cols: segment.NewColumns(schema)} }

// Add appends copies of the rows in the given slots. Strings are shared with the source.
func (s *Buffer) Add(cols []objstate.Column, slots []uint32) {
	for i := range s.Cols {
		s.Cols[i].Gather(s.N, &cols[i], slots)
	}
	s.N += len(slots)
}

// Reset removes all rows and keeps their memory.
func (s *Buffer) Reset() {
	s.N = 0
	for i := range s.Cols {
		s.Cols[i].Reset()
	}
}

// Blank replaces the content by n rows of zeros and nulls.
func (s *Buffer) Blank(n int) {
	s.Reset()
	s.Extend(n)
}

// Extend appends n rows of zeros and nulls.
func (s *Buffer) Extend(n int) {
	for i := range s.Cols {
		s.Cols[i].Extend(s.N+n, s.N+s.N/4+n)
	}
	s.N += n
}

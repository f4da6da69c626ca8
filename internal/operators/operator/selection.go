package operator

import "github.com/sabot-stream/sabot/arrow/batch"

// Selection returns the selected rows of batches without allocating.
type Selection struct{ all []int32 } // 0, 1, 2 and so on

// Of returns the selected rows of b. The caller must not modify the result.
func (s *Selection) Of(b *batch.Batch) []int32 {
	if b.Sel != nil {
		return b.Sel
	}
	return s.First(b.N)
}

// First returns the indices 0 to n-1.
func (s *Selection) First(n int) []int32 {
	for i := len(s.all); i < n; i++ {
		s.all = append(s.all, int32(i))
	}
	return s.all[:n]
}

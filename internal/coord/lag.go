package coord

import "time"

// SourceLag is the backlog of a source: rows that are available and have not been read.
type SourceLag struct {
	Rows  int64         // -1: unknown
	Bytes int64         // -1: unknown
	Since time.Duration // how long the oldest row has waited; -1: unknown
}

// LagOf returns a lower bound for the backlog of each source. If a split reports only bytes, its
// rows are estimated from the source's average row size.
func LagOf(splits []SplitStatus) map[string]SourceLag {
	type read struct{ rows, bytes int64 }
	given := map[string]read{}
	for _, s := range splits {
		if s.LagBytes >= 0 && s.Bytes > 0 {
			r := given[s.Source]
			given[s.Source] = read{r.rows + s.Rows, r.bytes + s.Bytes - s.LagBytes}
		}
	}
	all := map[string]SourceLag{}
	for _, s := range splits {
		l, ok := all[s.Source]
		if !ok {
			l = SourceLag{-1, -1, -1}
		}
		rows := s.LagRows
		if r := given[s.Source]; rows < 0 && s.LagBytes >= 0 && r.bytes > 0 {
			rows = int64(float64(s.LagBytes) * float64(r.rows) / float64(r.bytes))
		}
		l.Rows, l.Bytes, l.Since = plusKnown(l.Rows, rows), plusKnown(l.Bytes, s.LagBytes), max(l.Since, s.Lag)
		all[s.Source] = l
	}
	return all
}

// plusKnown adds two numbers, either of which may be unknown (-1).
func plusKnown(a, b int64) int64 {
	if a < 0 || b < 0 {
		return max(a, b)
	}
	return a + b
}

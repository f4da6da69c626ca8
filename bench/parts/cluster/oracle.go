package cluster

import "fmt"

// check compares the sinks' output with a brute-force computation. It returns the first mismatch
// and the number of output rows. A republished output counts once.
func (p Params) check(folder string) (mismatch error, rows int64, err error) {
	first := map[string]int64{} // first publication time by output id
	passed := make([]bool, p.Rows)
	counts := map[[2]int64][2]int64{}
	buf := make([]byte, p.Value)
	fail := func(format string, args ...any) {
		if mismatch == nil {
			mismatch = fmt.Errorf("wrong output: "+format, args...)
		}
	}
	// A row's expected result follows from its number, so check rows immediately. Only collect the
	// windows.
	err = samples(folder, func(s sample) {
		if at, ok := first[s.output]; ok && at != s.at {
			return
		}
		first[s.output] = s.at
		rows++
		if s.sink == "counted" {
			at := [2]int64{s.row[0], s.row[1]}
			if _, again := counts[at]; again {
				fail("key %d has window %d twice", s.row[0], s.row[1])
			}
			counts[at] = [2]int64{s.row[2], s.row[3]}
			return
		}
		row := s.row[0]
		if row < 0 || row >= p.Rows || passed[row] {
			fail("row %d is not in the input, or appears twice", row)
			return
		}
		passed[row] = true
		before := int64(0)
		if row >= p.Keys {
			fill(buf, row-p.Keys)
			before = digest(string(buf))
		}
		if nth := row/p.Keys + 1; s.row[2] != nth || s.row[3] != before {
			fail("row %d is number %d of its key, after digest %d; want %d, %d", row, s.row[2], s.row[3], nth, before)
		}
	})
	if err != nil {
		return nil, rows, err
	}
	// Regenerate the input to find missing rows and to compute the expected windows.
	want := map[[2]int64][2]int64{}
	for r := range p.source().All() {
		if r.Row%p.Emit == 0 && !passed[r.Row] {
			fail("row %d is missing", r.Row)
		}
		if p.Windows {
			at := [2]int64{r.Row % p.Keys, r.At.Truncate(window).UnixMicro()}
			c := want[at]
			want[at] = [2]int64{c[0] + 1, c[1] + r.Value}
		}
	}
	for at, c := range want {
		if counts[at] != c {
			fail("key %d has counts %v in the window of %d, want %v", at[0], counts[at], at[1], c)
		}
	}
	if len(counts) > len(want) {
		fail("%d windows, want %d", len(counts), len(want))
	}
	return mismatch, rows, nil
}

package kernel

import (
	"time"

	"github.com/ncruces/go-strftime"

	"github.com/sabot-stream/sabot/internal/expr/strfunc"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// stringRun is one run of a run-length encoded string column.
type stringRun struct {
	value string
	end   int // exclusive end row
}

// formatRuns formats timestamps as runs. Streams are roughly in time order, so consecutive rows
// usually have the same result.
func formatRuns(format string, times []int64) (runs []stringRun) {
	unit := strfunc.TimeResolution(format)
	from, to := int64(0), int64(0) // the time range of the current run
	for i, t := range times {
		if t < from || t >= to {
			from = floorDiv(t, unit) * unit
			to = from + unit
			runs = append(runs, stringRun{value: strftime.Format(format, time.UnixMicro(t).UTC())})
		}
		runs[len(runs)-1].end = i + 1
	}
	return runs
}

// expandRuns returns a function for random access to runs.
func expandRuns(runs []stringRun) func(i int) string {
	var all []string // expanded on first use
	return func(i int) string {
		if all == nil {
			for _, r := range runs {
				for len(all) < r.end {
					all = append(all, r.value)
				}
			}
		}
		return all[i]
	}
}

// runsToBuffers expands runs into the offsets and data of a string column.
func runsToBuffers(m *meter, runs []stringRun, n int) (offsets []int32, data []byte) {
	size, from := 0, 0
	for _, r := range runs {
		size += len(r.value) * (r.end - from)
		from = r.end
	}
	m.hold(size)
	offs, b, at := uncleared.WithCap[int32](n + 1)[:n+1], uncleared.Make(size), 0
	offs[0], from = 0, 0
	for _, r := range runs {
		for i := from; i < r.end; i++ {
			at += len(r.value)
			offs[i+1] = int32(at)
		}
		// Fill the run by doubling.
		all := b[int(offs[from]):at]
		for done := copy(all, r.value); done < len(all) && done > 0; done *= 2 {
			copy(all[done:], all[:done])
		}
		from = r.end
	}
	return offs, b
}

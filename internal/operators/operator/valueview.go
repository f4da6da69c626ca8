package operator

import (
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// TTLView applies a TTL when state is queried.
type TTLView struct {
	Length time.Duration
	Wall   bool // measured in processing time
	Col    int  // column with the time of last use; -1: no TTL
}

// Expired reports whether the value in row i has expired. By event time, nothing expires before the
// first watermark.
func (x TTLView) Expired(rows *segment.Rows, i int, at Instant) bool {
	if x.Col < 0 {
		return false
	}
	now := at.Watermark
	if now == base.EndOfTime {
		now = at.Last
	}
	if x.Wall {
		now = at.Now
	}
	used := base.Time(rows.Cols[x.Col].Ints[i])
	return now != base.NoTime && now != base.EndOfTime && now-used >= base.Time(x.Length.Microseconds())
}

// ValueRows shows the values of a process function, one row per key.
type ValueRows struct {
	Cols []int     // stored columns
	TTLs []TTLView // by column
}

func (k ValueRows) ExpiredBefore(Instant) base.Time { return base.NoTime }

func (k ValueRows) Suffix(any) []byte { return nil }

func (k ValueRows) Live(_ []byte, rows *segment.Rows, i int, at Instant) bool {
	for j, c := range k.Cols {
		if !IsNull(&rows.Cols[c], i) && !k.TTLs[j].Expired(rows, i, at) {
			return true
		}
	}
	return false
}

func (k ValueRows) Show(b *batch.Builder, col int, _ []byte, rows *segment.Rows, i int, at Instant) error {
	for j, c := range k.Cols {
		if k.TTLs[j].Expired(rows, i, at) {
			b.AppendNull(col + j)
		} else {
			ShowValue(b, col+j, &rows.Cols[c], i)
		}
	}
	return nil
}

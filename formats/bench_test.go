package formats_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/formats"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// bid is a record of the Nexmark benchmark.
type bid struct {
	Auction  int64  `json:"auction"`
	Bidder   int64  `json:"bidder"`
	Price    int64  `json:"price"`
	Channel  string `json:"channel"`
	URL      string `json:"url"`
	DateTime int64  `json:"date_time"`
	Extra    string `json:"extra"`
}

var bidSchema = schemaOf(column("auction", i64), column("bidder", i64), column("price", i64), column("channel", text),
	column("url", text), column("date_time", i64), column("extra", text))

// benchRows is the number of rows in a batch.
const benchRows = 8192

func bids() []bid {
	r := rand.New(rand.NewPCG(1, 2))
	channels := []string{"Google", "Facebook", "Baidu", "Apple", "channel-4711"}
	const filler = "qwertyuiop asdfghjkl zxcvbnm 1234567890"
	out := make([]bid, benchRows)
	for i := range out {
		out[i] = bid{
			Auction:  1000 + r.Int64N(100_000),
			Bidder:   1000 + r.Int64N(1_000_000),
			Price:    r.Int64N(10_000_000),
			Channel:  channels[r.IntN(len(channels))],
			URL:      fmt.Sprintf("https://www.nexmark.com/%x/%x/item.htm?query=1", r.Int64N(1<<30), r.Int64N(1<<20)),
			DateTime: 1_700_000_000_000 + int64(i),
			Extra:    filler[:20+r.IntN(20)],
		}
	}
	return out
}

// measure calls a function that works on benchRows rows, and reports the least CPU time per row:
// the time on the clock would include other processes.
func measure(b *testing.B, work func()) {
	b.ReportAllocs()
	least := time.Hour
	for b.Loop() {
		began := cpuTime()
		work()
		least = min(least, cpuTime()-began)
	}
	b.ReportMetric(float64(least.Nanoseconds())/benchRows, "cpu-ns/row")
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // cannot fail with these arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func appendBid(to *batch.Builder, v *bid) {
	to.AppendInt(0, v.Auction)
	to.AppendInt(1, v.Bidder)
	to.AppendInt(2, v.Price)
	to.AppendString(3, v.Channel)
	to.AppendString(4, v.URL)
	to.AppendInt(5, v.DateTime)
	to.AppendString(6, v.Extra)
}

// benchDecode measures a format.
func benchDecode(b *testing.B, f formats.Format, schema *arrow.Schema, messages [][]byte) {
	d, err := f.NewDecoder(b.Context(), formats.Topic{Columns: schema}, formats.Columns(schema))
	if err != nil {
		b.Fatal(err)
	}
	ctx := b.Context()
	benchRowsOf(b, schema, func(to *batch.Builder, i int) error { return d.Decode(ctx, to, messages[i]) })
}

// benchRowsOf measures a function that appends a row.
func benchRowsOf(b *testing.B, schema *arrow.Schema, appendRow func(*batch.Builder, int) error) {
	to := batch.NewBuilder(schema)
	measure(b, func() {
		for i := range benchRows {
			if err := appendRow(to, i); err != nil {
				b.Fatal(err)
			}
		}
		for _, c := range to.Build() {
			c.Release()
		}
	})
}

func BenchmarkDecodeJSON(b *testing.B) {
	rows := bids()
	messages := make([][]byte, len(rows))
	spaced := make([][]byte, len(rows))
	for i := range rows {
		messages[i], _ = json.Marshal(rows[i])
		v := rows[i]
		spaced[i] = fmt.Appendf(nil,
			`{"auction": %d, "bidder": %d, "price": %d, "channel": %q, "url": %q, "date_time": %d, "extra": %q}`,
			v.Auction, v.Bidder, v.Price, v.Channel, v.URL, v.DateTime, v.Extra)
	}
	b.Run("format", func(b *testing.B) { benchDecode(b, formats.JSON{}, bidSchema, messages) })
	b.Run("format, with spaces", func(b *testing.B) { benchDecode(b, formats.JSON{}, bidSchema, spaced) })
	b.Run("copying values", func(b *testing.B) {
		benchRowsOf(b, bidSchema, func(to *batch.Builder, i int) error {
			appendBid(to, &rows[i])
			return nil
		})
	})
	b.Run("encoding-json", func(b *testing.B) {
		benchRowsOf(b, bidSchema, func(to *batch.Builder, i int) error {
			var v bid
			err := json.Unmarshal(messages[i], &v)
			appendBid(to, &v)
			return err
		})
	})
}

func BenchmarkEncodeJSON(b *testing.B) {
	rows := bids()
	to := batch.NewBuilder(bidSchema)
	for i := range rows {
		appendBid(to, &rows[i])
	}
	cols := to.Build()
	rec := array.NewRecordBatch(bidSchema, cols, benchRows)
	defer rec.Release()
	b.Run("format", func(b *testing.B) {
		e, err := formats.JSON{}.NewEncoder(b.Context(), formats.Topic{}, bidSchema)
		if err != nil {
			b.Fatal(err)
		}
		var m formats.Messages
		measure(b, func() {
			m.Reset()
			if err := e.Encode(b.Context(), &m, rec); err != nil {
				b.Fatal(err)
			}
		})
	})
	b.Run("encoding-json", func(b *testing.B) {
		measure(b, func() {
			for i := range rows {
				if _, err := json.Marshal(&rows[i]); err != nil {
					b.Fatal(err)
				}
			}
		})
	})
}

package main

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/internal/control/status"
	"github.com/sabot-stream/sabot/internal/web"
)

// assignments divides the splits and partitions between the workers.
func (s scenario) assignments() web.Assignments {
	x := web.Assignments{Splits: []status.Split{}, Partitions: []status.Partition{}}
	now := time.Now()
	owner := func(i, n int) string {
		if len(s.workers) == 0 {
			return ""
		}
		return s.workers[i*len(s.workers)/n].Name
	}
	for i := range s.splits {
		lag := 0.4 + 3*wave(float64(37*i))
		x.Splits = append(x.Splits, status.Split{
			Source:    s.nodes[0].Name,
			ID:        fmt.Sprintf("%s/%d", s.nodes[0].Name, i),
			Worker:    owner(i, s.splits),
			Rows:      int64(1e7 * wave(float64(i*91))),
			LagRows:   new(int64(lag * 900)),
			Lag:       &lag,
			Watermark: new(timestamp(now.Add(-s.delay - time.Duration(lag*float64(time.Second))).Truncate(time.Second))),
			Idle:      i%97 == 41,
		})
	}
	for _, stage := range []uint32{1, 2} {
		if stage == 2 && s.nodes[len(s.nodes)-1].Stage < 2 {
			continue
		}
		for i := range s.parts {
			size := wave(float64(i*53*int(stage))) * wave(float64(i)/9) * wave(float64(i)/9)
			x.Partitions = append(x.Partitions, status.Partition{
				Stage:      stage,
				Partition:  i,
				Partitions: 1,
				Worker:     owner(i, s.parts),
				Watermark:  new(timestamp(now.Add(-s.delay - time.Duration(size*size*float64(time.Second))))),
				StateBytes: int64(size * 3.1e7 / float64(stage*stage*stage)),
				Segments:   3 + i%5,
			})
		}
	}
	return x
}

func deadLetters() web.DeadLetters {
	letter := func(ago time.Duration, split int, row int64, reason, record string) web.DeadLetter {
		return web.DeadLetter{
			At: timestamp(time.Now().Add(-ago)), Reason: reason, Split: fmt.Sprintf("orders/%d", split), Row: &row,
			Record: record,
		}
	}
	const number, field = `column "amount": "12,50" is not a decimal number`, `the record has no field "id"`
	changing := func(count int) []web.DeadGroup {
		return []web.DeadGroup{{Operator: "prices", Reason: "division by zero", Count: count, Newest: []web.DeadLetter{}}}
	}
	return web.DeadLetters{Total: 1_284, Read: 1_000, Failing: changing(3), Repaired: changing(12), Groups: []web.DeadGroup{
		{Operator: "orders", Reason: `column "amount" is not a decimal number`, Count: 961, Newest: []web.DeadLetter{
			letter(4*time.Second, 3, 48_201_334, number,
				`{"id":"o-8841120","shop":"berlin-3","amount":"12,50","at":"2026-12-23T18:59:12Z"}`),
			letter(9*time.Second, 7, 47_911_020, number,
				`{"id":"o-8841087","shop":"berlin-3","amount":"12,50","at":"2026-12-23T18:59:07Z"}`),
		}},
		{Operator: "orders", Reason: field, Count: 36, Newest: []web.DeadLetter{
			letter(7*time.Minute, 0, 48_100_871, field, `{"shop":"test","amount":"1.00"}`),
		}},
		{Operator: "payments", Reason: "invalid JSON: unexpected end of input", Count: 3, Newest: []web.DeadLetter{
			letter(50*time.Minute, 1, 20_118_402, "invalid JSON: unexpected end of input at byte 31",
				`{"order":"o-8102", "method":"ca`),
		}},
	}}
}

func shopTables() []web.Table {
	id := []web.Column{{Name: "id", Type: "string"}}
	amount, at := web.Column{Name: "amount", Type: "decimal(12,2)"}, web.Column{Name: "at", Type: "time"}
	return []web.Table{
		{Name: "paid-orders/left", Operator: "paid-orders", Kind: "rows", Key: id, Subkey: []web.Column{at},
			Values: []web.Column{{Name: "shop", Type: "string"}, amount}, Bytes: 1_100 << 20, Rows: 21_400_000},
		{Name: "paid-orders/right", Operator: "paid-orders", Kind: "rows", Key: id, Subkey: []web.Column{at},
			Values: []web.Column{{Name: "method", Type: "string"}}, Bytes: 380 << 20, Rows: 9_800_000},
		{Name: "sales", Operator: "sales-per-minute", Kind: "window", Key: []web.Column{{Name: "shop", Type: "string"}},
			Subkey: []web.Column{{Name: "end", Type: "time"}},
			Values: []web.Column{{Name: "sales", Type: "decimal(18,2)"}, {Name: "orders", Type: "int64"}},
			Bytes:  23 << 20, Rows: 410_000},
	}
}

func shopRows() web.Rows {
	r := web.Rows{Checkpoint: 812, More: true, Rows: []json.RawMessage{}, Columns: []web.Column{
		{Name: "id", Type: "string"}, {Name: "at", Type: "time"}, {Name: "shop", Type: "string"},
		{Name: "amount", Type: "decimal(12,2)"},
	}}
	for i := range 40 {
		at := time.Now().Add(-time.Duration(i) * time.Minute).Truncate(time.Second)
		r.Strings = append(r.Strings, []string{
			fmt.Sprintf("o-88%05d", i*713), timestamp(at), []string{"berlin-3", "porto-1", "lyon-2"}[i%3],
			fmt.Sprintf("%.2f", 8+41*wave(float64(i))),
		})
	}
	return r
}

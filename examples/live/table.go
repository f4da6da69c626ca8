package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/term"

	"github.com/sabot-stream/sabot/examples/internal/show"
)

// total is a record of the topic totals.
type total struct {
	Shop        string
	WindowStart time.Time `json:"window_start"`
	Orders      int64
	Cents       int64
}

// ledger compares the totals with the orders.
type ledger struct {
	orders   map[time.Time]int64 // by window, as in the topic orders
	reported map[time.Time]int64 // by window, as in the topic totals
	last     map[string]total    // by shop
	sales    map[string]int64    // cumulative cents by shop
}

func newLedger() *ledger {
	return &ledger{map[time.Time]int64{}, map[time.Time]int64{}, map[string]total{}, map[string]int64{}}
}

func (l *ledger) add(r *kgo.Record) error {
	if r.Topic == ordersTopic {
		var o order
		if err := json.Unmarshal(r.Value, &o); err != nil {
			return err
		}
		l.orders[o.At.Truncate(window).UTC()]++
		return nil
	}
	var t total
	if err := json.Unmarshal(r.Value, &t); err != nil {
		return err
	}
	l.reported[t.WindowStart.UTC()] += t.Orders
	l.sales[t.Shop] += t.Cents
	if !t.WindowStart.Before(l.last[t.Shop].WindowStart) {
		l.last[t.Shop] = t
	}
	return nil
}

// verdict reports whether every order was counted once. Recent windows may still be incomplete.
func (l *ledger) verdict(now time.Time) string {
	var windows, right, missing, twice int64
	for start, n := range l.orders {
		switch reported := l.reported[start]; {
		case reported == n:
			windows, right = windows+1, right+n
		case reported > n:
			twice += reported - n
		case now.Sub(start) > 6*window:
			missing += n - reported
		}
	}
	plural := "s"
	if windows == 1 {
		plural = ""
	}
	text := fmt.Sprintf("%d orders in %d window%s, each counted exactly once", right, windows, plural)
	if missing+twice > 0 {
		text += fmt.Sprintf(", but %d are MISSING and %d are counted TWICE", missing, twice)
	}
	return text
}

// watch reads both topics from their beginning and keeps a table of the totals on the screen.
func (s *shops) watch(ctx context.Context, w *os.File, every time.Duration) error {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(s.brokers...),
		kgo.ConsumeTopics(ordersTopic, totalsTopic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), // totals are published in transactions
	)
	if err != nil {
		return err
	}
	defer client.Close()
	l := newLedger()
	switch {
	case every > 0:
	case term.IsTerminal(int(w.Fd())):
		every = 500 * time.Millisecond
	default:
		every = 5 * time.Second
	}
	for next := time.Now().Add(every); ctx.Err() == nil; {
		short, cancel := context.WithDeadline(ctx, next)
		fetches := client.PollFetches(short)
		cancel()
		for _, r := range fetches.Records() {
			if err := l.add(r); err != nil {
				return fmt.Errorf("topic %s, partition %d, offset %d: %w", r.Topic, r.Partition, r.Offset, err)
			}
		}
		if now := time.Now(); !now.Before(next) {
			next = now.Add(every)
			if err := l.draw(w, now); err != nil {
				return err
			}
		}
	}
	return nil
}

// draw prints the table, clearing the screen first on a terminal.
func (l *ledger) draw(w *os.File, now time.Time) error {
	var out bytes.Buffer
	if term.IsTerminal(int(w.Fd())) {
		out.WriteString("\x1b[H\x1b[J") // go to the first line, and erase everything below
	}
	var rows [][]any
	for _, shop := range names {
		t := l.last[shop]
		since := t.WindowStart.Local().Format(time.TimeOnly)
		rows = append(rows, []any{shop, since, t.Orders, money(t.Cents), money(l.sales[shop])})
	}
	rows = slices.DeleteFunc(rows, func(r []any) bool { return r[2] == int64(0) })
	show.Table(&out, "Sales, from the Kafka topic \"totals\":",
		[]any{"shop", "five seconds from", "orders", "sales", "since the beginning"}, rows)
	fmt.Fprintf(&out, "%s.\nKill this process (kill -9 %d) and start it again: nothing is lost or counted twice.\n",
		l.verdict(now), os.Getpid())
	_, err := io.Copy(w, &out)
	return err
}

func money(cents int64) string { return fmt.Sprintf("%.2f", float64(cents)/100) }

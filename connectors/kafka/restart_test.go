package kafka

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var restarts = flag.Int("kafka.restarts", 1, "how often a test kills the broker while outputs are published")

// The broker is killed while several ranges are published, and many of their publishers with it. A
// consumer sees each row once, and no range waits for a hanging transaction.
func TestBrokerThatRestarts(t *testing.T) {
	k := Broker.Get(t)
	const topic = "restarts"
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(k.Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	if _, err := admin.CreateTopic(t.Context(), testParts, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = admin.DeleteTopic(context.Background(), topic) }) // private to this test

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stop := make(chan struct{})
	published := make([]atomic.Int64, 4*testRanges)
	var all sync.WaitGroup
	for i := range published {
		all.Go(func() { publishUntil(ctx, stop, []string{k.Addr}, topic, i, &published[i]) })
	}
	for restart := range *restarts + 1 {
		for i := range published {
			before := published[i].Load()
			tier.Wait(t, fmt.Sprintf("range %d to publish after %d restarts", i, restart), func() bool {
				return published[i].Load() > before
			})
		}
		if restart == *restarts {
			break
		}
		time.Sleep(time.Duration(rand.IntN(100)) * time.Millisecond)
		k.Stop()
		if err := k.Resume(); err != nil {
			t.Fatal(err)
		}
	}
	close(stop)
	all.Wait()
	want := 0
	for i := range published {
		want += int(published[i].Load()) * rowsOfEach
	}
	seen := map[string]bool{}
	rows := consumeAll(t, []string{k.Addr}, topic)
	for _, row := range rows {
		seen[row] = true
	}
	if len(rows) != want || len(seen) != want {
		t.Errorf("a consumer sees %d rows, %d different ones, want %d", len(rows), len(seen), want)
	}
	t.Logf("%d rows", want)
}

// publishUntil publishes the outputs of a range until stop is closed, and counts them. Now and then it
// leaves a publisher in the middle of a transaction, or while it opens, as a process does that is killed.
func publishUntil(ctx context.Context, stop <-chan struct{}, brokers []string, topic string, index int,
	published *atomic.Int64) {
	sink := &Sink{Brokers: brokers, Topic: topic}
	id := connectors.OutputID{Job: "job", Run: topic, Sink: "sink", Range: fmt.Sprintf("1.%08x", index<<24), Number: 1}
	var p *publisher
	defer func() {
		if p != nil {
			p.client.Close()
		}
	}()
	for ctx.Err() == nil {
		if p != nil && !p.reusable(ctx) { // as in Sink.Publish
			p.client.Close()
			p = nil
		}
		var err error
		if p == nil {
			opening, stop := ctx, context.CancelFunc(func() {})
			if rand.IntN(2) == 0 {
				opening, stop = context.WithTimeout(ctx, time.Duration(rand.IntN(60))*time.Millisecond)
			}
			p, err = sink.openPublisher(opening, connectors.StreamOutput(id, nil), transactionTimeout)
			stop()
		}
		if err == nil {
			crash := step(rand.IntN(4 * int(steps))) // mostly none
			p.test = &hooks{reached: func(s step) error {
				if s == crash {
					return errCrash
				}
				return nil
			}}
			err = p.publish(ctx, connectors.StreamOutput(id, nil), rowsOf(id))
		}
		if err != nil {
			if p != nil && errors.Is(err, errCrash) {
				p.client.Close()
			} else if p != nil {
				p.abandon()
			}
			p = nil
			pause(ctx, 20*time.Millisecond, nil)
			continue
		}
		published.Add(1)
		id.Number++
		select {
		case <-stop:
			return
		default:
		}
	}
}

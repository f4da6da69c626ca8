package kafka

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var (
	outputs = flag.Int64("kafka.outputs", 15, "outputs of each range in the tests of publishers")
	seed    = flag.Int64("kafka.seed", 1, "seed of the crashes in the tests of publishers")
)

var errCrash = errors.New("injected crash")

const (
	testRanges  = 3
	rowsOfEach  = 20
	testTopic   = "published"
	testParts   = 4
	testTimeout = 2 * time.Minute
)

// crashes publishes the outputs of several ranges, and stops publishers at random steps. Stopped
// publishers keep their transactions open and try to commit them later, as frozen processes do.
// Rivals are processes that publish the same outputs at the same time.
type crashes struct {
	t            *testing.T
	brokers      []string
	topic        string
	ignoreNumber bool
	rivals       sync.WaitGroup
}

// Publishers crash, freeze and compete. A consumer sees each row once, in the order of its range.
func TestPublishersThatCrash(t *testing.T) {
	each(t, func(t *testing.T, brokers []string) {
		c := crashes{t: t, brokers: brokers, topic: testTopic}
		c.run()
		c.check(c.consume())
	})
}

// The test above would notice a publisher that ignores the number of the last output.
func TestPublishersThatCrashNeedTheNumber(t *testing.T) {
	c := crashes{t: t, brokers: fake(t), topic: testTopic, ignoreNumber: true}
	c.run()
	if rows := c.consume(); len(rows) <= c.want() {
		t.Errorf("without the number, a consumer sees %d rows, want more than %d", len(rows), c.want())
	}
}

// each runs a test on an in-process broker and, in the integration tier, on Apache Kafka.
func each(t *testing.T, test func(*testing.T, []string)) {
	t.Run("kfake", func(t *testing.T) { test(t, fake(t)) })
	t.Run("Apache Kafka", func(t *testing.T) {
		brokers := []string{Broker.Get(t).Addr}
		admin, err := kadm.NewOptClient(kgo.SeedBrokers(brokers...))
		if err != nil {
			t.Fatal(err)
		}
		defer admin.Close()
		if _, err := admin.CreateTopic(t.Context(), testParts, 1, nil, testTopic); err != nil {
			t.Fatal(err)
		}
		AwaitTopic(t, admin, testTopic)
		t.Cleanup(func() { // the next test begins with an empty topic
			admin, err := kadm.NewOptClient(kgo.SeedBrokers(brokers...))
			if err == nil {
				_, err = admin.DeleteTopic(context.Background(), testTopic)
				admin.Close()
			}
			if err != nil {
				t.Error(err)
			}
		})
		test(t, brokers)
	})
}

// fake starts an in-process broker with the topic of a test.
func fake(t testing.TB) []string {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(testParts, testTopic))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	return cluster.ListenAddrs()
}

func (c *crashes) want() int { return testRanges * int(*outputs) * rowsOfEach }

func (c *crashes) run() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testTimeout)
	defer cancel()
	errs := make([]error, testRanges)
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() { errs[i] = c.publishRange(ctx, i) })
	}
	all.Wait()
	c.rivals.Wait()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
}

// publishRange publishes all outputs of one range, with a new publisher after each crash.
func (c *crashes) publishRange(ctx context.Context, index int) error {
	r := rand.New(rand.NewSource(*seed + int64(index)))
	sink := &Sink{Brokers: c.brokers, Topic: c.topic, test: &hooks{ignoreNumber: c.ignoreNumber}}
	id := connectors.OutputID{Job: "job", Run: "run", Sink: "sink", Range: fmt.Sprintf("1.%08x", index<<28)}
	var p *publisher
	var frozen []*publisher
	defer func() {
		for _, f := range append(frozen, p) {
			if f != nil {
				f.client.Close()
			}
		}
	}()
	for id.Number = 1; id.Number <= uint64(*outputs); id.Number++ {
		for {
			if ctx.Err() != nil {
				return fmt.Errorf("output %s is not published: %w", id, ctx.Err())
			}
			if p == nil {
				var err error
				if p, err = sink.openPublisher(ctx, connectors.StreamOutput(id, nil), transactionTimeout); err != nil {
					pause(ctx, 10*time.Millisecond, nil) // fenced by a rival while opening
					continue
				}
			}
			if len(frozen) > 0 && r.Intn(3) == 0 {
				wake(ctx, frozen[r.Intn(len(frozen))])
			}
			if r.Intn(8) == 0 && !c.ignoreNumber {
				id, delay := id, time.Duration(r.Intn(20))*time.Millisecond // the loop changes id
				c.rivals.Go(func() { c.rival(ctx, id, delay) })
			}
			stop := steps // none
			if r.Intn(2) == 0 {
				stop = step(r.Intn(int(steps)))
			}
			p.test = &hooks{ignoreNumber: c.ignoreNumber, reached: func(s step) error {
				if s == stop {
					return errCrash
				}
				return nil
			}}
			err := p.publish(ctx, connectors.StreamOutput(id, nil), rowsOf(id))
			if err == nil {
				break
			}
			if errors.Is(err, errCrash) {
				frozen = append(frozen, p)
			} else {
				p.abandon()
			}
			if len(frozen) > 3 {
				frozen[0].client.Close()
				frozen = frozen[1:]
			}
			p = nil
		}
	}
	return nil
}

// wake lets a frozen publisher commit the transaction that it had begun.
func wake(ctx context.Context, p *publisher) {
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	_ = p.client.EndTransaction(ctx, kgo.TryCommit) // the broker refuses it, unless the transaction has ended
}

// rival publishes an output and the one before it from another process.
func (c *crashes) rival(ctx context.Context, id connectors.OutputID, delay time.Duration) {
	time.Sleep(delay)
	sink := &Sink{Brokers: c.brokers, Topic: c.topic}
	p, err := sink.openPublisher(ctx, connectors.StreamOutput(id, nil), transactionTimeout)
	if err != nil {
		return
	}
	defer p.abandon()
	for id.Number = max(1, id.Number-1); ; id.Number++ {
		if p.publish(ctx, connectors.StreamOutput(id, nil),
			rowsOf(id)) != nil || id.Number >= uint64(*outputs) || delay%2 == 0 {
			return // fenced in turn
		}
		delay /= 2
	}
}

// rowsOf returns the records of an output for publish.
func rowsOf(id connectors.OutputID) func(func(*kgo.Record)) error {
	return func(send func(*kgo.Record)) error {
		for i := range rowsOfEach {
			send(&kgo.Record{Key: fmt.Append(nil, i%testParts), Value: fmt.Appendf(nil, "%s %d %d", id.Range, id.Number, i)})
		}
		return nil
	}
}

// consume returns the values that a consumer of committed records sees, up to the present end.
func (c *crashes) consume() []string {
	c.t.Helper()
	return consumeAll(c.t, c.brokers, c.topic)
}

// consumeAll reads a topic up to its present end and returns the values of committed records.
func consumeAll(t testing.TB, brokers []string, topic string) []string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(brokers...),
		kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), // the last record of a partition is often the end of a transaction
	)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	left := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[o.Partition] = o.Offset
		}
	})
	var rows []string
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%v; still to read: %v", err, left)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				rows = append(rows, string(r.Value))
			}
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
		})
	}
	return rows
}

// check compares rows with the published rows. The keys of a range must be in order.
func (c *crashes) check(rows []string) {
	c.t.Helper()
	type key struct {
		rng string
		key int
	}
	seen := map[string]bool{}
	last := map[key][2]int{}
	for _, row := range rows {
		var k key
		var number, i int
		if _, err := fmt.Sscanf(row, "%s %d %d", &k.rng, &number, &i); err != nil {
			c.t.Fatal(err)
		}
		if seen[row] {
			c.t.Errorf("row %q is there twice", row)
		}
		seen[row] = true
		k.key = i % testParts
		if was := last[k]; was[0] > number || (was[0] == number && was[1] > i) {
			c.t.Errorf("row %q comes after row %d of output %d", row, was[1], was[0])
		}
		last[k] = [2]int{number, i}
	}
	if len(seen) != c.want() {
		c.t.Errorf("a consumer sees %d rows, want %d", len(seen), c.want())
	}
}

// AwaitTopic waits until the broker knows a topic. Kafka acknowledges its creation before that.
func AwaitTopic(t *testing.T, admin *kadm.Client, topic string) {
	t.Helper()
	tier.Wait(t, "topic "+topic, func() bool {
		ends, err := admin.ListEndOffsets(t.Context(), topic)
		return err == nil && ends.Error() == nil && len(ends[topic]) > 0
	})
}

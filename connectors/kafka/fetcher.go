package kafka

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/sabot-stream/sabot/connectors"
)

const (
	fetchWait   = 500 * time.Millisecond // how long a broker holds a request while there is nothing new
	fetchMemory = 64 << 20               // for the fetched data of all partitions
	fetchMost   = 2 << 20                // of one partition in one response
	fetchLeast  = 64 << 10
	fetchAnswer = 16 << 20 // of all partitions in one response
	// openPatience is how long the first reader of a topic waits for a broker. Others can be read
	// meanwhile only by other lanes.
	openPatience = 3 * time.Second
)

// fetcher fetches the partitions of one source for all of its readers in this process. It has one
// loop for each broker, with one request at a time for all partitions that the broker leads.
//
// The consumer of franz-go is not used, because it does not report where a partition continues
// after an aborted transaction, and without that a reader does not know that nothing is left.
type fetcher struct {
	client    *kgo.Client
	committed bool // leave out records of transactions that are open or aborted
	log       *slog.Logger
	now       func() time.Time
	group     *group // receives the positions of checkpoints
	begin     func(broker int32, l *loop)
	stop      context.CancelFunc
	running   sync.WaitGroup

	mu         sync.Mutex
	partitions map[*partition]struct{}
	loops      map[int32]*loop // by broker
	homeless   chan struct{}   // a value makes locate look for partitions without a leader
	topics     map[string]lookup
	warned     map[string]time.Time // when each message was logged last
	failure    error                // of the last request that failed
}

// lookup is the answer to a look-up of a topic.
type lookup struct {
	kadm.TopicDetail
	at time.Time
}

// loop is the loop that sends requests to one broker.
type loop struct {
	changed chan struct{}      // a value makes it look at the partitions again
	recall  context.CancelFunc // ends the request that the broker holds; nil: there is none
}

// partition is a partition that a reader has open. The mutex of the fetcher guards its fields.
type partition struct {
	topic  string
	id     [16]byte
	number int32

	leader      int32 // broker, or -1 while it is not known
	leaderEpoch int32

	next        int64     // offset to fetch next
	epoch       int32     // leader epoch of the record before next; -1: unknown
	queue       []fetched // data that the reader has not taken yet
	queued      int
	end         int64     // offset after the last record, committed or not; -1: unknown
	uncommitted bool      // an open transaction hides the records from end on
	answered    time.Time // when end was known last; at first, when the reader was opened
	err         error     // for the reader, after everything in the queue
	wake        func()
}

// fetched is data from one response.
type fetched struct {
	from    int64
	epoch   int32 // leader epoch of the record before from
	records []byte
	aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction // nil for a reader that wants uncommitted records
}

func newFetcher(client *kgo.Client, committed bool, group *group, env connectors.Env) *fetcher {
	ctx, cancel := context.WithCancel(context.Background())
	f := &fetcher{
		client:     client,
		committed:  committed,
		log:        env.Log,
		now:        env.Now,
		group:      group,
		stop:       cancel,
		partitions: map[*partition]struct{}{},
		loops:      map[int32]*loop{},
		homeless:   make(chan struct{}, 1),
		topics:     map[string]lookup{},
		warned:     map[string]time.Time{},
	}
	f.begin = func(broker int32, l *loop) { f.running.Go(func() { f.loop(ctx, broker, l) }) }
	f.running.Go(func() { f.locate(ctx) })
	f.running.Go(func() { group.run(ctx) })
	return f
}

// Close ends all loops and closes the client.
func (f *fetcher) Close() error {
	f.stop()
	f.running.Wait()
	f.client.Close()
	return nil
}

// topic looks up a topic. The readers of its partitions open one after another and share the answer.
// While no broker can be reached, the answer has only the id of the version that the reader expects:
// locate then finds the partitions later, and the job need not restart until it does.
func (f *fetcher) topic(ctx context.Context, name, version string) (kadm.TopicDetail, error) {
	f.mu.Lock()
	known, ok := f.topics[name]
	f.mu.Unlock()
	if ok && f.now().Sub(known.at) < 10*time.Second {
		return known.TopicDetail, nil
	}
	short, cancel := context.WithTimeout(ctx, openPatience)
	defer cancel()
	t, err := lookUp(short, f.client, name)
	if err != nil && ctx.Err() == nil && unreachable(err) {
		f.warn(ctx, "cannot look up a topic", err)
		t, err = kadm.TopicDetail{Topic: name, ID: idOf(version)}, nil
	}
	if err == nil {
		f.mu.Lock()
		f.topics[name] = lookup{t, f.now()}
		f.mu.Unlock()
	}
	return t, err
}

// poke sends to a channel of capacity one unless it is full.
func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// pause waits until the time has passed, something is sent to c, or the context ends.
func pause(ctx context.Context, d time.Duration, c <-chan struct{}) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-c:
	case <-ctx.Done():
	}
}

// add begins to fetch a partition of a topic that has just been looked up.
func (f *fetcher) add(p *partition, t kadm.TopicDetail) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p.leader, p.leaderEpoch, p.end, p.answered = -1, -1, -1, f.now()
	f.partitions[p] = struct{}{}
	f.lead(p, t)
}

func (f *fetcher) remove(p *partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.partitions, p)
}

// take returns the oldest fetched data of a partition. If there is none, it returns the error that
// has ended the partition, if any.
func (f *fetcher) take(p *partition) (fetched, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(p.queue) == 0 {
		return fetched{}, false, p.err
	}
	data := p.queue[0]
	p.queue[0] = fetched{}
	p.queue = p.queue[1:]
	p.queued -= len(data.records)
	if l := f.loops[p.leader]; l != nil {
		poke(l.changed)
	}
	return data, true, nil
}

// end returns the offset after the last record of a partition, committed or not. It is not known
// while the partition cannot be reached.
func (f *fetcher) end(p *partition) (offset int64, uncommitted, known bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	// While the queue is full, brokers are not asked, but then there is more to read in any case.
	known = p.end >= 0 && (len(p.queue) > 0 || p.leader >= 0 && f.now().Sub(p.answered) < answerExpiry)
	return p.end, p.uncommitted, known
}

// locate finds the leaders of partitions that have none. A partition loses its leader when a broker
// refuses to serve it or does not answer.
func (f *fetcher) locate(ctx context.Context) {
	admin := kadm.NewClient(f.client)
	var wait time.Duration
	var last time.Time
	for ctx.Err() == nil {
		topics := f.lost()
		if len(topics) == 0 {
			pause(ctx, time.Hour, f.homeless)
			continue
		}
		if time.Since(last) > 10*time.Second {
			wait = 0
		}
		last = time.Now()
		found, err := admin.ListTopics(ctx, topics...)
		if err != nil {
			f.warn(ctx, "cannot look up the leaders of partitions", err)
		}
		f.found(found)
		// Partitions may lose their leaders again at once, or still have none.
		pause(ctx, wait, nil)
		wait = min(max(10*time.Millisecond, 2*wait), 2*time.Second)
	}
}

// trouble returns the error because of which a partition cannot be read, and the time of its last
// answer, or nil.
func (f *fetcher) trouble(p *partition) (since time.Time, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(p.queue) > 0 || p.err != nil || f.now().Sub(p.answered) < answerExpiry {
		return time.Time{}, nil
	}
	if f.failure == nil {
		return p.answered, fmt.Errorf("no broker leads partition %d of topic %q", p.number, p.topic)
	}
	return p.answered, f.failure
}

// warn logs an error that is tried again, once a minute while it lasts.
func (f *fetcher) warn(ctx context.Context, msg string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if ctx.Err() == nil && err != nil {
		f.failure = fmt.Errorf("%s: %w", msg, err)
	}
	if now := f.now(); ctx.Err() == nil && f.log != nil && now.Sub(f.warned[msg]) > time.Minute {
		f.warned[msg] = now
		f.log.Warn("kafka: "+msg+", trying again", "error", err)
	}
}

// lost returns the topics of partitions without a leader.
func (f *fetcher) lost() (topics []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for p := range f.partitions {
		if p.leader < 0 && !slices.Contains(topics, p.topic) {
			topics = append(topics, p.topic)
		}
	}
	return topics
}

// found records the leaders of partitions that have none.
func (f *fetcher) found(topics kadm.TopicDetails) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for p := range f.partitions {
		if t, ok := topics[p.topic]; ok && p.leader < 0 {
			f.lead(p, t)
		}
	}
}

// lead hands a partition to the loop of its leader.
func (f *fetcher) lead(p *partition, t kadm.TopicDetail) {
	if refused(t.Err) {
		p.fail(denied(rightTopic, p.topic))
		return
	}
	// A topic that was deleted, or created again with another id, has no leader for this partition. The
	// next discovery reports the loss.
	d, ok := t.Partitions[p.number]
	if !ok || d.Leader < 0 || t.ID != p.id {
		poke(f.homeless)
		return
	}
	p.leader, p.leaderEpoch = d.Leader, d.LeaderEpoch
	l := f.loops[d.Leader]
	if l == nil {
		l = &loop{changed: make(chan struct{}, 1)}
		f.loops[d.Leader] = l
		f.begin(d.Leader, l)
	}
	poke(l.changed)
	if l.recall != nil { // the next request includes the partition
		l.recall()
	}
}

// fail ends a partition with an error for its reader.
func (p *partition) fail(err error) {
	if p.err == nil {
		p.err = err
		p.notify()
	}
}

func (p *partition) notify() {
	if p.wake != nil {
		p.wake()
	}
}

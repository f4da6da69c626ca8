package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// idHeader carries the output's id on its first record.
const idHeader = "sabot-output"

// publisher publishes the outputs of one key range in order, one transaction each. Opening another
// publisher for the range fences it permanently.
type publisher struct {
	client  *kgo.Client
	txn     string // transactional id
	group   string
	topic   string // for which the groups store their offsets
	topicID [16]byte
	// topics are all that a transaction may write to, and identity is theirs when the publisher opened.
	topics     []string
	identity   connectors.Identity
	last       int64 // number of the last published output; -1 if there is none
	lastOpened int64 // its OutputID.Opened in microseconds; not positive if that is unknown
	// keyDigest is stored with the number. The sink of a mirror sets it; see Sink.admit.
	keyDigest string
	// lastMayBeStale means that outputs after last must be searched for in the topic.
	lastMayBeStale bool
	// disconnected forces a new publisher: after a broker crash, a transaction may need recovery.
	disconnected atomic.Bool
	search       func(context.Context, connectors.Output) (bool, error)
	test         *hooks
}

// OnBrokerDisconnect implements kgo.HookBrokerDisconnect.
func (p *publisher) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { p.disconnected.Store(true) }

// hooks inject crashes and protocol violations in tests.
type hooks struct {
	reached      func(step) error // an error stops the publisher without cleanup
	ignoreNumber bool             // disable deduplication
}

// step is a crash point.
type step int

const (
	beforeTransaction step = iota
	halfProduced
	beforeCommit
	whileCommitting
	afterCommit
	steps

	// Crash points in recoverTransaction.
	outcomeStored
	partitionsAdded
)

func (h *hooks) at(s step) error {
	if h == nil || h.reached == nil {
		return nil
	}
	return h.reached(s)
}

// transactionalID omits the run id, so that a new run fences the processes of an earlier run.
func transactionalID(o connectors.OutputID) string {
	return transactionalPrefix(o.Job, o.Instance) + o.Sink + "/" + o.Range
}

// transactionalPrefix has the instance, or the copies of a job would abort each other's transactions.
func transactionalPrefix(job, instance string) string {
	return connectors.Env{Instance: instance}.Qualify("sabot."+job, "/") + "/"
}

// numberGroup names the consumer group that stores the last published output number. It includes
// the run id, because numbering may restart in a new run.
func numberGroup(o connectors.OutputID) string {
	return fenceGroup(o.Job, o.Run) + "/" + o.Sink + "/" + o.Range
}

func (s *Sink) openPublisher(ctx context.Context, out connectors.Output, timeout time.Duration) (*publisher, error) {
	p := &publisher{
		txn:    transactionalID(out.ID),
		group:  numberGroup(out.ID),
		topic:  s.Topic,
		topics: s.allTopics(),
		search: s.published,
		test:   s.test,
	}
	l, err := s.limits(ctx)
	if err != nil {
		return nil, err
	}
	maxBatch := func(topic string) int { return l[cmp.Or(topic, s.Topic)].batch } // the client also asks for ""
	p.client, err = s.connection().dial(ctx, s.log.Load(), append(s.producer(maxBatch),
		kgo.TransactionalID(p.txn),
		kgo.TransactionTimeout(timeout),
		kgo.ConnIdleTimeout(idleRange/2), // shorter than the brokers' idle timeout
		kgo.WithHooks(p),
	)...)
	if err != nil {
		return nil, err
	}
	if err := p.open(ctx, out); err != nil {
		p.client.Close()
		return nil, err
	}
	return p, nil
}

// open fences earlier publishers and then reads the last output number. In the other order, a
// zombie could still advance the number.
func (p *publisher) open(ctx context.Context, out connectors.Output) error {
	topics, err := lookUpAll(ctx, p.client, p.topics)
	if err != nil {
		return err
	}
	p.identity = identityOf(topics)
	if err := out.Identity.Compare(p.identity, nil); err != nil {
		return err
	}
	p.topicID = topics[p.topic].ID // zero if the brokers are older than version 2.8
	// A fenced run must not take the transactional id away from its successor.
	if err := p.checkFence(ctx, out); err != nil {
		return err
	}
	if err := p.recoverTransaction(ctx, topics.TopicsSet()); err != nil {
		return fmt.Errorf("end the last transaction of transactional id %q: %w", p.txn, err)
	}
	// ProducerID aborts a predecessor's open transaction, or waits for its commit to complete.
	if _, _, err := p.client.ProducerID(ctx); err != nil {
		return fmt.Errorf("initialize transactional id %q: %w", p.txn, explain(err, permTransaction, p.txn))
	}
	return p.readLast(ctx)
}

// readLast reads the number of the last published output.
func (p *publisher) readLast(ctx context.Context) error {
	err := retry(ctx, func() (err error) {
		var metadata *string
		if p.last, metadata, err = p.readOffset(ctx, p.group); metadata != nil {
			var rest string
			rest, p.keyDigest, _ = strings.Cut(*metadata, keyDigestPrefix)
			_, opened, _ := strings.Cut(rest, openedPrefix)
			p.lastOpened, _ = strconv.ParseInt(opened, 10, 64) // 0 if it is missing
		}
		return err
	}, kerr.UnstableOffsetCommit)
	if err != nil {
		return fmt.Errorf("read the last output's number from group %q: %w", p.group, explain(err, permGroup, p.group))
	}
	return nil
}

// These precede publisher.lastOpened and publisher.keyDigest in the metadata of an offset.
const (
	openedPrefix    = ", opened "
	keyDigestPrefix = ", key "
)

// maxClockSkew is twice the error that a job tolerates in the clock of a worker.
const maxClockSkew = 2 * time.Minute

// checkIsPublished fails if the topic's last output has the number of an output, or a higher one, but cannot stem from
// the same history. A job whose bucket was restored from a copy uses the numbers of its outputs again, for other rows.
func (p *publisher) checkIsPublished(id connectors.OutputID) error {
	lead := id.Opened.Sub(time.UnixMicro(p.lastOpened))
	// A later output may have been opened by another worker, whose clock is behind.
	isForeign := lead > maxClockSkew || (int64(id.Number) == p.last && lead != 0)
	if p.lastOpened <= 0 || id.Opened.IsZero() || !isForeign {
		return nil
	}
	return sabot.Permanent(fmt.Errorf("it has the rows of checkpoint %d, which the job has not written, as if its bucket "+
		"had been restored from a copy: put back the newer bucket, or start over with --fresh", p.last))
}

// readOffset returns the committed offset of a group, or -1, and its metadata.
func (p *publisher) readOffset(ctx context.Context, group string) (offset int64, metadata *string, err error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = true // fail while a transaction on the offset is pending

	// Versions up to 7 of the request use these fields.
	t := kmsg.NewOffsetFetchRequestTopic()
	t.Topic, t.Partitions = p.topic, []int32{0}
	req.Group, req.Topics = group, append(req.Topics, t)

	// Later versions use these.
	gt := kmsg.NewOffsetFetchRequestGroupTopic()
	gt.Topic, gt.TopicID, gt.Partitions = p.topic, p.topicID, []int32{0}
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.Topics = group, append(g.Topics, gt)
	req.Groups = append(req.Groups, g)

	resp, err := req.RequestWith(ctx, p.client)
	if err != nil {
		return 0, nil, err
	}
	offset, code := int64(-1), resp.ErrorCode
	for _, t := range resp.Topics {
		for _, part := range t.Partitions {
			offset, metadata, code = part.Offset, part.Metadata, part.ErrorCode
		}
	}
	for _, g := range resp.Groups {
		code = g.ErrorCode
		for _, t := range g.Topics {
			for _, part := range t.Partitions {
				offset, metadata, code = part.Offset, part.Metadata, part.ErrorCode
			}
		}
	}
	if err := kerr.ErrorForCode(code); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return 0, nil, err
	}
	return offset, metadata, nil
}

// publish writes an output unless it was already published. The produce function yields the
// records. After an error the publisher must be abandoned.
func (p *publisher) publish(ctx context.Context, out connectors.Output, produce func(func(*kgo.Record)) error) error {
	number := int64(out.ID.Number)
	if number <= p.last && (p.test == nil || !p.test.ignoreNumber) {
		return p.checkIsPublished(out.ID)
	}
	if p.needsSearch(out.ID) {
		if there, err := p.search(ctx, out); there || err != nil {
			return err
		}
	}
	if err := p.test.at(beforeTransaction); err != nil {
		return err
	}
	// The rows and the number must be in the same transaction, or a crash between them would
	// duplicate or lose the output.
	if err := p.client.BeginTransaction(); err != nil {
		return fmt.Errorf("begin a transaction: %w", err)
	}
	n, err := p.produce(ctx, out.ID, produce)
	if err != nil {
		return err
	}
	if err := p.writeNumber(ctx, number, out.ID.Opened); err != nil {
		return fmt.Errorf("add the output's number to the transaction: %w", err)
	}
	if err := p.checkFence(ctx, out); err != nil { // must follow writeNumber; see Sink.Fence
		return err
	}
	if n == 0 {
		return p.commitEmpty(ctx)
	}
	if err := p.test.at(beforeCommit); err != nil {
		return err
	}
	if err := p.test.at(whileCommitting); err != nil { // the request may or may not reach the broker
		short, cancel := context.WithTimeout(ctx, time.Duration(number%4)*time.Millisecond)
		defer cancel()
		_ = p.client.EndTransaction(short, kgo.TryCommit) // the next publisher finds out the outcome
		return err
	}
	if err := p.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("commit the transaction: %w", err)
	}
	p.last, p.lastOpened, p.lastMayBeStale = number, out.ID.Opened.UnixMicro(), false
	return p.test.at(afterCommit)
}

// commitEmpty commits a transaction that has only the output's number. The truncation of an empty
// topic needs it, or a retry would delete later rows. The client does not know that such a
// transaction exists, so the next output gets a new publisher.
func (p *publisher) commitEmpty(ctx context.Context) error {
	p.disconnected.Store(true)
	producer, epoch, err := p.client.ProducerID(ctx)
	if err != nil {
		return err
	}
	return p.endTransaction(ctx, producer, epoch, committed)
}

// produce sends an output's records, waits for acknowledgments and returns the record count.
func (p *publisher) produce(ctx context.Context, id connectors.OutputID, each func(func(*kgo.Record)) error) (
	int, error) {
	n := 0
	var failed atomic.Pointer[error] // the first failure
	done := func(r *kgo.Record, err error) {
		if err != nil {
			explained := produceError(r, err)
			failed.CompareAndSwap(nil, &explained)
		}
	}
	err := each(func(r *kgo.Record) {
		if n++; n == 1 {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: idHeader, Value: []byte(id.String())})
		}
		if failed.Load() == nil {
			p.client.Produce(ctx, r, done)
		}
	})
	if err == nil {
		err = p.client.Flush(ctx)
	}
	if sent := failed.Load(); sent != nil {
		err = *sent
	}
	if err != nil {
		return n, err
	}
	return n, p.test.at(halfProduced)
}

// produceError explains a produce failure, and marks it permanent if a retry cannot succeed.
func produceError(r *kgo.Record, err error) error {
	if errors.Is(err, kerr.MessageTooLarge) {
		return sabot.Permanent(fmt.Errorf("a record with a key of %d and a value of %d bytes is too large for topic "+
			"%q: raise max.message.bytes of the topic, and max_bytes of the sink, and start the job again. With the "+
			"DescribeConfigs permission on the topic, such records become dead letters",
			len(r.Key), len(r.Value), r.Topic))
	}
	if errors.Is(err, kerr.InvalidRecord) {
		return sabot.Permanent(fmt.Errorf("topic %q refuses a record: %w; a compacted topic needs a key: give the "+
			"table a PRIMARY KEY",
			r.Topic, err))
	}
	if errors.Is(err, kerr.InvalidTimestamp) { // by the next attempt, the two clocks may agree on the record
		return fmt.Errorf("topic %q refuses the timestamp of a record: raise %s or %s of the topic. With the "+
			"DescribeConfigs permission on the topic, such records become dead letters",
			r.Topic, maxAfterConfig, maxBeforeConfig)
	}
	return fmt.Errorf("write to topic %q: %w", r.Topic, explain(err, permWrite, r.Topic))
}

// writeNumber adds the output's number to the open transaction, as the offset of the range's group.
func (p *publisher) writeNumber(ctx context.Context, number int64, opened time.Time) error {
	producer, epoch, err := p.client.ProducerID(ctx)
	if err != nil {
		return err
	}
	// The group must join the transaction first, so that its offset commits or aborts with the
	// rows.
	if err := p.addGroup(ctx, producer, epoch); err != nil {
		return err
	}
	// The offset is not a position in the topic. Partition 0 serves as the slot because every topic
	// has it, and readOffset looks there.
	part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	part.Partition, part.Offset, part.LeaderEpoch = 0, number, -1
	part.Metadata = kmsg.StringPtr("output " + strconv.FormatInt(number, 10))
	if !opened.IsZero() {
		*part.Metadata += openedPrefix + strconv.FormatInt(opened.UnixMicro(), 10)
	}
	if p.keyDigest != "" {
		*part.Metadata += keyDigestPrefix + p.keyDigest
	}
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic, topic.TopicID, topic.Partitions = p.topic, p.topicID, append(topic.Partitions, part)
	commit := kmsg.NewPtrTxnOffsetCommitRequest()
	commit.TransactionalID, commit.ProducerID, commit.ProducerEpoch = p.txn, producer, epoch
	// The group has no members and thus no generation. The producer epoch fences zombies instead.
	commit.Group, commit.Generation, commit.Topics = p.group, -1, append(commit.Topics, topic)
	committed, err := commit.RequestWith(ctx, p.client)
	if err != nil {
		return err
	}
	// A rejection is reported per partition, not as a request error. Missing it could commit the
	// rows without their number, and a retry would then duplicate them.
	for _, t := range committed.Topics {
		for _, part := range t.Partitions {
			if err := kerr.ErrorForCode(part.ErrorCode); err != nil {
				return explain(err, permGroup, p.group)
			}
		}
	}
	return nil
}

// abandon closes the publisher after a best-effort abort, which unblocks consumers sooner than the
// timeout or the next publisher would.
func (p *publisher) abandon() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if p.client.AbortBufferedRecords(ctx) == nil {
		_ = p.client.EndTransaction(ctx, kgo.TryAbort) // fails if the publisher was fenced
	}
	p.client.Close()
}

// fenceGroup names the consumer group in which any offset marks a run as fenced.
func fenceGroup(job, run string) string { return "sabot." + job + "/" + run }

// checkFence returns a permanent error if the output's run has been fenced.
func (p *publisher) checkFence(ctx context.Context, out connectors.Output) error {
	fence := fenceGroup(out.ID.Job, out.ID.Run)
	return retry(ctx, func() error {
		mark, _, err := p.readOffset(ctx, fence)
		// The mark expires like any offset, but it is younger than every output of the fenced run.
		// For an old output, only the bucket can prove that there never was a mark.
		replaced := mark >= 0
		if err == nil && !replaced && time.Since(out.ID.Opened) > searchAge/2 {
			replaced, err = out.RunReplaced(ctx)
		}
		if err == nil && replaced {
			return sabot.Permanent(fmt.Errorf(
				"run %s of job %s was replaced with --fresh, and may no longer write", out.ID.Run, out.ID.Job))
		}
		return explain(err, permGroup, fence)
	})
}

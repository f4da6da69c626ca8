package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// coordinatorTimeout bounds retries while the transaction or group coordinator is unavailable.
const coordinatorTimeout = 10 * time.Second

// outcome is the result of a range's last transaction.
type outcome int

const (
	none outcome = iota // no transaction needs recovery
	aborted
	committed
)

// timeout encodes an outcome in a transaction timeout; see recoverTransaction.
func (o outcome) timeout() time.Duration {
	return transactionTimeout - time.Duration(o)*time.Millisecond
}

// recoverTransaction completes a hanging transaction with its original outcome.
//
// Kafka 4's coordinator treats a leaderless partition as deleted, and completes a transaction
// without writing its marker there. This happens when the only replica is killed. The records then
// take the outcome of the producer's next transaction, which loses committed rows or exposes
// aborted rows.
//
// Fencing makes the coordinator forget the outcome, and we may crash before writing the markers. We
// therefore encode the outcome in the transaction timeout, which the coordinator stores atomically
// with the new epoch.
func (p *publisher) recoverTransaction(ctx context.Context, partitions kadm.TopicsSet) error {
	last, err := p.lastOutcome(ctx)
	if err == nil && last == none {
		// A pending number with an unknown outcome is aborted. A topic search decides instead.
		p.lastMayBeStale, err = p.pending(ctx)
	}
	if err != nil || (last == none && !p.lastMayBeStale) {
		return err
	}
	producer, epoch, err := p.begin(ctx, last.timeout())
	if err == nil {
		err = p.test.at(outcomeStored)
	}
	if err != nil {
		return err
	}
	open, found, err := p.hanging(ctx, producer, partitions)
	if err != nil || !found {
		return err
	}
	return p.end(ctx, producer, epoch, open, last)
}

// reusable reports whether the publisher may begin another transaction. A commit returns before its markers
// are written, so the broker may still die and leave it hanging. Aborting the next transaction would then
// lose its rows. After an error, a new publisher recovers the transaction, or reports that error.
func (p *publisher) reusable(ctx context.Context) bool {
	if p.disconnected.Load() {
		return false
	}
	var last kadm.DescribedTransaction
	err := retry(ctx, func() (err error) {
		if last, err = p.describeTransaction(ctx); last.State == "PrepareCommit" {
			return kerr.ConcurrentTransactions
		}
		return err
	}, kerr.ConcurrentTransactions)
	if err != nil || last.State != "CompleteCommit" { // a fenced publisher must fail, and not fence its successor
		return err == nil
	}
	topics, err := lookUpAll(ctx, p.client, p.topics)
	if err != nil || p.identity.Compare(identityOf(topics), nil) != nil {
		return false
	}
	_, found, err := p.hanging(ctx, last.ProducerID, topics.TopicsSet())
	return err == nil && !found
}

// describeTransaction returns the zero value before the first transaction, and for brokers before version 3.0.
func (p *publisher) describeTransaction(ctx context.Context) (last kadm.DescribedTransaction, err error) {
	err = retry(ctx, func() error {
		all, err := kadm.NewClient(p.client).DescribeTransactions(ctx, p.txn)
		last = all[p.txn]
		if err == nil {
			err = last.Err
		}
		return err
	})
	if err == nil || ctx.Err() != nil || unreachable(err) || isStarting(err) {
		return last, err
	}
	return kadm.DescribedTransaction{}, nil
}

// lastOutcome returns the last transaction's outcome. An open transaction counts as aborted.
func (p *publisher) lastOutcome(ctx context.Context) (outcome, error) {
	last, err := p.describeTransaction(ctx)
	if err != nil {
		return none, err
	}
	for _, o := range []outcome{aborted, committed} {
		if int64(last.TimeoutMillis) != o.timeout().Milliseconds() {
			continue
		}
		if last.State == "Ongoing" { // an earlier recovery crashed
			return o, p.endTransaction(ctx, last.ProducerID, last.ProducerEpoch, o)
		}
		return o, nil
	}
	switch last.State {
	case "PrepareCommit", "CompleteCommit":
		return committed, nil
	case "Ongoing", "PrepareAbort", "CompleteAbort", "PrepareEpochFence":
		return aborted, nil
	}
	return none, nil
}

// begin bumps the producer epoch, which fences earlier publishers.
func (p *publisher) begin(ctx context.Context, timeout time.Duration) (producer int64, epoch int16, err error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &p.txn, int32(timeout.Milliseconds())
	req.ProducerID, req.ProducerEpoch = -1, -1
	err = retry(ctx, func() error {
		resp, err := req.RequestWith(ctx, p.client)
		if err != nil {
			return err
		}
		producer, epoch = resp.ProducerID, resp.ProducerEpoch
		return kerr.ErrorForCode(resp.ErrorCode)
	}, kerr.ConcurrentTransactions)
	return producer, epoch, explain(err, permTransaction, p.txn)
}

// hanging returns the partitions where the producer still has an open transaction. It also sets
// found if only the output number is pending.
func (p *publisher) hanging(ctx context.Context, producer int64, partitions kadm.TopicsSet) (
	open kadm.TopicsSet, found bool, err error) {
	pending, err := p.pending(ctx)
	if err != nil {
		return nil, false, err
	}
	topics, err := kadm.NewClient(p.client).DescribeProducers(ctx, partitions)
	var denied *kadm.AuthError
	if errors.As(err, &denied) { // without Read permission, assume all partitions
		return partitions, pending, nil
	}
	topics.EachPartition(func(d kadm.DescribedProducersPartition) {
		err = errors.Join(err, d.Err)
		if own, ok := d.ActiveProducers[producer]; ok && own.CurrentTxnStartOffset >= 0 {
			open.Add(d.Topic, d.Partition)
		}
	})
	if err != nil {
		return nil, false, fmt.Errorf("look for open transactions in the topics %q: %w", partitions.Topics(), err)
	}
	return open, pending || len(open) > 0, nil
}

// pending reports whether an open transaction holds the output number.
func (p *publisher) pending(ctx context.Context) (bool, error) {
	err := retry(ctx, func() error {
		_, _, err := p.readOffset(ctx, p.group)
		return err
	})
	if errors.Is(err, kerr.UnstableOffsetCommit) {
		return true, nil
	}
	return false, explain(err, permGroup, p.group)
}

// end runs an empty transaction over the group and the given partitions. Its markers apply outcome
// o to any hanging records.
func (p *publisher) end(ctx context.Context, producer int64, epoch int16, partitions kadm.TopicsSet, o outcome) error {
	if err := p.addGroup(ctx, producer, epoch); err != nil {
		return err
	}
	if len(partitions) > 0 {
		if err := p.addPartitions(ctx, producer, epoch, partitions); err != nil {
			return err
		}
	}
	if err := p.test.at(partitionsAdded); err != nil {
		return err
	}
	return p.endTransaction(ctx, producer, epoch, o)
}

func (p *publisher) endTransaction(ctx context.Context, producer int64, epoch int16, o outcome) error {
	end := kmsg.NewPtrEndTxnRequest()
	end.TransactionalID, end.ProducerID, end.ProducerEpoch, end.Commit = p.txn, producer, epoch, o == committed
	ended, err := end.RequestWith(ctx, p.client)
	if err == nil {
		err = kerr.ErrorForCode(ended.ErrorCode)
	}
	return err
}

// addGroup adds the consumer group to the open transaction.
func (p *publisher) addGroup(ctx context.Context, producer int64, epoch int16) error {
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = p.txn, producer, epoch, p.group
	added, err := add.RequestWith(ctx, p.client)
	if err == nil {
		err = kerr.ErrorForCode(added.ErrorCode)
	}
	return explain(err, permGroup, p.group)
}

// addPartitions adds partitions to the open transaction.
func (p *publisher) addPartitions(ctx context.Context, id int64, epoch int16, partitions kadm.TopicsSet) error {
	for _, t := range partitions.Sorted() {
		topic := kmsg.NewAddPartitionsToTxnRequestTopic()
		topic.Topic, topic.Partitions = t.Topic, t.Partitions
		add := kmsg.NewPtrAddPartitionsToTxnRequest()
		add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Topics = p.txn, id, epoch, append(add.Topics, topic)
		added, err := add.RequestWith(ctx, p.client)
		if err != nil {
			return err
		}
		for _, t := range added.Topics {
			for _, part := range t.Partitions {
				err = errors.Join(err, kerr.ErrorForCode(part.ErrorCode))
			}
		}
		if err != nil {
			return explain(err, permWrite, t.Topic)
		}
	}
	return nil
}

// retry repeats a request with exponential backoff while the coordinator is starting, or while it
// fails with one of the given errors.
func retry(ctx context.Context, request func() error, retryable ...error) error {
	began := time.Now()
	for wait := 2 * time.Millisecond; ; wait = min(2*wait, 200*time.Millisecond) {
		err := request()
		transient := isStarting(err) || isAny(err, retryable...)
		if !transient || time.Since(began) > coordinatorTimeout {
			return err
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func isStarting(err error) bool {
	return isAny(err, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator)
}

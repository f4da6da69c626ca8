package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/sabot-stream/sabot/connectors"
)

// Check implements connectors.Checker. If Create is set, it creates a missing topic.
func (s *Sink) Check(ctx context.Context, env connectors.Env, rows *arrow.Schema) error {
	s.log.Store(env.Log)
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := s.checkTopic(ctx, rows); err != nil {
		return err
	}
	return startupError(s.checkTransactions(ctx, env))
}

// checkTopic validates the options, the encoding and the topic. Immediate sinks need no more.
func (s *Sink) checkTopic(ctx context.Context, rows *arrow.Schema) error {
	if err := invalid(s.validate(rows)); err != nil {
		return err
	}
	if _, err := newEncoder(ctx, s, rows); err != nil {
		return err
	}
	client, err := s.connection().dial(nil) // errors are returned
	if err != nil {
		return err
	}
	defer client.Close()
	if err := s.connection().ping(ctx, client); err != nil {
		return err
	}
	// Request the authorized operations too, to detect a missing ACL without writing a record.
	admin := kadm.NewClient(client)
	topics, err := admin.ListTopics(kadm.WithAuthorizedOps(ctx), s.Topic)
	t := topics[s.Topic]
	if err == nil {
		err = t.Err
	}
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition) && s.Create != nil:
		err = s.create(ctx, admin)
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		err = fmt.Errorf("topic %q does not exist: let the sink create it (create: true in a job file, Create in Go), "+
			"or create it:\n  kafka-topics.sh --bootstrap-server %s --create --topic %s%s", s.Topic, s.Brokers[0], s.Topic,
			s.createOptions())
	case err != nil:
		err = fmt.Errorf("look up topic %q: %w", s.Topic, explain(err, permDescribe, s.Topic))
	case len(t.AuthorizedOperations) > 0 && !slices.Contains(t.AuthorizedOperations, kmsg.ACLOperationWrite):
		err = denied(permWrite, s.Topic)
	case s.Compacted:
		err = checkCompacted(ctx, admin, s.Topic)
	}
	return startupError(err)
}

func (s *Sink) createOptions() string {
	if s.Compacted {
		return " --config cleanup.policy=compact"
	}
	return ""
}

func (s *Sink) create(ctx context.Context, admin *kadm.Client) error {
	// -1 selects the broker default.
	partitions, replication := int32(cmp.Or(s.Create.Partitions, -1)), int16(cmp.Or(s.Create.Replication, -1))
	var configs map[string]*string
	if s.Compacted {
		configs = map[string]*string{"cleanup.policy": kadm.StringPtr("compact")}
	}
	resp, err := admin.CreateTopic(ctx, partitions, replication, configs, s.Topic)
	if errors.Is(err, kerr.TopicAlreadyExists) { // another process was faster
		return nil
	}
	if err != nil {
		return fmt.Errorf("create topic %q: %w %s", s.Topic, explain(err, permCreate, s.Topic), resp.ErrMessage)
	}
	return nil
}

// checkCompacted rejects a topic without compaction, where tombstones would delete nothing.
func checkCompacted(ctx context.Context, admin *kadm.Client, topic string) error {
	configs, err := admin.DescribeTopicConfigs(ctx, topic)
	if err != nil || len(configs) != 1 || configs[0].Err != nil {
		return nil // the DescribeConfigs permission is optional
	}
	for _, c := range configs[0].Configs {
		if c.Key == "cleanup.policy" && c.Value != nil && !strings.Contains(*c.Value, "compact") {
			return fmt.Errorf("topic %q is not compacted, but the sink has the option compacted: "+
				"remove the option, or run\n"+
				"  kafka-configs.sh --bootstrap-server ... --alter --topic %s --add-config cleanup.policy=compact", topic, topic)
		}
	}
	return nil
}

// checkTransactions tests the permissions for publishing by aborting an empty transaction.
func (s *Sink) checkTransactions(ctx context.Context, env connectors.Env) error {
	name := "sabot." + env.Job + "/check"
	client, err := s.connection().dial(nil, kgo.TransactionalID(name), kgo.TransactionTimeout(transactionTimeout))
	if err != nil {
		return err
	}
	defer client.Close()
	producer, epoch, err := client.ProducerID(ctx)
	if err != nil {
		return fmt.Errorf("begin a transaction: %w", explain(err, permTransaction, name))
	}
	p := &publisher{client: client, txn: name, group: name}
	if err := p.end(ctx, producer, epoch, nil, aborted); err != nil {
		return fmt.Errorf("abort a transaction with a group: %w", err)
	}
	return nil
}

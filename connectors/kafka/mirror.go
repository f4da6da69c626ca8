package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

// A client has one transactional id, and each table has its own, so that no table waits for the transaction of
// another. A mirror therefore works on a few topics at a time, and keeps the clients of some more.
const (
	busyTopics = 4
	openTopics = 16
)

// checkTransactions is like Sink.checkTransactions, until that has succeeded once. Concurrent calls of it would
// fence each other.
func (p *sinkPool) checkTransactions(ctx context.Context, s *Sink, env connectors.Env) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hasTransactions {
		return nil
	}
	err := s.checkTransactions(ctx, env)
	p.hasTransactions = err == nil
	return startupError(err)
}

// Mirroring implements connectors.MirrorSink. Topic may have placeholders. The topics are compacted.
func (s *Sink) Mirroring(target connectors.MirrorTarget) connectors.Sink {
	s.mirrorOnce.Do(func() { s.mirror = &sinkPool{open: mirroring.NewPool[*Sink](busyTopics, openTopics)} })
	return &mirrored{pool: s.mirror, sink: Sink{
		Brokers: s.Brokers, TLS: s.TLS, SASL: s.SASL,
		Topic: topicName(target.Expand(s.Topic)), Key: target.Key, Create: cmp.Or(s.Create, &NewTopic{}),
		Format: s.Format, KeyFormat: s.KeyFormat, Compacted: true, Debezium: s.Debezium,
		Compression: s.Compression, MaxBytes: s.MaxBytes,
		isMirrored: true, mirrorDialer: &s.dialer,
	}}
}

const longestTopic = 249

// topicName replaces each character outside ASCII with its code point, as in gr_00f6_00dfe.
func topicName(name string) string {
	var b strings.Builder
	for _, r := range name {
		if r < utf8.RuneSelf {
			b.WriteRune(r)
		} else {
			fmt.Fprintf(&b, "_%04x", r)
		}
	}
	return mirroring.Shorten(b.String(), longestTopic)
}

// mirrored is the sink for one table of a mirror. Each record has its own schema, so only the key must stay
// the same between truncations.
type mirrored struct {
	sink Sink
	pool *sinkPool
}

// Capabilities implements connectors.Sink.
func (m *mirrored) Capabilities() connectors.SinkCapabilities {
	c := m.sink.Capabilities()
	c.Location = strings.ReplaceAll(c.Location, ".", "_") // the brokers refuse topics that differ only in these
	return c
}

// Close implements io.Closer.
func (m *mirrored) Close() error { return m.pool.open.Close() }

// inTurn calls use when fewer than busyTopics are busy. It may close the publisher of another topic.
func (m *mirrored) inTurn(ctx context.Context, use func() error) error {
	return m.pool.open.With(ctx, m.sink.Topic, func(lent **Sink, _ bool) error {
		if *lent != nil && *lent != &m.sink {
			_ = (*lent).Close() // never fails
		}
		*lent = &m.sink
		return use()
	})
}

// Probe implements connectors.Prober.
func (m *mirrored) Probe(ctx context.Context, env connectors.Env) error {
	return m.inTurn(ctx, func() error { return m.sink.Probe(ctx, env) })
}

// Refused implements connectors.Refuser. It may be called during Publish, so it takes no turn.
func (m *mirrored) Refused(ctx context.Context, rows arrow.RecordBatch) ([]connectors.Refusal, error) {
	return m.sink.Refused(ctx, rows)
}

// Check implements connectors.Checker. It registers no schema. Once the run has published, it neither creates
// the topic nor reports its id, because Publish may have created another since.
func (m *mirrored) Check(ctx context.Context, req connectors.CheckRequest) (found connectors.Identity, err error) {
	s := &m.sink
	s.log.Store(req.Log)
	if err := invalid(s.validate(req.Schema)); err != nil {
		return found, err
	}
	err = m.inTurn(ctx, func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		trial := ctx
		if !dryrun.Active(ctx) {
			trial = dryrun.With(ctx, nil)
		}
		if _, err := newEncoder(trial, s, req.Schema); sabot.KindOf(err) == sabot.Invalid {
			return fmt.Errorf("%w; a mirror can also exclude the column or the table", err)
		} else if err != nil {
			return err
		}
		if req.Published && !req.Moved {
			_, err = s.ensureTopic(trial)
		} else {
			found, err = s.ensureTopic(ctx)
		}
		if err != nil || dryrun.Active(ctx) {
			return err
		}
		return m.pool.checkTransactions(ctx, s, req.Env)
	})
	return found, err
}

// isMissing asks the controller whether the topic is missing. A broker may not have heard of it yet.
func (m *mirrored) isMissing(ctx context.Context) (bool, error) {
	client, err := m.sink.connection().dial(ctx, m.sink.log.Load())
	if err != nil {
		return false, err
	}
	defer client.Close()
	if _, err := lookUp(ctx, client, m.sink.Topic); !errors.Is(err, errNoTopic) {
		return false, classify(err)
	}
	all, err := kadm.NewClient(client).ValidateCreateTopics(ctx, 1, 1, nil, m.sink.Topic)
	if err != nil {
		return false, classify(err)
	}
	// Any other refusal, such as by a policy for new topics, counts as missing.
	refusal := all[m.sink.Topic].Err
	if kerr.IsRetriable(refusal) {
		return false, classify(refusal)
	}
	return !errors.Is(refusal, kerr.TopicAlreadyExists), nil
}

// Empty implements connectors.Inspector.
func (m *mirrored) Empty(ctx context.Context) (empty bool, err error) {
	err = m.inTurn(ctx, func() (err error) {
		if empty, err = m.isMissing(ctx); !empty && err == nil {
			empty, err = m.sink.Empty(ctx)
		}
		return err
	})
	return empty, err
}

// Verify implements connectors.Verifier.
func (m *mirrored) Verify(ctx context.Context, id connectors.OutputID, recorded connectors.Identity) error {
	return m.inTurn(ctx, func() error {
		if missing, err := m.isMissing(ctx); missing || err != nil {
			return cmp.Or(err, m.errTopicGone())
		}
		// A topic that a consumer has created fails the checks, because it is not compacted.
		now, err := m.sink.ensureTopic(dryrun.With(ctx, nil))
		if replaced := recorded.Compare(now, nil); replaced != nil {
			return m.unlessWrittenBy(ctx, id.Run, replaced)
		}
		return err
	})
}

func (m *mirrored) errTopicGone() error {
	return connectors.Changed(connectors.Replaced, fmt.Sprintf("topic %q", m.sink.Topic), "it no longer exists")
}

// unlessWrittenBy returns replaced unless the topic has a record of the run.
func (m *mirrored) unlessWrittenBy(ctx context.Context, run string, replaced error) error {
	isOwn := false
	err := m.sink.scanCommitted(ctx, 0, func(r *kgo.Record) bool {
		isOwn = hasHeader(r, runHeader, run)
		return !isOwn
	})
	if isOwn {
		return nil
	}
	return cmp.Or(err, replaced)
}

// Fence implements connectors.Fencer.
func (m *mirrored) Fence(ctx context.Context, job, instance string, runs []string) error {
	return m.inTurn(ctx, func() error {
		err := m.sink.Fence(ctx, job, instance, runs)
		if errors.Is(err, errNoTopic) {
			if missing, _ := m.isMissing(ctx); missing { // otherwise the first error counts
				return nil
			}
		}
		return err
	})
}

// Publish implements connectors.Sink.
func (m *mirrored) Publish(ctx context.Context, out connectors.Output) error {
	return m.inTurn(ctx, func() error {
		rows, recorded := mirroring.Peek(out.Rows), out.Identity
		out.Rows, out.Identity = rows, connectors.Identity{}
		isRead := false
		admit := func(p *publisher) error {
			isRead = true
			return rows.Plan(func(truncates bool) error { return m.admit(ctx, p, out, recorded, truncates) })
		}
		failure := m.sink.publish(ctx, out, admit)
		if !errors.Is(failure, errNoTopic) || isRead {
			return failure
		}
		missing, err := m.isMissing(ctx)
		if err == nil && missing {
			err = rows.Plan(func(truncates bool) error { return m.create(ctx, truncates) })
		}
		if err != nil {
			return err
		}
		return retry(ctx, func() error { // until the brokers have heard of the topic
			if isRead {
				return sabot.WithKind(sabot.Retry, fmt.Errorf("topic %q has disappeared again", m.sink.Topic))
			}
			return m.sink.publish(ctx, out, admit)
		}, errNoTopic)
	})
}

// create creates the missing topic, if the output has all of its rows.
func (m *mirrored) create(ctx context.Context, truncates bool) error {
	if !truncates {
		return m.errTopicGone()
	}
	_, err := m.sink.ensureTopic(ctx)
	return err
}

// admit returns an error from connectors.Changed if an output needs earlier rows that the topic lacks, or has
// under other record keys.
func (m *mirrored) admit(ctx context.Context, p *publisher, out connectors.Output, recorded connectors.Identity,
	truncates bool) error {
	digest := m.keyDigest(out.Rows.Schema())
	if !truncates && p.keyDigest != "" && p.keyDigest != digest {
		return mirroring.ErrNewKey
	}
	// A topic with another id continues the recorded one if an output has created it. It then has the number of
	// that output, or, if that has expired, its records.
	now := connectors.Identity{Objects: topicObject(kadm.TopicDetail{Topic: p.topic, ID: p.topicID})}
	if replaced := recorded.Compare(now, nil); replaced != nil && !truncates && p.last < 0 {
		if err := m.unlessWrittenBy(ctx, out.ID.Run, replaced); err != nil {
			return err
		}
	}
	p.keyDigest = digest
	return nil
}

// keyDigest summarizes everything on which the bytes of a record key depend, other than its values.
func (m *mirrored) keyDigest(rows *arrow.Schema) string {
	format := m.sink.keyFormat()
	_, isBinary := format.(formats.Binary)
	h := fnv.New64a()
	fmt.Fprintf(h, "%T", format) // never fails
	for _, name := range m.sink.Key {
		t := rows.Field(rows.FieldIndices(name)[0]).Type // newEncoder has found it
		fmt.Fprintf(h, " %q %t", name, types.HasKeyForm(t))
		if isBinary || !schemaless(format) { // text does not show the width of a type
			fmt.Fprint(h, types.ArrowName(t))
		}
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

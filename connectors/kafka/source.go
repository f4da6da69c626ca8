package kafka

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
)

// Source reads the records of one or more topics. Each partition is a split.
type Source struct {
	Brokers []string // host:port of one or more brokers, by which the others are found
	TLS     *TLS     // nil: connections are not encrypted
	SASL    *SASL    // nil: no authentication

	Topic   string // or Pattern
	Pattern string // regular expression: all topics whose whole name matches, also those created later

	Format formats.Format // of the values; nil: formats.JSON
	Schema *arrow.Schema  // columns; nil: Like or, if the format has a schema, all of its columns
	Like   any            // like Schema, but a struct or a pointer to one; its fields are the columns

	Start          Start         // where a new run begins; the zero value is Earliest
	Uncommitted    bool          // read records of transactions that are open or aborted, too
	SkipTombstones bool          // leave out records without a value, which are rows of nulls otherwise
	Group          string        // consumer group that shows the job's progress; empty: sabot-<job>
	DiscoverEvery  time.Duration // how often to look for new partitions and topics; 0: every 30 s
}

// startTimeout limits how long a job's start waits for brokers.
const startTimeout = 15 * time.Second

func (s Source) connection() connection { return connection{s.Brokers, s.TLS, s.SASL} }

func (s Source) format() formats.Format {
	if s.Format == nil {
		return formats.JSON{}
	}
	return s.Format
}

// Identity implements connectors.Identifier. The ids of topics identify the cluster, so brokers may
// change.
func (s Source) Identity() string { return "kafka " + cmp.Or(s.Topic, "/"+s.Pattern+"/") }

// Every implements connectors.Discoverer.
func (s Source) Every() time.Duration { return s.DiscoverEvery }

// declared returns the columns that the user has set, or nil.
func (s Source) declared() (*arrow.Schema, error) {
	if s.Schema != nil || s.Like == nil {
		return s.Schema, nil
	}
	t := reflect.TypeOf(s.Like)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return structs.Schema(t)
}

// validate returns the mistakes in the options.
func (s Source) validate() (wrong []string) {
	wrong = s.connection().validate()
	if (s.Topic == "") == (s.Pattern == "") {
		wrong = append(wrong, "set either a topic or a pattern")
	}
	if _, err := regexp.Compile(s.Pattern); err != nil {
		wrong = append(wrong, fmt.Sprintf("pattern: %v", err))
	}
	if s.Pattern != "" && s.Start.offsets != nil {
		wrong = append(wrong, "start: offsets need a topic, not a pattern")
	}
	schema, err := s.declared()
	if err != nil {
		wrong = append(wrong, err.Error())
	}
	_, _, columns := divide(schema)
	wrong = append(wrong, columns...)
	if err := s.format().Validate(); err != nil {
		wrong = append(wrong, err.Error())
	}
	return wrong
}

// Describe implements connectors.Source.
func (s Source) Describe(ctx context.Context, env connectors.Env) (*arrow.Schema, []connectors.Split, error) {
	if err := invalid(s.validate()); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	client, err := s.connection().dial(nil) // errors are returned
	if err != nil {
		return nil, nil, err
	}
	defer client.Close()
	if err := s.connection().ping(ctx, client); err != nil {
		return nil, nil, err
	}
	topics, err := s.topics(ctx, client, nil)
	if err != nil {
		return nil, nil, checked(err)
	}
	schema, err := s.columns(ctx, topics.Names()[0])
	if err != nil {
		return nil, nil, err
	}
	splits := splitsOf(topics)
	if env.Known != nil { // the starting point was resolved at the run's first start, and may be gone since
		for i := range splits {
			for _, k := range env.Known.Splits {
				if k.ID == splits[i].ID {
					splits[i].Start = k.Start
				}
			}
		}
		return schema, splits, nil
	}
	starts, err := s.Start.resolve(ctx, kadm.NewClient(client), !s.Uncommitted, topics.Names())
	if err != nil {
		return nil, nil, checked(fmt.Errorf("look up where the partitions begin: %w", err))
	}
	for i := range splits {
		topic, number, _ := partitionOf(splits[i].ID)
		at, _ := starts.Lookup(topic, number)
		splits[i].Start = position(at.Offset, -1)
	}
	return schema, splits, nil
}

// columns returns the columns of the source: those of the records' values, followed by those that
// the user has declared of the records themselves.
func (s Source) columns(ctx context.Context, topic string) (*arrow.Schema, error) {
	declared, err := s.declared()
	if err != nil {
		return nil, sabot.WithKind(sabot.Invalid, err)
	}
	value, record, _ := divide(declared)
	described, err := s.format().Describe(ctx, formats.Topic{Name: topic, Columns: value})
	if err != nil {
		return nil, err
	}
	return batch.NormalizeSchema(arrow.NewSchema(slices.Concat(described.Fields(), record), nil)), nil
}

// topics returns the topics of the source. Topics of known splits that no longer exist are left out;
// that the user may not see a topic is an error.
func (s Source) topics(ctx context.Context, client *kgo.Client, known []connectors.Split) (kadm.TopicDetails, error) {
	names := []string{s.Topic}
	if s.Pattern != "" {
		all, err := kadm.NewClient(client).ListTopics(ctx)
		if err != nil {
			return nil, fmt.Errorf("list the topics: %w", explain(err, rightTopic, "*"))
		}
		whole := regexp.MustCompile("^(?:" + s.Pattern + ")$")
		names = slices.DeleteFunc(all.Names(), func(n string) bool { return !whole.MatchString(n) })
		// The list leaves out topics that the user may not see, so ask for the known ones by name.
		for _, split := range known {
			if topic, _, _ := partitionOf(split.ID); !slices.Contains(names, topic) {
				names = append(names, topic)
			}
		}
		if len(names) == 0 {
			return nil, fmt.Errorf("no topic matches the pattern %q that the user may see", s.Pattern)
		}
	}
	found, err := kadm.NewClient(client).ListTopics(kadm.WithAuthorizedOps(ctx), names...)
	if err != nil {
		return nil, fmt.Errorf("look up topic %s: %w", strings.Join(names, ", "), explain(err, rightTopic, names[0]))
	}
	for _, name := range names {
		t := found[name]
		missing := errors.Is(t.Err, kerr.UnknownTopicOrPartition)
		switch {
		case missing && known != nil:
			delete(found, name)
		case missing:
			return nil, fmt.Errorf("topic %q does not exist; this command creates it:\n"+
				"  kafka-topics.sh --bootstrap-server %s --create --topic %s", name, s.Brokers[0], name)
		case t.Err != nil:
			return nil, fmt.Errorf("look up topic %q: %w", name, explain(t.Err, rightTopic, name))
		case len(t.AuthorizedOperations) > 0 && !slices.Contains(t.AuthorizedOperations, kmsg.ACLOperationRead):
			return nil, denied(rightTopicRead, name)
		}
	}
	return found, nil
}

// splitsOf returns the partitions of topics, as read from their beginning.
func splitsOf(topics kadm.TopicDetails) (splits []connectors.Split) {
	for _, t := range topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			splits = append(splits, connectors.Split{
				ID:      connectors.SplitID(t.Topic + "/" + strconv.Itoa(int(p.Partition))),
				Version: versionOf(t.ID),
				Start:   position(0, -1),
			})
		}
	}
	return splits
}

// partitionOf returns the topic and the number of a split.
func partitionOf(id connectors.SplitID) (topic string, number int32, err error) {
	topic, text, _ := strings.Cut(string(id), "/") // names of topics have no slash
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		return "", 0, sabot.WithKind(sabot.Corrupt, fmt.Errorf("invalid split %q of a Kafka source", id))
	}
	return topic, int32(n), nil
}

// versionOf returns a topic's id as Kafka's tools show it. A topic that is deleted and created again
// has another one.
func versionOf(id [16]byte) string {
	if id == ([16]byte{}) {
		return "" // the brokers are older than version 2.8
	}
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// idOf returns the topic's id for a version.
func idOf(version string) (id [16]byte) {
	if b, err := base64.RawURLEncoding.DecodeString(version); err == nil {
		copy(id[:], b)
	}
	return id
}

// Discover implements connectors.Discoverer.
func (s Source) Discover(ctx context.Context, env connectors.Env, known []connectors.Split) ([]connectors.Split, error) {
	f, release, err := s.fetcher(env)
	if err != nil {
		return nil, err
	}
	defer release()
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	// A broker that has just started may not know every topic yet, and a missing partition stops the
	// job. It is therefore missing only if it stays so for a while.
	for attempt := 0; ; attempt++ {
		topics, err := s.topics(ctx, f.client, append([]connectors.Split{}, known...))
		if err != nil {
			return nil, err
		}
		splits := splitsOf(topics)
		gone := slices.ContainsFunc(known, func(k connectors.Split) bool {
			return !slices.ContainsFunc(splits, func(s connectors.Split) bool { return s.ID == k.ID && s.Version == k.Version })
		})
		if !gone || attempt == 5 {
			return splits, nil
		}
		pause(ctx, time.Second, nil)
	}
}

// fetcher returns the fetcher that all readers of the source in this process share. Outside of an
// engine there is one for each reader. Release closes that one, and does nothing to a shared one.
func (s Source) fetcher(env connectors.Env) (f *fetcher, release func() error, err error) {
	open := func() (io.Closer, error) {
		client, err := s.connection().dial(env.Log)
		if err != nil {
			return nil, err
		}
		return newFetcher(client, !s.Uncommitted, newGroup(cmp.Or(s.Group, "sabot-"+env.Job), client, env.Log), env), nil
	}
	if env.SharedClient == nil {
		c, err := open()
		if err != nil {
			return nil, nil, err
		}
		return c.(*fetcher), c.Close, nil
	}
	c, err := env.SharedClient("fetcher", open)
	if err != nil {
		return nil, nil, err
	}
	return c.(*fetcher), func() error { return nil }, nil
}

// Open implements connectors.Source.
func (s Source) Open(ctx context.Context, env connectors.Env, schema *arrow.Schema, split connectors.Split,
	at connectors.Position) (connectors.Reader, error) {
	topic, number, err := partitionOf(split.ID)
	if err != nil {
		return nil, err
	}
	offset, epoch, err := parsePosition(cmp.Or(at, split.Start))
	if err != nil {
		return nil, err
	}
	f, release, err := s.fetcher(env)
	if err != nil {
		return nil, err
	}
	r := &reader{
		fetcher:  f,
		release:  release,
		now:      env.Now,
		schema:   schema,
		build:    batch.NewBuilder(schema),
		unpack:   newUnpacker(),
		maxRows:  cmp.Or(env.MaxRows, defaultRows),
		skipNull: s.SkipTombstones,
		epoch:    epoch,
	}
	r.offset.Store(offset)
	t, err := f.topic(ctx, topic, split.Version)
	if err == nil && versionOf(t.ID) != split.Version {
		err = sabot.WithKind(sabot.Invalid,
			fmt.Errorf("topic %q was deleted and created again since the job began to read it", topic))
	}
	if err == nil {
		value, _, _ := divide(schema)
		messages := formats.Topic{Name: topic, Columns: value, Known: env.Columns}
		r.decode, err = newDecoder(ctx, s.format(), messages, number, schema)
	}
	if err != nil {
		return nil, errors.Join(err, release())
	}
	r.partition = &partition{topic: topic, id: t.ID, number: number, next: offset, epoch: epoch}
	f.add(r.partition, t)
	return r, nil
}

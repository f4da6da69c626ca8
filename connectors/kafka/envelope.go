package kafka

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
)

// envelope locates the columns that set the metadata of a sink's records, and are not part of their values.
// An index is -1 if the rows lack the column.
type envelope struct {
	key, headers, timestamp, topic int
	topics                         []string // the valid values of TopicColumn
}

func (s *Sink) envelopeOf(rows *arrow.Schema) envelope {
	at := func(name string) int {
		// A mirror copies its tables unchanged, so no column name is special.
		if i := rows.FieldIndices(name); len(i) > 0 && s.mirrored == nil {
			return i[0]
		}
		return -1
	}
	return envelope{
		key:       at(KeyColumn),
		headers:   at(HeadersColumn),
		timestamp: at(TimestampColumn),
		topic:     at(TopicColumn),
		topics:    s.allTopics(),
	}
}

// has reports whether a column belongs to the envelope.
func (e envelope) has(column int) bool {
	return column == e.key || column == e.headers || column == e.timestamp || column == e.topic
}

// mayBeInvalid reports whether fill can fail.
func (e envelope) mayBeInvalid() bool { return e.headers >= 0 || e.timestamp >= 0 || e.topic >= 0 }

// checkEnvelope returns a message for each metadata column that does not fit its purpose or the options.
func (s *Sink) checkEnvelope(rows *arrow.Schema) (problems []string) {
	e := s.envelopeOf(rows)
	requireType := func(column int, want string, fits func(arrow.DataType) bool) {
		if column >= 0 && !fits(rows.Field(column).Type) {
			f := rows.Field(column)
			problems = append(problems, fmt.Sprintf("the metadata column %s has type %s, but must be %s: cast it, "+
				"or rename it to make it part of the value", f.Name, types.Name(f.Type), want))
		}
	}
	requireType(e.headers, "text, json or jsonb", func(t arrow.DataType) bool { return types.IsText(t) || types.IsJSON(t) })
	requireType(e.timestamp, "timestamptz", func(t arrow.DataType) bool { return t.ID() == arrow.TIMESTAMP })
	requireType(e.topic, "text", types.IsText)

	if e.key >= 0 && len(s.Key) > 0 && !slices.Equal(s.Key, []string{KeyColumn}) {
		problems = append(problems, fmt.Sprintf("the column _key sets the key of a record, but the table's key is "+
			"(%s): omit or rename the column, or make it the only key", strings.Join(s.Key, ", ")))
	}
	switch {
	case s.upserts() && (e.topic >= 0 || len(s.Topics) > 0):
		problems = append(problems, "the changes of a key must stay in one topic, so a mirror or a table with compacted "+
			"or debezium can have neither the option topics nor the column _topic: use a table for each topic")
	case e.topic >= 0 && len(s.Topics) == 0: // SELECT * from a source would otherwise write to that source
		problems = append(problems, "the column _topic chooses the topic of a record: list the topics that it may "+
			"name, as in topics = ARRAY['a', 'b'], or omit or rename the column")
	case e.topic < 0 && len(s.Topics) > 0:
		problems = append(problems, "the option topics needs a column _topic, which chooses among them: "+
			"select one, or remove the option")
	}
	return problems
}

// fill sets the topic, timestamp and headers of the record of each row. A null leaves the default. An invalid
// value is a *formats.Bad.
func (e envelope) fill(records []kgo.Record, rows arrow.RecordBatch) error {
	err := eachText(rows, e.topic, func(row int, name []byte) error {
		i := slices.Index(e.topics, string(name))
		if i < 0 {
			return &formats.Bad{Reason: fmt.Sprintf("the table does not write to the topic %.249q", name),
				Column: TopicColumn, Remedy: "add it to the option topics"}
		}
		records[row].Topic = e.topics[i]
		return nil
	})
	if err != nil {
		return err
	}
	err = eachText(rows, e.headers, func(row int, object []byte) (err error) {
		records[row].Headers, err = parseHeaders(object)
		return err
	})
	if err != nil || e.timestamp < 0 {
		return err
	}
	times := rows.Column(e.timestamp).(*array.Timestamp)
	for row := range records {
		if times.IsNull(row) {
			continue
		}
		// Kafka has no negative timestamps, and the client converts them to nanoseconds.
		us := int64(times.Value(row))
		if us < 0 || us > math.MaxInt64/1000 {
			return &formats.Bad{Reason: "its timestamp is not between 1970 and April 2262", Column: TimestampColumn}
		}
		records[row].Timestamp = time.UnixMicro(us)
	}
	return nil
}

// eachText passes the text of each non-null value of a column to visit, which may retain it. The column may be -1.
func eachText(rows arrow.RecordBatch, column int, visit func(row int, text []byte) error) error {
	if column < 0 {
		return nil
	}
	values := rows.Column(column)
	format := text.PlainFormatter(values)
	for row := range values.Len() {
		if values.IsNull(row) {
			continue
		}
		value, err := format(nil, row)
		if err == nil {
			err = visit(row, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

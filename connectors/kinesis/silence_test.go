package kinesis

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
)

func TestSilentSource(t *testing.T) {
	s := newStream(t, "silent-source", 1)
	conntest.SilentSource(t, func(n *conntest.Network) (connectors.Source, conntest.Table) {
		source := s.source()
		source.Endpoint, source.Like = n.URL(source.Endpoint), conntest.Row{}
		return source, conntest.Table{Write: func(rows ...conntest.Row) {
			for _, r := range rows {
				s.put("k", fmt.Appendf(nil, `{"k": %d, "v": %d}`, r.K, r.V))
			}
		}}
	})
}

func TestSilentSubscription(t *testing.T) {
	f := newFakeStream(t)
	conntest.SilentSource(t, func(n *conntest.Network) (connectors.Source, conntest.Table) {
		source := f.source()
		source.Endpoint, source.Like = n.URL(source.Endpoint), conntest.Row{}
		return source, conntest.Table{Write: func(rows ...conntest.Row) {
			for _, r := range rows {
				f.put(0, fmt.Appendf(nil, `{"k": %d, "v": %d}`, r.K, r.V))
			}
		}}
	})
}

func TestSilentSink(t *testing.T) {
	s := newStream(t, "silent-sink", 1)
	conntest.SilentSink(t, func(n *conntest.Network) (connectors.Sink, conntest.Table) {
		start, err := s.c.GetShardIterator(t.Context(), &kinesis.GetShardIteratorInput{StreamName: &s.name,
			ShardId: s.shards()[0].ShardId, ShardIteratorType: types.ShardIteratorTypeTrimHorizon})
		if err != nil {
			t.Fatal(err)
		}
		sink := &Sink{Stream: s.name, Endpoint: n.URL(s.s.endpoint), NoID: true}
		return sink, conntest.Table{Rows: func() []conntest.Row {
			out, err := s.c.GetRecords(t.Context(), &kinesis.GetRecordsInput{ShardIterator: start.ShardIterator})
			if err != nil {
				t.Fatal(err)
			}
			rows := make([]conntest.Row, len(out.Records))
			for i, record := range out.Records {
				if err := json.Unmarshal(record.Data, &rows[i]); err != nil {
					t.Fatal(err)
				}
			}
			return rows
		}}
	})
}

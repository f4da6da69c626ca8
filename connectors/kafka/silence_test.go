package kafka_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/kafka"
)

// proxiedListener makes a broker advertise the address of its proxy.
type proxiedListener struct {
	net.Listener
	proxy net.Addr
}

func (l proxiedListener) Addr() net.Addr { return l.proxy }

// proxiedCluster returns the advertised addresses of a cluster, and a client option that bypasses
// them.
func proxiedCluster(t *testing.T, n *conntest.Network) (brokers []string, direct kgo.Opt) {
	servers := map[string]string{}
	c := cluster(t, 2, kfake.ListenFn(func(network, address string) (net.Listener, error) {
		l, err := net.Listen(network, address)
		if err != nil {
			return nil, err
		}
		proxy, err := net.ResolveTCPAddr(network, n.Address(l.Addr().String()))
		servers[proxy.String()] = l.Addr().String()
		return proxiedListener{l, proxy}, err
	}))
	return c.ListenAddrs(), kgo.Dialer(func(ctx context.Context, network, proxy string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, servers[proxy])
	})
}

func newClient(t *testing.T, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func TestSilentSource(t *testing.T) {
	t.Parallel()
	conntest.SilentSource(t, func(n *conntest.Network) (connectors.Source, conntest.Table) {
		brokers, direct := proxiedCluster(t, n)
		client := newClient(t, kgo.SeedBrokers(brokers...), direct, kgo.DefaultProduceTopic("orders"))
		source := kafka.Source{Brokers: brokers, Topic: "orders", Like: conntest.Row{}}
		return source, conntest.Table{Write: func(rows ...conntest.Row) {
			for _, r := range rows {
				record := kgo.StringRecord(fmt.Sprintf(`{"k": %d, "v": %d}`, r.K, r.V))
				if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
		}}
	})
}

func TestSilentSink(t *testing.T) {
	t.Parallel()
	conntest.SilentSink(t, func(n *conntest.Network) (connectors.Sink, conntest.Table) {
		brokers, direct := proxiedCluster(t, n)
		client := newClient(t, kgo.SeedBrokers(brokers...), direct, kgo.ConsumeTopics("orders"),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))
		var rows []conntest.Row
		return &kafka.Sink{Brokers: brokers, Topic: "orders"}, conntest.Table{Rows: func() []conntest.Row {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			for _, record := range client.PollFetches(ctx).Records() {
				var r conntest.Row
				if err := json.Unmarshal(record.Value, &r); err != nil {
					t.Fatal(err)
				}
				rows = append(rows, r)
			}
			return rows
		}}
	})
}

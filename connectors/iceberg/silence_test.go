package iceberg

import (
	"fmt"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
)

func TestSilentCatalog(t *testing.T) {
	t.Parallel()
	c, schema := startREST(t), schemaOf(t, "k int64; v int64")
	create := func(t *testing.T, name string, n *conntest.Network) (direct *Sink, proxied Table) {
		direct = c.sink(t, name, "k")
		must(t, check(t, direct, connectors.InspectRequest{Schema: schema}))
		return direct, Table{Catalog: REST{URL: n.URL(c.Catalog.(REST).URL)}, Name: name}
	}
	t.Run("source", func(t *testing.T) {
		conntest.SilentSource(t, func(n *conntest.Network) (connectors.Source, conntest.Table) {
			direct, proxied := create(t, "silent.source", n)
			return following(proxied, "k"), conntest.Table{Write: func(rows ...conntest.Row) {
				for _, r := range rows {
					publish(t, direct, uint64(r.K), schema, fmt.Sprint(r.K, "|", r.V))
				}
			}}
		})
	})
	t.Run("sink", func(t *testing.T) {
		conntest.SilentSink(t, func(n *conntest.Network) (connectors.Sink, conntest.Table) {
			direct, proxied := create(t, "silent.sink", n)
			sink := &Sink{Table: proxied, Key: direct.Key, RollAge: time.Millisecond}
			return sink, conntest.Table{Rows: func() []conntest.Row { return currentRows(t, direct.Table) }}
		})
	})
}

package postgres_test

import (
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/postgres"
)

func TestSilentSource(t *testing.T) {
	t.Parallel()
	db := postgres.Server(t).Database(t)
	t.Cleanup(db.DropSlots)
	db.Exec("create table t (k bigint primary key, v bigint)")
	conntest.SilentSource(t, func(n *conntest.Network) (connectors.Source, conntest.Table) {
		return postgres.Source{URL: n.URL(db.URL), Table: "t", Create: true}, conntest.Table{
			Write: func(rows ...conntest.Row) {
				for _, r := range rows {
					db.Exec(fmt.Sprintf("insert into t values (%d, %d)", r.K, r.V))
				}
			},
		}
	})
}

func TestSilentSink(t *testing.T) {
	t.Parallel()
	db := postgres.Server(t).Database(t)
	db.Exec("create table t (k bigint primary key, v bigint)")
	conntest.SilentSink(t, func(n *conntest.Network) (connectors.Sink, conntest.Table) {
		return &postgres.Sink{URL: n.URL(db.URL), Table: "t", Key: []string{"k"}, Create: true}, conntest.Table{
			Rows: func() (rows []conntest.Row) {
				for _, text := range db.Rows("select k, v from t") {
					var r conntest.Row
					if _, err := fmt.Sscanf(text, "%d,%d", &r.K, &r.V); err != nil {
						t.Fatal(err)
					}
					rows = append(rows, r)
				}
				return rows
			},
		}
	})
}

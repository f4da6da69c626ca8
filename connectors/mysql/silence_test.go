package mysql_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base"
)

func TestSilentSource(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (k bigint primary key, v bigint)")
		conntest.SilentSource(t, func(n *conntest.Network) (connectors.Source, conntest.Table) {
			return mysql.Source{URL: n.URL(db.URL), Table: "t"}, conntest.Table{
				Write: func(rows ...conntest.Row) {
					for _, r := range rows {
						db.Exec(fmt.Sprintf("insert into t values (%d, %d)", r.K, r.V))
					}
				},
			}
		})
	})
}

func TestOnlyALostSessionIsSilent(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		network := conntest.NewNetwork(t)
		conn, err := server.Address{URL: network.URL(db.URL)}.Connect(silence.WithLimit(t.Context(), 3*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err := errors.Join(conn.Exec("select get_lock('silent', 0)"), conn.Exec("select sleep(4.5)")); err != nil {
			t.Fatal(err)
		}
		network.Silence()
		if err := conn.Exec("select 1"); base.KindOf(err) != base.Retry {
			t.Fatalf("got the error %v, want a transient one", err)
		}
		if got := db.Rows("select get_lock('silent', 60), release_lock('silent')"); got[0][0] != '1' {
			t.Error("the lost session still holds its lock")
		}
	})
}

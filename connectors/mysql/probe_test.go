package mysql_test

import (
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/mysql"
)

func TestProbing(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (k bigint primary key, v bigint)")
		conntest.Probing(t, mysql.Source{URL: db.URL, Table: "t"}, func(rows ...conntest.Row) {
			for _, r := range rows {
				db.Exec(fmt.Sprintf("insert into t values (%d, %d)", r.K, r.V))
			}
		})
	})
}

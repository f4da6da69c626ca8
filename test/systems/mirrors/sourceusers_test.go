package mirrors

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// The DDL of a user of the database must neither stop the job nor change the meaning of its views.
func TestDDLOfSourceUsers(t *testing.T) {
	server := servertest.StartPostgres(t)
	t.Parallel()
	t.Run("widened source", func(t *testing.T) { testRelabelingOfAWidenedSource(t, server) })
	t.Run("constant changes", func(t *testing.T) { testConstantDDL(t, server) })
}

// awaitPhrase waits until the rows or the error of a query contain a phrase.
func (r *twins) awaitPhrase(query, phrase string) {
	r.T.Helper()
	r.await(func() string {
		if got := r.ask(query); !strings.Contains(got, phrase) {
			return query + ": " + got
		}
		return ""
	}, r.job)
}

func testRelabelingOfAWidenedSource(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `create type mood as enum ('sad', 'ok'); alter table orders add m mood default 'sad'`)
	r.start()
	r.create("select id, m from orders")
	r.from.Exec("alter table orders add ms mood[], add other mood; update orders set ms = array[m], other = m")
	r.create("select id, ms[1]::text from orders")
	r.send("create materialized view meters.sad as select id from orders where other = 'sad'")
	r.from.Exec("alter type mood rename value 'sad' to 'blue'; update orders set m = 'ok' where id = 1")
	r.awaitEqual()
	r.awaitPhrase("select error from sabot_views where name = 'sad'", "not a valid")
	r.job.Kill()
	r.start()
	r.awaitEqual()
}

func testConstantDDL(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, "")
	done, ended := make(chan struct{}), make(chan struct{})
	defer func() {
		close(done)
		<-ended
	}()
	other := r.from.For(t)
	go func() {
		defer close(ended)
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
				other.Exec(fmt.Sprint("select pg_sleep(0.01); create or replace function noise() returns int return ", i))
			}
		}
	}()
	r.from.Exec("insert into users values (3)")
	r.run() // It becomes idle, although no two listings agree.
	r.expect("table meters.script", "3")
}

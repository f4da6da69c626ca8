package systems

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/proxy"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// The snapshot of a table is one transaction, for whose end a barrier would wait longer than the
// invocation lasts.
func TestInvocationCommitsInsideATransaction(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table t (id int primary key); insert into t select generate_series(1, 100000)")
	job := sabot.NewJob("j")
	job.Source("t", postgres.Source{URL: db.URL, Table: "t", Create: true}).Aggregate("all", sabot.Count().As("n")).
		Sink("out", &postgres.Sink{URL: db.URL, Table: "result", Key: []string{"n"}, Create: true})
	ctx, cancel := context.WithTimeout(t.Context(), 9*time.Second)
	defer cancel()
	bucket := mem.New()
	res, err := run.Invoke(ctx, job, run.Options{Store: bucket, Rate: 1000, Checkpoint: 100 * time.Millisecond})
	if err != nil || res.End != run.InvocationDeadline {
		t.Fatalf("the invocation ended with %q, %v", res.End, err)
	}
	store := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("j"), Clock: clock.Real()}
	if manifest, _, err := store.Read(t.Context()); err != nil || checkpoint.RowsRead(manifest) == 0 {
		t.Errorf("no rows are committed: %v", err)
	}
}

// stallingProxy forwards connections to a database. While limit is positive, a new connection
// delivers only so many bytes, like a slow link in the time of one invocation.
func stallingProxy(t *testing.T, database string, limit *atomic.Int64) string {
	u, err := url.Parse(database)
	if err != nil {
		t.Fatal(err)
	}
	stalling := proxy.To(t, u.Host, func(requests, answers io.Reader) (io.Reader, io.Reader) {
		if n := limit.Load(); n > 0 {
			answers = &stallingReader{io.LimitedReader{R: answers, N: n}, t.Context().Done()}
		}
		return requests, answers
	})
	return strings.Replace(database, u.Host, stalling.Addr, 1)
}

// stallingReader blocks at its limit until done is closed.
type stallingReader struct {
	io.LimitedReader
	done <-chan struct{}
}

func (r *stallingReader) Read(b []byte) (int, error) {
	if r.N == 0 {
		<-r.done
	}
	return r.LimitedReader.Read(b)
}

func TestTransactionThatOutlastsAnInvocation(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	server := servertest.StartPostgres(t)
	db, other := server.Database(t), server.Database(t)
	db.Exec("create table t (id int primary key, note text); insert into t values (0, 'first')")
	other.Exec("create table u (id serial primary key)")
	var limit atomic.Int64
	urls := map[string]string{"slow": stallingProxy(t, db.URL, &limit), "direct": db.URL, "other": other.URL}
	job := func() *sabot.Job {
		return sqljob.Parse("j.sql", `
			create table t with (connector = 'postgres', url = '${slow}', table = 't', create = true);
			create table result (primary key (n)) with (connector = 'postgres', url = '${direct}', table = 'result',
				create = true);
			create table u with (connector = 'postgres', url = '${other}', table = 'u', create = true);
			create materialized view v as select count(*) from u;
			insert into result select count(note) n from t`, urls, all.Connectors()...)
	}
	options := run.Options{Store: fault.Shared(mem.New())}
	if _, err := run.Invoke(t.Context(), job(), options); err != nil {
		t.Fatal(err)
	}

	db.Exec("insert into t select generate_series(1, 20000), repeat('x', 100)")
	limit.Store(2 << 20)
	var failure error
	tier.Wait(t, "an invocation to fail", func() bool {
		other.Exec("insert into u default values") // progress in another log must not hide the standstill
		ctx, cancel := context.WithTimeout(t.Context(), 13*time.Second)
		defer cancel()
		_, failure = run.Invoke(ctx, job(), options)
		return failure != nil
	})
	const advice = "run the job once with sabot run --until-idle --take-over"
	if !strings.Contains(failure.Error(), advice) {
		t.Fatalf("got %v, want the remedy", failure)
	}

	limit.Store(0)
	options.UntilIdle, options.TakeOver = true, true
	if _, err := run.Run(t.Context(), job(), options); err != nil {
		t.Fatal(err)
	}
	if n := db.Int("table result"); n != 20001 {
		t.Errorf("the job has counted %d rows, want 20001", n)
	}
}

// Schedules, retries and readers may all invoke the function at once. Odd rounds are slow enough to
// take the lease, and even rounds rely on fencing.
func TestOverlappingInvocationsCountEachRowOnce(t *testing.T) {
	tier.Full(t)
	const rounds, rows, callers = 4, 60, 3
	inputs := map[string]func(testing.TB) freshInput{"postgres": freshPostgres, "mysql": freshMySQL, "kafka": freshKafka}
	for name, newInput := range inputs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			input, bucket := newInput(t), fault.Shared(mem.New())
			script := "create table writes " + input.declaration + "; create materialized view v as select count(*) n from writes"
			write, db := input.connect(0), session.Open(session.Options{Bucket: bucket})
			defer db.Close()
			for round := range rounds {
				for n := range rows {
					if err := write(round*rows + n); err != nil {
						t.Fatal(err)
					}
				}
				options := run.Options{Store: bucket}
				if round%2 == 1 {
					options.Rate = rows / 4
				}
				var hasCaughtUp atomic.Bool
				invoke := func() {
					res, err := run.Invoke(t.Context(), sqljob.Parse("j.sql", script, nil, all.Connectors()...), options)
					if err != nil {
						t.Errorf("round %d: %v", round, err)
					}
					hasCaughtUp.CompareAndSwap(false, res.End == run.InvocationIdle)
				}
				tier.Wait(t, "an invocation to catch up", func() bool {
					var running sync.WaitGroup
					for range callers {
						running.Go(invoke)
					}
					running.Wait()
					return hasCaughtUp.Load() || t.Failed()
				})
				var got strings.Builder
				err := db.ClientSession().Run(t.Context(), "client", "table j.v", session.CSV(&got))
				if want := fmt.Sprintf("n\n%d\n", (round+1)*rows); err != nil || got.String() != want {
					t.Fatalf("round %d: got %q, %v, want %q", round, got.String(), err, want)
				}
			}
		})
	}
}

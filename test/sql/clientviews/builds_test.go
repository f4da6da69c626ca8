package clientviews

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/sql/server"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

// startSlowShop starts a job that takes an hour to read its clicks.
func startSlowShop(t *testing.T) *shop {
	tier.Integration(t)
	s := newShop(t, takesViews+ownView)
	s.rate = 50
	s.write("clicks", strings.Repeat(noPage+"\n", 180_000)+noPage)
	s.start()
	return s
}

const slowView = "create or replace materialized view shop.v as select count(*) from clicks"

// slowBuild is a statement that waits for the build of the view v over all clicks.
type slowBuild struct {
	notice atomic.Pointer[string] // the last one
	cancel func() error           // returns the result of the statement
}

func (s *shop) beginSlowBuild() *slowBuild {
	b, sess := &slowBuild{}, s.db.ClientSession()
	sess.Notify = func(message string) { b.notice.Store(&message) }
	ctx, cancel := context.WithCancel(s.Context())
	done := make(chan error)
	go func() {
		done <- sess.Run(ctx, "test", slowView, session.CSV(&strings.Builder{}))
	}()
	b.cancel = sync.OnceValue(func() error {
		cancel()
		return <-done
	})
	s.Cleanup(func() { b.cancel() })
	s.await("the build begins", s.isBuilding)
	return b
}

func (s *shop) isBuilding() bool {
	manifest := s.manifest()
	return checkpoint.DescribeWait(manifest, checkpoint.RecordOfView(manifest, "v")) != ""
}

func TestABuildCanBeWatchedAndCanceled(t *testing.T) {
	s := startSlowShop(t)
	c := s.connect()
	c.want("table shop.total", "60")
	b := s.beginSlowBuild()
	s.await("a notice arrives", func() bool { return b.notice.Load() != nil })
	if got := *b.notice.Load(); !strings.Contains(got, "it is building v (") {
		t.Errorf("got the notice %q", got)
	}
	c.want("select name, view_state from sabot_views where bytes > 0 and name = 'total'", "total,serving")
	s.await("the build has a share of the time, and the other view has no lag", func() bool {
		time.Sleep(100 * time.Millisecond)
		return c.try("select count(*) from sabot_views where (name = 'v' and cpu_share > 0) or lag = '0'") == "2"
	})
	c.do(big) // another edit must not lose the undo
	if err := b.cancel(); err == nil || !strings.Contains(err.Error(), "undo") {
		t.Errorf("got %v, want an error that mentions the undo", err)
	}
	s.await("the view is gone", func() bool { return s.idOf("v") == 0 })
	c.hasViews("big total")
}

func TestAFreshReadWaitsOnlyForItsOwnViews(t *testing.T) {
	s := startSlowShop(t)
	c := s.connect()
	c.do("create materialized view shop.v as select count(*) from orders")
	b := s.beginSlowBuild()
	s.order(4, "cy", 40)
	c.want("table shop.total", "100")

	// The earlier rows of v must not pass for fresh ones, however a statement comes to read them.
	for _, query := range []string{"table shop.v", "select * from shop.total, shop.v", "select * from shop.total, w"} {
		s.connect().says("create temporary view w as table shop.v; set statement_timeout = '100ms';"+query, "error 57014")
	}
	s.connect().says("begin isolation level repeatable read; table shop.total; table shop.v", "in a new transaction")
	s.connect().says("set max_staleness = -1; table shop.v", "3", "earlier definition")

	b.cancel()
	c.want("table shop.v", "4")
}

// The statement's own invocation builds the view, and no other can run meanwhile.
func TestAFreshReadDoesNotWaitForTheBuildOfAnInvocation(t *testing.T) {
	tier.Integration(t)
	s := newShop(t, takesViews+ownView)
	s.rate = 50
	s.write("clicks", strings.Repeat(noPage+"\n", 180_000)+noPage)
	o := s.options(func(o *run.Options) { o.WakeAlias = "arn:aws:lambda:us-east-1:123456789012:function:shop:wake" })
	if _, err := run.Invoke(t.Context(), s.job(), o); err != nil {
		t.Fatal(err)
	}
	o.Woken = true
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		result, _ := run.Invoke(t.Context(), s.job(), o) // The reader reports an empty reply.
		_, _ = w.Write(result.WakeReply())
	}))
	t.Cleanup(api.Close)
	t.Setenv("AWS_ENDPOINT_URL_LAMBDA", api.URL)
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")

	c, b := s.connect(), s.beginSlowBuild()
	s.order(4, "cy", 40)
	c.want("table shop.total", "100")
	s.order(5, "cy", 50) // The sync that has just been announced lacks this order.
	c.want("table shop.total", "150")
	b.cancel()
	s.await("the view is gone", func() bool { return s.idOf("v") == 0 })
	c.want("table shop.total", "150")
}

func TestAFollowerSkipsTheCheckpointsAtWhichAViewWasBehind(t *testing.T) {
	tier.Integration(t)
	s := newShop(t, `create materialized view a with (history = '1h') as select count(*) from orders;
		create materialized view b with (history = '1h') as select count(*) from clicks`)
	s.mustRunOnce()
	first, err := view.Open(t.Context(), s.store.Bucket, "shop")
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	f := view.NewFollower(first, []view.Followed{{Name: "a"}, {Name: "b"}}, 100)
	defer f.Close()
	// follow reads up to the last manifest after a change, and returns the whole checkpoints.
	follow := func(change func(*pb.Manifest, *pb.Result)) (whole []uint64, _ error) {
		newest, err := first.Newest(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		change(newest.Manifest(), checkpoint.RecordOfView(newest.Manifest(), "b"))
		f.MoveTo(newest)
		for {
			if step, err := f.Next(t.Context()); step == nil {
				return whole, err
			}
			if n, ok := f.Whole(); ok {
				whole = append(whole, n)
			}
		}
	}
	if _, err := follow(func(*pb.Manifest, *pb.Result) {}); err != nil {
		t.Fatal(err)
	}
	s.order(4, "cy", 40)
	s.mustRunOnce()
	behind := &pb.SnapshotRange{First: first.Epoch() + 1, Last: s.manifest().Epoch}
	if _, err := follow(func(_ *pb.Manifest, b *pb.Result) {
		b.Awaits = []string{"clicks"}
		b.Rows = &pb.HeldRows{Stage: &pb.Stage{}, Epoch: first.Epoch()}
	}); sabot.KindOf(err) != sabot.Retry {
		t.Fatalf("during the copy: got %v, want an error of kind Retry", err)
	}
	s.write("clicks", noPage)
	s.mustRunOnce()
	whole, err := follow(func(m *pb.Manifest, b *pb.Result) {
		checkpoint.ViewLogOf(m, b.Operator).Skipped = []*pb.SnapshotRange{behind}
	})
	if err != nil || len(whole) != 1 || whole[0] <= behind.Last {
		t.Errorf("got the whole checkpoints %v and the error %v, want one after %d", whole, err, behind.Last)
	}
}

// dial connects through the Postgres protocol.
func (s *shop) dial(onNotice pgconn.NoticeHandler) *pgconn.PgConn {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.Fatal(err)
	}
	var serving sync.WaitGroup
	s.Cleanup(serving.Wait)
	serving.Go(func() {
		options := server.Options{Connections: 1, Log: slog.New(slog.DiscardHandler)}
		if err := server.Serve(s.Context(), l, s.db, options); err != nil {
			s.Error(err)
		}
	})
	config, err := pgconn.ParseConfig("postgres://ann@" + l.Addr().String() + "/shop?sslmode=disable")
	if err != nil {
		s.Fatal(err)
	}
	config.OnNotice = onNotice
	conn, err := pgconn.ConnectConfig(s.Context(), config)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { conn.Conn().Close() })
	return conn
}

// The second client uses the wire protocol. It gets notices while its statement is running, and only
// its own cancel request ends that statement.
func TestASecondClientOutlastsACancellation(t *testing.T) {
	s := startSlowShop(t)
	first := s.beginSlowBuild()
	canceled := s.plan().Undos[0].Request
	var notice atomic.Pointer[pgconn.Notice]
	conn := s.dial(func(_ *pgconn.PgConn, n *pgconn.Notice) { notice.Store(n) })
	done := make(chan error, 1)
	go func() { done <- conn.Exec(s.Context(), slowView).Close() }()
	s.await("a notice arrives", func() bool { return notice.Load() != nil })
	if n := notice.Load(); n.Severity != "NOTICE" || !strings.Contains(n.Message, "it is building v (") {
		t.Errorf("got the notice %+v", n)
	}

	first.cancel()
	s.await("the view is built for the second client", func() bool {
		if len(done) > 0 {
			t.Fatalf("its statement has ended with %v", <-done)
		}
		undos := s.plan().Undos
		return len(undos) == 1 && undos[0].Request != canceled
	})
	if err := conn.CancelRequest(s.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err == nil || !strings.Contains(err.Error(), "57014") {
		t.Errorf("got %v, want a canceled statement", err)
	}
	s.await("the view is gone", func() bool { return s.idOf("v") == 0 })
}

// noPage is the shortest record of the table clicks.
const noPage = `{"page":null}`

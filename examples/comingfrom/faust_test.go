package comingfrom

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/channel"
	"github.com/sabot-stream/sabot/connectors/tick"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sabottest"
	"github.com/sabot-stream/sabot/sqljob"
	"github.com/sabot-stream/sabot/view"
)

type order struct {
	ID      string
	Account string
	At      time.Time
	Cents   int64
}

type receipt struct {
	ID    string
	Total int64
}

func totals(p *sabot.Proc[string, order, receipt]) {
	total := sabot.NewValue[int64](p, "total")
	p.OnRow(func(o order) error {
		cents, _ := total.Get()
		total.Put(cents + o.Cents)
		p.Emit(receipt{ID: o.ID, Total: cents + o.Cents})
		return nil
	})
}

func totalOf(ctx context.Context, bucket objstore.Bucket, account string) (any, error) {
	state, err := view.Open(ctx, bucket, "shop")
	if err != nil {
		return nil, err
	}
	defer state.Close()
	rows, err := state.Get(ctx, "totals", account)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	return rows[0].Value("total"), nil
}

func TestAgentsAndTables(t *testing.T) {
	tier.Integration(t)
	sabottest.Run(t, over[order](func(orders *sabot.Stream) {
		large := sabot.FlatMap(orders, "large", func(o order, emit func(order)) error {
			if o.Cents >= 100_00 {
				emit(o)
			}
			return nil
		})
		large.Sink("alerts", sabottest.Sink[order]())
		receipts := sabot.Process(orders.KeyBy("account"), "totals", totals)
		receipts.Sink("receipts", sabottest.Sink[receipt]())
	}), func(h *sabottest.Harness) {
		large := order{"2", "bob", second(1), 100_00}
		sabottest.Feed(h, "in",
			order{"1", "ann", second(0), 1}, large, order{"3", "ann", second(2), 2}, order{"4", "ann", second(3600), 4})
		sabottest.Want(h, "alerts", large)
		sabottest.Want(h, "receipts", receipt{"1", 1}, receipt{"2", 100_00}, receipt{"3", 3}, receipt{"4", 7})
	})
}

// The job runs on a Friday evening, and then not until Tuesday.
func TestPeriodicTask(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		var reports []string
		sendReport := func(_ context.Context, _ string, at time.Time) error {
			reports = append(reports, at.UTC().Format("Mon 15:04"))
			return nil
		}
		o := inMemory()
		o.UntilIdle = true
		for _, day := range []int{2, 6} {
			time.Sleep(time.Until(time.Date(2026, 1, day, 23, 0, 0, 0, time.UTC)))
			job := sabot.NewJob("shop")
			schedule := tick.Source{Cron: "0 8 * * mon-fri", TimeZone: "America/New_York"} // or Every: time.Minute
			job.Source("mornings", schedule).Sink("report", callback.Committed(
				func(ctx context.Context, id connectors.OutputID, ticks []struct{ At time.Time }) error {
					return sendReport(ctx, id.String(), ticks[len(ticks)-1].At)
				}, callback.EachCheckpoint()))
			_, err := run.Run(t.Context(), job, o)
			check(t, err)
		}
		if got := fmt.Sprint(reports); got != "[Tue 13:00]" {
			t.Errorf("the reports are for %s, want one for Tuesday at 13:00 UTC", got)
		}
	})
}

// start runs a job until the test ends.
func start(t *testing.T, job *sabot.Job, o run.Options) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		if _, err := run.Run(t.Context(), job, o); !errors.Is(err, context.Canceled) {
			t.Errorf("the job has ended: %v", err)
		}
	}()
	t.Cleanup(func() { <-done })
}

func TestAsk(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		in := channel.New[order]()
		replies := callback.NewReplies(func(r receipt) string { return r.ID })

		job := sabot.NewJob("shop")
		sabot.Process(job.Source("orders", in).KeyBy("account"), "totals", totals).Sink("replies", replies)

		ask := func(ctx context.Context, o order) (receipt, error) {
			return replies.Ask(ctx, o.ID, func() error {
				_, err := in.Send(ctx, o)
				return err
			})
		}

		o := inMemory()
		start(t, job, o)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		for _, want := range []receipt{{"1", 250}, {"2", 500}} {
			got, err := ask(ctx, order{want.ID, "ann", second(0), 250})
			check(t, err)
			stored, err := totalOf(ctx, o.Store, "ann")
			check(t, err)
			if got != want || stored != want.Total {
				t.Errorf("the reply is %v and the table has %v, want %v", got, stored, want)
			}
		}
	})
}

func TestPostThenQuery(t *testing.T) {
	tier.Integration(t)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	address := free.Addr().String()
	check(t, free.Close())
	text := strings.ReplaceAll(readSection(t, "start/coming-from", "Faust").script("accounts.sql"), "127.0.0.1:8080", address)
	o := inMemory()
	o.Checkpoint, o.Lanes = 20*time.Millisecond, 2
	start(t, sqljob.Parse("accounts.sql", text, nil, all.Connectors()...), o)
	tier.Wait(t, "the source to listen", func() bool {
		c, err := net.Dial("tcp", address)
		return err == nil && c.Close() == nil
	})
	for i := 1; i <= 5; i++ {
		reply, err := http.Post("http://"+address, "application/json", strings.NewReader(`{"account": "ann", "cents": 250}`))
		check(t, err)
		check(t, reply.Body.Close())
		got := query(t, o, "accounts", "select cents from accounts.totals where account = 'ann'")
		if want := fmt.Sprintf("cents\n%d\n", 250*i); got != want {
			t.Fatalf("after request %d with status %d, the view has %q, want %q", i, reply.StatusCode, got, want)
		}
	}
}

package comingfrom

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/channel"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// oneOrder returns a job whose source has a single order.
func oneOrder(t *testing.T) (*sabot.Job, *sabot.Stream) {
	in, job := channel.New[order](), sabot.NewJob("shop")
	_, err := in.Send(t.Context(), order{"1", "ann", second(0), 100})
	check(t, err)
	in.Close()
	return job, job.Source("orders", in)
}

// A process can register a function only once.
var registerShout = sync.OnceValue(func() error {
	err := sqljob.Function("shout", func(s string) string { return strings.ToUpper(s) + "!" })
	return err
})

func TestUserDefinedFunction(t *testing.T) {
	tier.Integration(t)
	check(t, registerShout())
	job, orders := oneOrder(t)
	script := sqljob.New(job)
	script.Table("orders", orders)
	loud := script.Query("loud", "SELECT shout(account) AS account FROM orders")
	loud.View("result")
	o := inMemory()
	_, err := run.Run(t.Context(), job, o)
	check(t, err)
	if got := query(t, o, "shop", "select * from result"); got != "account\nANN!\n" {
		t.Errorf("the result is %q", got)
	}
}

func TestRetriedBatch(t *testing.T) {
	tier.Integration(t)
	calls := map[string]int{}
	loadOnce := func(_ context.Context, id string, rows []order) error {
		if calls[id+" "+rows[0].ID]++; calls[id+" "+rows[0].ID] == 1 {
			return io.ErrUnexpectedEOF
		}
		return nil
	}
	job, orders := oneOrder(t)
	orders.Sink("warehouse", callback.Committed(func(ctx context.Context, id connectors.OutputID, rows []order) error {
		return loadOnce(ctx, id.String(), rows)
	}, callback.EachCheckpoint()))
	_, err := run.Run(t.Context(), job, inMemory())
	check(t, err)
	if len(calls) != 1 {
		t.Errorf("the calls were %v, want a retry with the same id and rows", calls)
	}
}

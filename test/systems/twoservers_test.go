package systems

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// countFollower is the output of a subscription to one count.
type countFollower struct {
	session.Output
	text       strings.Builder
	checkpoint string
	counts     []int // all that it has seen
	current    int   // 0: there is no row
	until      int   // the count at which the subscription ends
	begun      func()
}

var errReached = errors.New("the subscriber has reached its count")

func (*countFollower) Idle() error { return nil }

func (f *countFollower) Commit() error {
	defer f.text.Reset()
	f.begun()
	if err := f.End(""); err != nil {
		return err
	}
	for line := range strings.FieldsSeq(f.text.String()) {
		fields := strings.Split(line, ",")
		n, _ := strconv.Atoi(fields[2]) // A commit has no count.
		switch op := fields[1]; {
		case op == "commit":
			f.checkpoint = fields[0]
		case op == "delete" && n == f.current:
			f.current = 0
		case op == "insert" && f.current == 0:
			f.current = n
			f.counts = append(f.counts, n)
		case op != "_op":
			return fmt.Errorf("got %s while the count is %d", line, f.current)
		}
	}
	if f.current >= f.until {
		return errReached
	}
	return nil
}

// follow subscribes until the count has reached last. It moves to the other server every few counts.
func (f *countFollower) follow(ctx context.Context, servers []*session.DB, query string, every, last int) error {
	defer f.begun()
	for turn := 0; f.current < last; turn++ {
		statement := "subscribe " + query
		if turn > 0 {
			statement += " after " + f.checkpoint
		}
		f.Output = session.CSV(&f.text)
		f.until = min(last, f.current+every)
		err := servers[turn%2].ClientSession().Run(ctx, "subscriber", statement, f)
		if f.current < f.until {
			return err
		}
	}
	return nil
}

// askPatiently repeats a script while the job has no leader.
func askPatiently(ctx context.Context, db *session.DB, script string) (string, error) {
	for {
		var out strings.Builder
		err := db.ClientSession().Run(ctx, "client", script, session.CSV(&out))
		if e, ok := errors.AsType[*session.Error](err); !ok || e.State != "55000" || ctx.Err() != nil {
			return out.String(), err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// Under kills and edits, a refresh holds on both servers, and subscribers get each change once.
func TestTwoServersAgree(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	const clients, writes = 3, 8
	c := newFreshTrial(t, freshPostgres(t), "process", "set client_views = true",
		"create materialized view logged with (history = '1h') as table counts")
	servers := []*session.DB{c.db, session.Open(session.Options{Bucket: c.Bucket})}
	defer servers[1].Close()
	ctx, cancel := context.WithTimeout(c.Ctx, 3*tier.Timeout)
	defer cancel()
	var running, subscribing sync.WaitGroup
	for client := range clients {
		for name, every := range map[string]int{"logged": 2, "counts": writes} {
			subscribing.Add(1)
			f := &countFollower{begun: sync.OnceFunc(subscribing.Done)}
			running.Go(func() {
				err := f.follow(ctx, servers, fmt.Sprintf("select n from meters.%s where client = %d", name, client), every, writes)
				isRising := slices.IsSorted(f.counts) && len(slices.Compact(slices.Clone(f.counts))) == len(f.counts)
				// Each write has its own checkpoint, which only a view without a history may skip.
				if err != nil || !isRising || (name == "logged" && len(f.counts) != writes) {
					t.Errorf("subscriber %d of %s has got %v: %v", client, name, f.counts, err)
				}
			})
		}
	}
	subscribing.Wait()
	for client := range clients {
		write := c.input.connect(client)
		running.Go(func() {
			for n := 1; n <= writes; n++ {
				errWrite := write(n)
				script := "refresh materialized view meters.counts"
				if n%clients == client {
					script = fmt.Sprintf("create or replace materialized view meters.own%d as "+
						"select n + %d n from meters.counts; %s", client, n, script)
				}
				_, errRefresh := askPatiently(ctx, servers[n%2], script)
				got, errRead := askPatiently(ctx, servers[1-n%2], fmt.Sprint("select n from meters.counts where client = ", client))
				if err := errors.Join(errWrite, errRefresh, errRead); err != nil || got != fmt.Sprintf("n\n%d\n", n) {
					t.Errorf("client %d has written %d rows, but reads %q: %v", client, n, got, err)
				}
				c.reads.Add(1)
			}
		})
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		running.Wait()
	}()
	defer func() { <-done }()
	c.harass(clients*writes/3+1, done)
}

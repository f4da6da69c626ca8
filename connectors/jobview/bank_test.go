package jobview_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

const (
	accounts = 20 // in each table
	// stall is longer than a barrier waits for the end of a transaction.
	stall = 12 * time.Second
)

var jobs = []string{"a", "b", "c"}

// chain has the scripts of three jobs. Each follows two views of the one before.
func chain(with string) map[string]string {
	return map[string]string{
		"a": copies(with),
		"b": `create view accounts as select id::int, value::int from (table a.x union all table a.y) as t;
			create materialized view low ` + with + ` as select id, sum(value) from accounts where id < 7 group by id;
			create materialized view high ` + with + ` as select value from accounts where id >= 7`,
		"c": `create materialized view total ` + withHistory + ` as
				select sum(sum) from (select sum from b.low union all table b.high) as t;
			create materialized view first as select sum from b.low where id = 0`,
	}
}

// bank runs a chain of jobs over transfers between accounts.
type bank struct {
	*world
	random   *rand.Rand
	scripts  map[string]string
	balances [2][accounts]int
	kills    map[string]func()
	partials int // checkpoints that were seen inside a transaction

	audit  *view.Follower // of c.total
	totals map[string]int
}

// isGranted reports whether the Terraform modules allow a follower this request about its producer.
func isGranted(c fault.Call) bool {
	_, object, _ := strings.Cut(c.Key, "/")
	isListed := object == "CURRENT" || strings.HasPrefix(object, "plans/") || strings.HasPrefix(object, "packs/")
	return (c.Op == fault.Get || c.Op == fault.GetRange) && isListed
}

// start runs a job until it is killed: in one process, or as one invocation after the other.
func (b *bank) start(job string, invoked bool) {
	abort, done := make(chan struct{}), make(chan error)
	o := b.options(run.Options{Checkpoint: 500 * time.Millisecond, Abort: abort, Wait: !invoked})
	o.Lanes = 1 + b.random.IntN(2)
	random := rand.New(rand.NewPCG(b.random.Uint64(), 0))
	o.Store = fault.Wrap(b.bucket, func(c fault.Call) (f fault.Fault) {
		switch n := random.IntN(100); {
		case strings.HasPrefix(c.Key, job+"/"), !strings.Contains(c.Key, "/"), strings.HasPrefix(c.Key, "_"):
		case !isGranted(c):
			b.t.Errorf("job %s makes the request %v", job, c)
		case n == 0 && c.Op == fault.GetRange:
			released := make(chan struct{})
			time.AfterFunc(stall, func() { close(released) })
			f.Wait = released
		case n == 1 && c.Op == fault.GetRange:
			f.Before = sabot.WithKind(sabot.Retry, errors.New("injected"))
		}
		return f
	})
	go func() {
		if invoked {
			done <- b.invoke(job, o)
			return
		}
		_, err := run.Run(b.t.Context(), b.job(job, b.scripts[job]), o)
		done <- err
	}()
	b.kills[job] = func() {
		close(abort)
		if err := <-done; !errors.Is(err, run.ErrAborted) {
			b.t.Errorf("job %s has ended with %v", job, err)
		}
	}
}

// invoke invokes a job again and again. A stalled read takes an invocation past its deadline.
func (b *bank) invoke(job string, o run.Options) error {
	for {
		ctx, cancel := context.WithTimeout(b.t.Context(), stall/2)
		_, err := run.Invoke(ctx, b.job(job, b.scripts[job]), o)
		cancel()
		if err != nil && sabot.KindOf(err) != sabot.Retry && !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		select {
		case <-o.Abort:
			return run.ErrAborted
		case <-time.After(time.Second):
		}
	}
}

// transfer moves money between the tables. A slow one spans checkpoints.
func (b *bank) transfer(slow bool) {
	amount := b.random.IntN(100) - 50
	b.book(0, b.random.IntN(accounts), amount)
	if slow {
		b.pass(stall)
	}
	b.book(1, b.random.IntN(accounts), -amount)
}

// book changes a balance. A transaction begins in the first table, and ends in the second.
func (b *bank) book(table, id, amount int) {
	b.balances[table][id] += amount
	b.db.add(table == 0, put(table, id, b.balances[table][id]))
}

// firstBalance returns the row that the view c.first must come to have.
func (b *bank) firstBalance() string { return fmt.Sprint(b.balances[0][0] + b.balances[1][0]) }

func (b *bank) manifest(job string) *pb.Manifest {
	manifest, _, err := checkpoint.Store{Bucket: b.bucket, Paths: checkpoint.NewPaths(job)}.Read(b.t.Context())
	if err != nil {
		b.t.Fatal(err)
	}
	return manifest
}

// pass lets time pass, and checks every commit of the last job.
func (b *bank) pass(d time.Duration) {
	time.Sleep(d)
	for job := range b.scripts {
		if b.manifest(job).Transaction != nil {
			b.partials++
		}
	}
	newest, err := b.audit.View().Newest(b.t.Context())
	if err != nil {
		b.t.Fatal(err)
	}
	b.audit.MoveTo(newest)
	for {
		step, err := b.audit.Next(b.t.Context())
		if err != nil {
			b.t.Fatal(err)
		}
		if step == nil {
			return
		}
		if step.Gap != view.NoGap {
			clear(b.totals)
		}
		for i, total := range textOf(step.Rows) {
			if step.Signs != nil && step.Signs[i] < 0 {
				b.totals[total]--
			} else {
				b.totals[total]++
			}
		}
		maps.DeleteFunc(b.totals, func(_ string, copies int) bool { return copies == 0 })
		want := map[string]int{fmt.Sprint(2 * accounts * 100): 1}
		if n, whole := b.audit.Whole(); whole && !maps.Equal(b.totals, want) {
			b.t.Fatalf("checkpoint %d has the totals %v", n, b.totals)
		}
	}
}

func newBank(w *world, scripts map[string]string, seed uint64) *bank {
	t, b := w.t, &bank{world: w, random: rand.New(rand.NewPCG(seed, 0)), scripts: scripts}
	b.kills, b.totals = map[string]func(){}, map[string]int{}
	for i := range 2 * accounts {
		b.balances[i%2][i/2] = 100
		b.db.commit(put(i%2, i/2, 100))
	}
	for _, job := range jobs {
		b.run(job, b.scripts[job], run.Options{})
		b.save(job)
	}
	v, err := view.Open(t.Context(), b.bucket, "c")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(v.Close)
	total, err := v.Find("total")
	if err != nil {
		t.Fatal(err)
	}
	b.audit = view.NewFollower(v, []view.Followed{{Name: "total", Columns: total.Schema.Fields()}}, 100)
	t.Cleanup(b.audit.Close)
	return b
}

// No commit of the third job shows a wrong total, while all are killed and restored, state is
// compacted, and both transfers and reads of the bucket stall. Each job alternates between one process
// and invocations.
func TestTransfersThroughThreeJobs(t *testing.T) {
	tier.Integration(t)
	eachHistory(t, func(t *testing.T, with string) {
		synctest.Test(t, func(t *testing.T) {
			seed := rand.Uint64()
			t.Log("seed", seed)
			b := newBank(newWorld(t), chain(with), seed)
			for _, job := range jobs {
				b.start(job, false)
			}
			defer func() {
				for _, kill := range b.kills {
					kill()
				}
				time.Sleep(stall) // for the timers of stalled reads
			}()
			for i := 1; i <= 240; i++ {
				b.transfer(i%70 == 0)
				b.pass(time.Duration(b.random.IntN(800)) * time.Millisecond)
				if i%10 == 0 {
					job := jobs[i/10%3]
					b.kills[job]()
					if i%40 == 0 {
						b.restore(job)
					}
					b.start(job, i/10%2 == 1)
				}
			}
			b.pass(10 * stall)
			b.want("c", "first", b.firstBalance())
			if b.partials == 0 {
				t.Error("no checkpoint fell inside a transaction, so the test proves little")
			}
		})
	})
}

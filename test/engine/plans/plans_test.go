package plans

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

var (
	firstPlan = flag.Uint64("plan", 0, "number of the first random plan")
	plans     = flag.Int("plans", 40, "number of random plans")
)

// Every commit of a job of relational operators shows the answer for the rows that the job has read up to then.
func TestRandomPlans(t *testing.T) {
	tier.Integration(t)
	program := DuckDB(t)
	Each(*firstPlan, *plans, func(seed uint64) {
		if err := comparePlan(program, seed); err != nil {
			t.Errorf("%v\nTo repeat it, run: go test ./test/engine/plans -plan %d -plans 1", err, seed)
		}
	})
}

// comparePlan runs a random job and compares each of its commits with DuckDB.
func comparePlan(program string, seed uint64) error {
	p := New("plan", seed, 1)
	if err := finish(seed, p); Unsupported(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("%w\n%s", err, p)
	}
	return p.CheckCommits(program)
}

// finish runs a random job to its end. Some jobs are killed on the way and resume from their last checkpoint.
func finish(seed uint64, p *Trial, disabledRules ...string) error {
	r := rand.New(rand.NewPCG(seed, 1))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	bucket, lanes, partitions, kills := mem.New(), 1+r.IntN(3), 1+r.IntN(4), r.IntN(3)
	memory := []int64{0, 0, 2, 32 << 10}[r.IntN(4)] // with a limit, state is read from the bucket again
	for {
		dead := make(chan struct{})
		if kills--; kills >= 0 {
			time.AfterFunc(time.Duration(r.IntN(200))*time.Millisecond, func() { close(dead) })
		}
		res, err := run.Run(ctx, p.Job(), run.Options{
			Store:        bucket,
			Checkpoint:   time.Millisecond,
			Lanes:        lanes,
			Partitions:   partitions,
			Memory:       memory,
			Log:          slog.New(slog.DiscardHandler),
			Abort:        dead,
			DisableRules: disabledRules,
		})
		if errors.Is(err, run.ErrAborted) {
			continue
		}
		if err == nil && !res.Finished {
			err = errors.New("the job stopped before the end of its input")
		}
		return err
	}
}

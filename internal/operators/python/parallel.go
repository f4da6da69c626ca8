package python

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/plan/udf"
)

const (
	// A function gets further interpreters only after this many batches in a row were worth dividing.
	// Each interpreter must load its imports, which is also why a first batch is slow.
	slowBatches = 4
	// minShare is the least work that is worth a request to another interpreter.
	minShare = 2 * time.Millisecond
)

// Call implements udf.Caller. It divides a slow batch among the interpreters that other lanes leave
// idle, as they do if the input has one partition. The answers keep the order of the rows.
func (f *Function) Call(ctx context.Context, arguments []string) ([]udf.Answer, error) {
	if len(arguments) == 0 {
		return nil, nil
	}
	idle := min(udf.Lanes(ctx), cap(f.slots)) - len(f.slots)
	n := max(1, min(idle, f.cost.shares(len(arguments))))
	answers := slices.Repeat([]udf.Answer{{Missing: true}}, len(arguments))
	errs := make([]error, n)
	perRow := make([]time.Duration, n)
	callShare := func(i int) {
		from, to := i*len(arguments)/n, (i+1)*len(arguments)/n
		began := time.Now()
		errs[i] = f.callInOrder(ctx, arguments[from:to], answers[from:to])
		perRow[i] = time.Since(began) / time.Duration(to-from)
	}
	var others sync.WaitGroup
	for i := 1; i < n; i++ {
		others.Go(func() { callShare(i) })
	}
	callShare(0)
	others.Wait()
	f.cost.record(len(arguments), slices.Min(perRow))
	return answers, cmp.Or(errs...)
}

// callCost estimates the time that a function takes. It is safe for concurrent use.
type callCost struct {
	mu     sync.Mutex
	perRow time.Duration // in the last batch
	slow   int           // consecutive batches that were worth dividing, up to slowBatches
}

func (c *callCost) record(rows int, perRow time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.perRow = perRow
	switch {
	case c.slow == slowBatches: // the interpreters exist, so a short batch changes nothing
	case time.Duration(rows)*perRow >= 2*minShare:
		c.slow++
	default:
		c.slow = 0
	}
}

// shares returns the number of interpreters that a batch could keep busy.
func (c *callCost) shares(rows int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slow < slowBatches {
		return 1
	}
	return min(rows, int(time.Duration(rows)*c.perRow/minShare))
}

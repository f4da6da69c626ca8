package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/storage/metered"
)

// scrape reads a process's metrics.
func (c *cluster) scrape(ctx context.Context, name string) (process.Metrics, error) {
	m, err := process.Scrape(ctx, c.procs[name].http)
	if err != nil {
		return nil, fmt.Errorf("read the metrics of %s: %w", name, err)
	}
	return m, nil
}

// waitForMetrics waits until all processes serve their metrics.
func (c *cluster) waitForMetrics(ctx context.Context) error {
	until := time.Now().Add(waitTimeout)
	for name := range c.procs {
		for {
			_, err := c.scrape(ctx, name)
			if err == nil {
				break
			}
			if ended := c.alive(); ended != nil {
				return ended
			}
			if time.Now().After(until) {
				return err
			}
			if err := clock.Real().Sleep(ctx, 50*time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}

// calls counts bucket requests by operation, including failed requests.
type calls map[metered.Op]float64

// calls returns the number of calls to the bucket by process.
func (c *cluster) calls(ctx context.Context) (map[string]calls, error) {
	all := map[string]calls{}
	for name := range c.procs {
		m, err := c.scrape(ctx, name)
		if err != nil {
			return nil, err
		}
		all[name] = callsIn(m)
	}
	return all, nil
}

func callsIn(m process.Metrics) calls {
	byOp := calls{}
	for series, v := range m {
		if !strings.HasPrefix(series, "sabot_storage_operations_total{") {
			continue
		}
		for _, op := range metered.Ops {
			if strings.Contains(series, `op="`+string(op)+`"`) {
				byOp[op] += v
			}
		}
	}
	return byOp
}

// callsDuring returns the number of calls that all processes make within d.
func (c *cluster) callsDuring(ctx context.Context, d time.Duration) (calls, error) {
	before, err := c.calls(ctx)
	if err != nil {
		return nil, err
	}
	if err := clock.Real().Sleep(ctx, d); err != nil {
		return nil, err
	}
	after, err := c.calls(ctx)
	if err != nil {
		return nil, err
	}
	sum := calls{}
	for name, m := range after {
		for op, n := range m {
			sum[op] += n - before[name][op]
		}
	}
	return sum, nil
}

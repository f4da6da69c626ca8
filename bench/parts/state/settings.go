package state

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/sabot-stream/sabot"
)

// BenchSettings varies the checkpoint interval, the partition count and the TTL, one at a time. The
// baseline has one checkpoint per second, the default partition count and no TTL. No run has a
// memory limit.
func BenchSettings(ctx context.Context, o Options) (err error) {
	if o.Keys < splits || o.Rows < splits || o.Keys%splits != 0 || o.Rows%splits != 0 {
		return sabot.WithKind(sabot.Invalid, fmt.Errorf("%d keys and %d rows: both must be positive and even", o.Keys,
			o.Rows))
	}
	dir, err := os.MkdirTemp("", "sabot-bench")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	plain := Case{Keys: o.Keys, Rows: o.Rows, Dist: Zipf, Checkpoint: time.Second}
	type setting struct {
		name   string
		change func(*Case)
	}
	settings := []setting{{"baseline", func(*Case) {}}}
	for _, d := range []time.Duration{100 * time.Millisecond, 300 * time.Millisecond, 3 * time.Second,
		10 * time.Second} {
		settings = append(settings, setting{fmt.Sprint("checkpoint interval ", d), func(c *Case) { c.Checkpoint = d }})
	}
	for _, n := range []int{2, 32, 256} {
		settings = append(settings, setting{fmt.Sprint(n, " partitions"), func(c *Case) { c.Partitions = n }})
	}
	for _, d := range []time.Duration{time.Second, time.Hour} {
		settings = append(settings, setting{fmt.Sprint("a TTL of ", d), func(c *Case) { c.TTL = d }})
	}
	for i, s := range settings {
		c := plain
		c.Bucket = filepath.Join(dir, fmt.Sprint(i))
		s.change(&c)
		if err := o.setting(ctx, s.name, c); err != nil {
			return fmt.Errorf("measure %s: %w", s.name, err)
		}
	}
	return nil
}

// setting measures a case and a restart from its state.
func (o Options) setting(ctx context.Context, name string, c Case) error {
	r, err := o.run(ctx, c)
	if err != nil {
		return err
	}
	o.figure(name+": throughput", "rows/s", float64(r.Rows)/r.Seconds)
	o.figure(name+": CPU time per row", "ns", 1e9*r.CPU/float64(o.Keys+o.Rows))
	o.figure(name+": peak RSS", "bytes", float64(r.RSS))
	o.figure(name+": objects written", "objects", float64(r.Written.N))
	o.figure(name+": bytes written", "bytes", float64(r.Written.Bytes))
	return o.restart(ctx, name, c)
}

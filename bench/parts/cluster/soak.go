package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

const (
	soakInterval = 100 * time.Millisecond
	soakPace     = 1000 // rows per second
	soakWorkers  = 2
	soakSamples  = 60 // number of samples of memory and storage
	// soakSettled is the shortest run that is checked for leaks. Until then, windows and timers
	// still accumulate.
	soakSettled = 2 * time.Minute
	soakGrowth  = 1.5 // allowed growth of memory and storage between the second and the last quarter
)

// usage is a sample of the job's memory and storage.
type usage struct {
	rss, heap float64 // bytes, summed over all processes; heap is the live heap
	objects   float64 // number of objects in the bucket
	bytes     float64 // bytes that the manifest references
	live      float64 // referenced fraction of all pack bytes
}

// Soak runs a job for about d with a checkpoint every 100 ms. It fails if the output is wrong, the
// bucket is corrupt, or memory or storage leaks.
//
// As in a live job, event time follows the wall clock and rows set timers on both clocks. With
// historical event times, state that expires by the wrong clock would go unnoticed. Checkpoint
// retention is disabled because it would pin old objects.
func Soak(ctx context.Context, opt Options, d time.Duration, keys int64) error {
	if keys <= 0 || keys%splits != 0 {
		return sabot.WithKind(sabot.Invalid, fmt.Errorf("%d keys: it must be a multiple of %d", keys, splits))
	}
	return withBench(ctx, opt, func(b *Bench) error {
		p := Params{
			Rows:    int64(soakPace * d.Seconds()),
			Keys:    keys,
			Value:   100,
			Emit:    1,
			Windows: true,
			Timers:  true,
			Start:   time.Now().Unix(),
		}
		c, err := b.cluster("soak", soakInterval, "--rows", fmt.Sprint(p.Rows), "--keys", fmt.Sprint(p.Keys), "--value",
			fmt.Sprint(p.Value), "--windows", "--timers",
			fmt.Sprint("--start=", p.Start), fmt.Sprint("--pace=", soakPace))
		if err != nil {
			return err
		}
		c.env = []string{"SABOT_RETAIN=0"}
		defer c.close()
		w, err := c.up(ctx, 1, soakWorkers)
		if err != nil {
			return err
		}
		defer w.close()
		history, err := c.monitor(ctx, w, d)
		if err != nil {
			return err
		}
		if _, err := w.until(ctx, "the end",
			func(manifest *pb.Manifest) bool { return manifest.FinishedUs != 0 }); err != nil {
			return err
		}
		// Report usage before the checks, so that a failed run shows it too.
		b.logf("checking the output of %d rows", p.Rows)
		b.figure("soak_checkpoints", "1", float64(w.last().Epoch))
		grown := b.reportGrowth(history)
		if rep, err := c.fsck(ctx); err != nil {
			return err
		} else if !rep.OK() {
			return fmt.Errorf("the bucket is corrupt: %+v", rep.Bad)
		}
		mismatch, rows, err := p.check(c.samples())
		b.figure("soak_output_rows", "1", float64(rows))
		if d < soakSettled {
			grown = nil
		}
		return errors.Join(err, mismatch, grown, b.failed)
	})
}

// monitor samples the job's usage at regular intervals until its input is nearly exhausted.
func (c *cluster) monitor(ctx context.Context, w *watch, d time.Duration) (history []usage, err error) {
	until := time.Now().Add(d * 9 / 10)
	for time.Now().Before(until) {
		if err := clock.Real().Sleep(ctx, max(500*time.Millisecond, d/soakSamples)); err != nil {
			return nil, err
		}
		if err := c.alive(); err != nil {
			return nil, err
		}
		l, err := c.usage(ctx)
		if err != nil {
			return nil, err
		}
		c.bench.logf("checkpoint %d: RSS %.0f MB, heap %.1f MB, %.0f objects, live %.2f", w.last().Epoch, l.rss/1e6,
			l.heap/1e6, l.objects, l.live)
		history = append(history, l)
	}
	return history, nil
}

func (c *cluster) usage(ctx context.Context) (l usage, err error) {
	for name := range c.procs {
		m, err := c.scrape(ctx, name)
		if err != nil {
			return l, err
		}
		l.rss += m["process_resident_memory_bytes"]
		l.heap += m["go_memstats_next_gc_bytes"] / 2 // the garbage collector starts when the heap has doubled
	}
	s, err := c.stored(ctx)
	if err != nil {
		return l, err
	}
	l.objects = s.objects
	rep, err := c.fsck(ctx)
	if err != nil {
		return l, err
	}
	l.bytes = float64(rep.LiveBytes)
	if total := rep.LiveBytes + rep.RetainedBytes + rep.GarbageBytes; total > 0 {
		l.live = float64(rep.LiveBytes) / float64(total)
	}
	return l, nil
}

// reportGrowth prints the mean usage in the second and last quarters of the run. It returns an
// error for the first metric that grew by more than soakGrowth.
func (b *Bench) reportGrowth(history []usage) (grown error) {
	n := len(history)
	early, late := history[n/4:max(n/2, n/4+1)], history[min(n*3/4, n-1):]
	mean := func(of []usage, f func(usage) float64) (sum float64) {
		for _, l := range of {
			sum += f(l) / float64(len(of))
		}
		return sum
	}
	least := math.Inf(1)
	for _, l := range history[n/4:] {
		least = min(least, l.live)
	}
	for _, x := range []struct {
		name, unit string
		scale      float64
		of         func(usage) float64
	}{
		{"rss", "MB", 1e6, func(l usage) float64 { return l.rss }},
		{"heap", "MB", 1e6, func(l usage) float64 { return l.heap }},
		{"objects", "1", 1, func(l usage) float64 { return l.objects }},
		{"state", "MB", 1e6, func(l usage) float64 { return l.bytes }},
		{"live_share", "1", 1, func(l usage) float64 { return l.live }},
	} {
		first, last := mean(early, x.of)/x.scale, mean(late, x.of)/x.scale
		b.figure("soak_"+x.name+"_early", x.unit, first)
		b.figure("soak_"+x.name+"_late", x.unit, last)
		if grown == nil && x.name != "live_share" && last > first*soakGrowth {
			grown = fmt.Errorf("possible leak: %s went from %.3g to %.3g %s", x.name, first, last, x.unit)
		}
	}
	b.figure("soak_live_share_least", "1", least)
	return grown
}

func (c *cluster) fsck(ctx context.Context) (rep *checkpoint.FsckReport, err error) {
	bucket, err := bucketurl.Open(ctx, c.url)
	if err != nil {
		return rep, err
	}
	defer bucket.Close()
	return checkpoint.Fsck(ctx, bucket, "bench")
}

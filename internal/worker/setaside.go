package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/worker/lane"
)

// A mirrored table is set aside by ending the term with a rejection. Its outputs stay unpublished until then, so the
// publisher can take its time, while the other tables continue.

// Each new plan pauses all tables, so the publisher gathers rejections. It ends the term once none has come for
// gatherPause and the other tables have nothing left to publish, once none has come for gatherPatience, or after
// gatherLimit.
const (
	gatherPause    = 500 * time.Millisecond
	gatherPatience = 5 * time.Second
	gatherLimit    = 30 * time.Second
)

// giveUp ends the term for a permanent error, unless a sink can fail alone. If the error concerns only a
// mirrored table, it first waits for others.
func (p *publisher) giveUp(ctx context.Context, err error) {
	if failure, ok := errors.AsType[*outputError](err); ok {
		p.failOutput(ctx, failure, err)
		return
	}
	err = p.blame(err)
	rejections := lane.RejectionsOf(err)
	if rejections == nil {
		p.fail(err)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rejections, p.rejectedAt = append(p.rejections, rejections...), p.clock.Now()
	if !p.begin("gather") {
		return
	}
	began := p.rejectedAt
	p.wg.Go(func() {
		for p.clock.Sleep(ctx, gatherPause) == nil {
			if all := p.gathered(began); all != nil {
				p.fail(lane.Rejected(err, all...))
				return
			}
		}
	})
}

// gathered returns the rejections, or nil if it is worth waiting for more.
func (p *publisher) gathered(began time.Time) []*pb.Rejection {
	p.mu.Lock()
	defer p.mu.Unlock()
	isRejected := map[string]bool{}
	for _, r := range p.rejections {
		isRejected[r.Operator] = true
	}
	mayFail := func(sink string) bool { return p.mirrors[sink] != "" && !isRejected[sink] }
	isBusy := false
	for _, o := range p.manifest.Outputs {
		isBusy = isBusy || (mayFail(o.Sink) && o.Closed && !p.known[keyOf(o)])
	}
	for source, split := range checkpoint.Splits(p.manifest) {
		isBusy = isBusy || (split.Copy != pb.TableCopy_COPIED && mayFail(plan.MirrorSinkOf(source.Name)))
	}
	pausesOthers := slices.ContainsFunc(p.congested, func(sink string) bool { return isRejected[sink] })
	now := p.clock.Now()
	quiet := now.Sub(p.rejectedAt)
	if pausesOthers || quiet >= gatherPatience || now.Sub(began) >= gatherLimit || (!isBusy && quiet >= gatherPause) {
		return slices.Clone(p.rejections)
	}
	return nil
}

// The tables of a mirror share a change log, so a full backlog pauses them all. That is right if the destination as a
// whole is slow or unreachable. If only one table is stuck, it is set aside instead, and a later copy replaces its
// backlog.
const (
	// A publication is stuck if its attempts have failed for connectors.Patience, or if it has not ended within
	// hangPatience plus a second for each hangBytes of its output. The copy must not be set aside in turn.
	hangPatience = 5 * time.Minute
	hangBytes    = 256 << 10

	stuckInterval = 2 * time.Second // between the checks of a congested table
	// The destination as a whole works if one of this many other tables responds within witnessTimeout.
	witnesses      = 3
	witnessTimeout = 5 * time.Second
)

// watchCongested starts to watch the mirrored tables that have become congested. The caller holds the lock.
func (p *publisher) watchCongested(ctx context.Context) {
	for _, sink := range p.congested {
		if p.mirrors[sink] != "" && p.begin("watch/"+sink) {
			p.wg.Go(func() { p.watch(ctx, sink) })
		}
	}
}

// watch rejects a congested table as soon as it alone is stuck.
func (p *publisher) watch(ctx context.Context, sink string) {
	for {
		p.mu.Lock()
		if !slices.Contains(p.congested, sink) {
			delete(p.begun, "watch/"+sink)
			p.mu.Unlock()
			return
		}
		why, manifest := p.whyStuck(sink), p.manifest
		p.mu.Unlock()
		if why != "" && p.othersRespond(ctx, manifest, sink) {
			cause := errors.New("its backlog is full, and would pause the other tables: " + why)
			p.giveUp(ctx, base.WithKind(base.Invalid, &sinkError{sink, fmt.Errorf("sink %q: %w", sink, cause)}))
			return
		}
		if p.clock.Sleep(ctx, stuckInterval) != nil {
			return
		}
	}
}

// whyStuck describes what keeps a sink from publishing, or returns "". The caller holds the lock.
func (p *publisher) whyStuck(sink string) string {
	now, health := p.clock.Now(), p.healthOf(sink)
	if outage := p.storage.retries.longest(now)[sink]; outage.GetUs() >= connectors.Patience.Microseconds() {
		return outage.Error
	}
	if health.running > 0 && !health.hangsAt.IsZero() && now.After(health.hangsAt) {
		return fmt.Sprintf("a write has not ended for more than %s", hangPatience)
	}
	return ""
}

// noteBegun records that the first attempt to publish an output has got its turn.
func (p *publisher) noteBegun(o *pb.Output) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if health := p.healthOf(o.Sink); p.mirrors[o.Sink] != "" && health.hangsAt.IsZero() {
		_, bytes := checkpoint.SizeOf(o)
		health.hangsAt = p.clock.Now().Add(hangPatience + time.Duration(bytes/hangBytes)*time.Second)
	}
}

// othersRespond reports whether the destination of another table of the same mirror can be reached.
func (p *publisher) othersRespond(ctx context.Context, manifest *pb.Manifest, stuck string) bool {
	outages, asked := p.storage.retries.longest(p.clock.Now()), 0
	for name, mirror := range p.mirrors { // in random order
		if name == stuck || mirror != p.mirrors[stuck] || outages[name] != nil {
			continue
		}
		req := connectors.InspectRequest{Sink: name, Want: connectors.WantIdentity}
		req.Env = connectors.Env{Job: manifest.Job, Run: p.run, Instance: manifest.Instance.GetId(), Log: p.log}
		req.Identity = RecordedIdentity(manifest, name, p.sinks[name].Capabilities())
		within, cancel := context.WithTimeout(ctx, witnessTimeout)
		_, err := connectors.Inspect(within, p.sinks[name], req)
		cancel()
		if asked++; err == nil || asked == witnesses {
			return err == nil
		}
	}
	return false
}

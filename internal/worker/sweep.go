package worker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
)

// sweep removes the outputs of earlier runs from every sink, including the sink of dead letters.
func (p *publisher) sweep(ctx context.Context, manifest *pb.Manifest) error {
	for name, sink := range p.sinks {
		if err := p.sweepSink(ctx, manifest, name, sink); err != nil {
			return err
		}
	}
	if sink := p.dead; sink != nil {
		return p.sweepSink(ctx, manifest, deadSink, sink)
	}
	return nil
}

func (p *publisher) sweepSink(ctx context.Context, manifest *pb.Manifest, name string, sink connectors.Sink) error {
	ctx = p.storage.retries.monitored(ctx, name)
	if err := fenceOldRuns(ctx, manifest, name, sink); err != nil {
		return err
	}
	if s, ok := sink.(connectors.OwnedSink); ok {
		if _, err := removeRuns(ctx, s, manifest.Job, manifest.OldRuns); err != nil {
			return fmt.Errorf("remove the outputs of earlier runs from sink %q: %w", name, err)
		}
		return nil
	}
	// The rows of a sink that truncates are replaced at startup; see checkpoint.Reconcile.
	if !sink.Capabilities().Truncates {
		p.log.Info("sink cannot remove the outputs of earlier runs; remove them by hand",
			"sink", name, "runs", manifest.OldRuns)
	}
	return nil
}

// removeStrays repeats the sweep of folders until ctx ends, with exponential backoff. A zombie of
// an earlier run may write a file at any time, and die before it can withdraw the file.
func (p *publisher) removeStrays(ctx context.Context, job string, runs []string) {
	sinks := append(slices.Collect(maps.Values(p.sinks)), p.dead)
	for wait := 10 * time.Second; ; wait = min(2*wait, time.Hour) {
		for _, sink := range sinks {
			s, ok := sink.(connectors.OwnedSink)
			if !ok {
				continue
			}
			removed, err := removeRuns(ctx, s, job, runs)
			if len(removed) > 0 {
				p.log.Warn("removed files that an earlier run wrote after --fresh; consumers may have read them",
					"files", removed)
			}
			if err != nil && ctx.Err() == nil {
				p.log.Warn("checking for files of earlier runs failed, retrying", "wait", wait, "error", err)
			}
		}
		if p.clock.Sleep(ctx, wait) != nil {
			return
		}
	}
}

// removeRuns deletes all outputs of the given runs from a destination, even outputs of removed
// sinks, and returns their names.
func removeRuns(ctx context.Context, s connectors.OwnedSink, job string, runs []string) (names []string, err error) {
	owners := make([]connectors.Owner, len(runs))
	for i, run := range runs {
		owners[i] = connectors.Owner{Job: job, Run: run}
	}
	outputs, err := s.Published(ctx, owners)
	if err != nil {
		return nil, err
	}
	for _, o := range outputs {
		if err := s.Remove(ctx, o.Names); err != nil {
			return names, err
		}
		names = append(names, o.Names...)
	}
	return names, nil
}

// fenceOldRuns locks earlier runs out of a sink, unless a committed sweep has already done so.
func fenceOldRuns(ctx context.Context, manifest *pb.Manifest, name string, sink connectors.Sink) error {
	if f, ok := sink.(connectors.Fencer); ok && checkpoint.Unswept(manifest) {
		if err := f.Fence(ctx, manifest.Job, manifest.Instance.GetId(), manifest.OldRuns); err != nil {
			return &sinkError{name, fmt.Errorf("fence the earlier runs of sink %q: %w", name, err)}
		}
	}
	return nil
}

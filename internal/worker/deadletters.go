package worker

import (
	"context"
	"fmt"
	"maps"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstore"
)

// deadSink is the sink name in the output ids of dead letters.
const deadSink = "dead-letters"

// deadKey identifies a section of dead letters within a run.
type deadKey struct {
	snapshot uint64
	index    uint32
}

// nextDead starts writing committed dead letters. An ordered sink deduplicates by the last number
// of each range, so it gets one section per range at a time. The caller holds the lock.
func (p *publisher) nextDead(ctx context.Context) {
	manifest := p.manifest
	ordered := connectors.OfSink(p.dead).Ordered
	listed, busy := map[deadKey]bool{}, map[string]bool{}
	for _, d := range manifest.DeadSections {
		if d.Group != p.group || d.Held {
			continue
		}
		key := deadKey{d.Snapshot, d.Index}
		listed[key] = true
		id := p.deadID(manifest, d, ordered)
		written, begun := p.letters[key]
		if written || (ordered && busy[id.Range]) {
			continue
		}
		// A section in flight must block its range too, or the next section could overtake it.
		busy[id.Range] = true
		if begun {
			continue
		}
		p.letters[key] = false
		p.work(ctx, p.turnOf(deadSink), func() error { return p.writeDead(ctx, manifest, d, id) }, func() {
			p.letters[key] = true
			p.written = append(p.written, &pb.DeadKey{Snapshot: d.Snapshot, Index: d.Index})
			if ordered {
				p.nextDead(ctx)
			}
		})
	}
	// Remember a written section for as long as the manifest lists it, or it would be written
	// again.
	maps.DeleteFunc(p.letters, func(k deadKey, _ bool) bool { return !listed[k] })
}

// deadID returns the id under which a sink gets the dead letters of a section.
func (p *publisher) deadID(manifest *pb.Manifest, d *pb.DeadSection, ordered bool) connectors.OutputID {
	id := connectors.OutputID{
		Job:    manifest.Job,
		Run:    p.run,
		Sink:   deadSink,
		Range:  fmt.Sprint(d.Index),
		Number: d.Snapshot,

		Instance: manifest.Instance.GetId(),
	}
	if ordered {
		id.Range = d.Range
	}
	return id
}

// writeDead writes the dead letters of a snapshot.
func (p *publisher) writeDead(
	ctx context.Context, manifest *pb.Manifest, d *pb.DeadSection, id connectors.OutputID,
) error {
	if d.Changes {
		return p.writeFailures(ctx, manifest, d, id)
	}
	lines, err := p.storage.section(ctx, manifest, d.Section)
	if err != nil {
		return err
	}
	return p.writeLetters(ctx, id, p.storage.paths.Dead(p.run, d.Snapshot, d.Index), lines)
}

// writeFailures consolidates the changes to the failing rows that were released together with d. The
// dead-letter sink gets the new failures, and not the repairs.
func (p *publisher) writeFailures(
	ctx context.Context, manifest *pb.Manifest, d *pb.DeadSection, id connectors.OutputID,
) error {
	read := func(s *pb.Section) ([]byte, error) { return p.storage.section(ctx, manifest, s) }
	return deadletter.Consolidate(manifest, d, read, func(part deadletter.Part) error {
		if len(part.Repaired) > 0 {
			key := p.storage.paths.Repairs(p.run, d.Snapshot, part.Index)
			if err := p.storage.put(ctx, key, objstore.Pieces{part.Repaired}); err != nil {
				return err
			}
		}
		if len(part.Failed) == 0 {
			return nil
		}
		partID := id
		partID.Range = fmt.Sprintf("%s.%d", id.Range, part.Index-d.Index)
		return p.writeLetters(ctx, partID, p.storage.paths.Dead(p.run, d.Snapshot, part.Index), part.Failed)
	})
}

// writeLetters stores dead letters in the bucket, from which they are listed and replayed, and
// publishes them to any dead-letter sink. The key is the same on every attempt.
func (p *publisher) writeLetters(ctx context.Context, id connectors.OutputID, key string, lines []byte) error {
	if err := p.storage.put(ctx, key, objstore.Pieces{lines}); err != nil || p.dead == nil {
		return err
	}
	rec, err := deadRecord(lines, p.names)
	if err != nil {
		return err
	}
	defer rec.Release()
	// A refused dead letter cannot become another dead letter for the same sink, so it is only in
	// the bucket.
	var refused []connectors.Refusal
	if r, ok := p.dead.(connectors.Refuser); ok {
		if refused, err = r.Refused(ctx, rec); err != nil {
			return &sinkError{deadSink, err}
		}
	}
	accepted := connectors.Accepted(rec, refused)
	defer pack.Release(accepted)
	if len(accepted) == 0 {
		return nil
	}
	out := connectors.NewOutput(id, accepted...)
	out.RunReplaced = p.replaced
	if err := p.dead.Publish(ctx, out); err != nil {
		return &sinkError{deadSink, fmt.Errorf("publish %s: %w", id, err)}
	}
	return nil
}
